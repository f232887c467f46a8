# The variables that point programs at this cluster, and those that could point them at another.
# shellcheck shell=bash disable=SC2034  # up.sh reads what isolate sets

# Prints the names of the variables that select a cluster, authenticate to one, or give its addresses and files.
# Others, such as CANTLE_LOG_LEVEL, only tune a program and are passed on.
foreign_variables() {
  local name
  for name in "${!CANTLE_@}"; do
    case ${name#CANTLE_} in
      CONFIG | COORD | CLUSTER | ENDPOINTS | TABLE | HTTP | RESP | RESP_CLUSTER | RESP_SENTINEL) ;;
      TOKEN_FILE | ROLES_FILE | COORD_AUTH_FILE | AUDIT_LOG | OWNER_ONLY | ALL_USERS) ;;
      TLS_MODE | TLS_CA | TLS_CERT | TLS_KEY | HTTPS_CERT | HTTPS_KEY | RESP_CERT | RESP_KEY) ;;
      ID | DATA_DIR | INDEX_DIR | SOCKET | PARTD | PUSHER | ADVERTISE | ANNOUNCE) ;;
      LISTEN | LOCAL_SERVER | SENTINEL_LISTEN | REPLICA_LISTEN) ;;
      CLUSTER_LISTEN | CLUSTER_REPLICA_LISTEN | NO_CLUSTER_REPLICA) ;;
      # A fixed port cannot be meant for a whole cluster, but can be for the one daemon of `start`.
      METRICS_LISTEN) if [[ ${!name} == *:0 || $VERB == start ]]; then continue; fi ;;
      *) continue ;;
    esac
    echo "$name"
  done
}

# Removes them from the environment of everything that this script starts. Sets EMPTY_CONFIG and IGNORED_TOKEN_FILE.
isolate() {
  # A file that is still empty describes no other cluster, so a new cluster may take it.
  EMPTY_CONFIG='' IGNORED_TOKEN_FILE=${CANTLE_TOKEN_FILE:-}
  if [[ -f ${CANTLE_CONFIG:-} && ! -s $CANTLE_CONFIG ]]; then EMPTY_CONFIG=$CANTLE_CONFIG; fi
  # shellcheck disable=SC2046  # one name per word
  unset $(foreign_variables)
}

# NAME: prints the shell commands that make programs act as admin or as a daemon. Unlike flags, these variables can be
# overridden by the extra arguments of `up` and `start`.
credentials() {
  local token=server
  if [ "$1" = admin ]; then token='admin'; fi
  printf 'export CANTLE_CONFIG=%q\n' "$CONFIG"
  if $ALL_USERS; then
    printf '%s\n' 'unset CANTLE_OWNER_ONLY' 'export CANTLE_ALL_USERS=true'
  else
    printf '%s\n' 'unset CANTLE_ALL_USERS' 'export CANTLE_OWNER_ONLY=true'
  fi
  if [ "$TLS_MODE" != off ]; then
    printf 'export CANTLE_TLS_%s=%q\n' MODE "$TLS_MODE" CA "$DIR/tls/ca.pem" CERT "$DIR/tls/$1.pem" KEY "$DIR/tls/$1.key"
  fi
  if $ROLES; then
    printf 'export CANTLE_%s=%q\n' ROLES_FILE "$DIR/roles.conf" AUDIT_LOG "$DIR/audit.log" TOKEN_FILE "$DIR/$token.token"
  fi
}

verb_env() {
  local name
  read_conf
  refuse_running_original
  for name in $(foreign_variables); do echo "unset $name"; done
  printf 'export CANTLE_COORD=%q\n' "$(url)"
  printf 'export CANTLE_CLUSTER=%q\n' "$CLUSTER"
  printf 'export CANTLE_LOCAL_DIR=%q\n' "$DIR"
  # Not CANTLE_ENDPOINTS, which partc and the gateways would prefer to CANTLE_COORD.
  printf 'export CANTLE_LOCAL_ENDPOINTS=%q\n' "$(addresses_of p)"
  if $HTTP; then printf 'export CANTLE_HTTP=%q\n' "$(gateway_url)"; fi
  if $RESP; then printf 'export CANTLE_RESP=%q\n' "$(resp_url)"; fi
  if [ -n "$(port_of respcluster)" ]; then printf 'export CANTLE_RESP_CLUSTER=%q\n' "$(resp_url respcluster)"; fi
  if [ -n "$(port_of respsentinel)" ]; then printf 'export CANTLE_RESP_SENTINEL=%q\n' "$(resp_url respsentinel)"; fi
  credentials admin
  # shellcheck disable=SC2016  # for the caller's shell to expand
  printf 'export PATH=%q:"$PATH"\n' "${SELF%/*}"
}
