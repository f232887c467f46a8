# The variables that point programs at the cluster.
# shellcheck shell=bash

# VALUE FILE: the value is that file of this cluster, or of the cluster whose `env` the caller evaluated last.
left_over() { [ "$1" = "$DIR/$2" ] || [ "$1" = "${CANTLE_LOCAL_DIR:-$DIR}/$2" ]; }

# NAME: prints the shell commands that make programs act as admin or as a daemon. Unlike flags, these variables can be
# overridden by the extra arguments of `up` and `start`.
credentials() {
  local token=server
  if [ "$1" = admin ]; then token='admin'; fi
  if [ "$TLS_MODE" != off ]; then
    printf 'export CANTLE_TLS_%s=%q\n' MODE "$TLS_MODE" CA "$DIR/tls/ca.pem" CERT "$DIR/tls/$1.pem" KEY "$DIR/tls/$1.key"
  elif left_over "${CANTLE_TLS_CA:-}" tls/ca.pem; then
    echo 'unset CANTLE_TLS_MODE CANTLE_TLS_CA CANTLE_TLS_CERT CANTLE_TLS_KEY'
  fi
  if $ROLES; then
    printf 'export CANTLE_%s=%q\n' ROLES_FILE "$DIR/roles.conf" AUDIT_LOG "$DIR/audit.log" TOKEN_FILE "$DIR/$token.token"
  elif left_over "${CANTLE_TOKEN_FILE:-}" admin.token; then
    echo 'unset CANTLE_ROLES_FILE CANTLE_AUDIT_LOG CANTLE_TOKEN_FILE'
  fi
}

verb_env() {
  read_conf
  printf 'export CANTLE_COORD=%q\n' "$(url)"
  printf 'export CANTLE_CLUSTER=%q\n' "$CLUSTER"
  printf 'export CANTLE_LOCAL_DIR=%q\n' "$DIR"
  if $HTTP; then
    printf 'export CANTLE_HTTP=%q\n' "$(gateway_url)"
  elif [ -n "${CANTLE_HTTP:-}" ]; then
    echo 'unset CANTLE_HTTP'
  fi
  if $RESP; then
    printf 'export CANTLE_RESP=%q\n' "$(resp_url)"
  elif [ -n "${CANTLE_RESP:-}" ]; then
    echo 'unset CANTLE_RESP'
  fi
  if [ -n "$(port_of respcluster)" ]; then
    printf 'export CANTLE_RESP_CLUSTER=%q\n' "$(resp_url respcluster)"
  elif [ -n "${CANTLE_RESP_CLUSTER:-}" ]; then
    echo 'unset CANTLE_RESP_CLUSTER'
  fi
  if $SCALE_OUT; then
    echo 'export CANTLE_SCALE_OUT=true'
  elif [ -n "${CANTLE_SCALE_OUT:-}" ]; then
    echo 'unset CANTLE_SCALE_OUT'
  fi
  credentials admin
  # shellcheck disable=SC2016  # for the caller's shell to expand
  printf 'export PATH=%q:"$PATH"\n' "${SELF%/*}"
}
