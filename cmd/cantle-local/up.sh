# The up subcommand, and the flags that it shares with run.
# shellcheck shell=bash disable=SC2034,SC2153  # other parts of the script set and read these variables

# VERB FLAG…: creates the cluster's directory or updates its settings, for `up` and `run`. Sets KEEP.
# Its local variables hold the flags, and are shared with the functions that it calls.
configure() {
  local verb=$1 servers=3 mdservers=3 given_servers='' given_mdservers='' zookeepers='' base=0 new_coord='' new_cluster=''
  local auto=false http=false resp=false tcp_only=false
  local new_tls='' roles=false listen='' no_auth=false token=${CANTLE_LOCAL_TOKEN:-} token_file='' config=''
  local all_users=${CANTLE_LOCAL_ALL_USERS:-} trusted=${CANTLE_TRUSTED_NETWORK:-}
  local -a new_mdserver=() new_partd=() new_replpush=() new_routegen=() new_splitter=() new_httpgate=() new_respgate=()
  KEEP=false
  parse_flags "${@:2}"
  check_flags
  choose_authentication
  [ "$all_users" = true ] || refuse_foreign_directory
  if has_cluster; then load_conf; else check_new_directory; fi
  check_listen
  if [ "$verb" = run ]; then lock_directory; fi

  if has_cluster; then
    load_conf
    check_against_cluster
    refuse_used_ports
  else
    COORD=${new_coord:-file} CLUSTER=${new_cluster:-cantle} FIRST_SERVERS=$servers FIRST_MDSERVERS=$mdservers
    config=${config:-$EMPTY_CONFIG}
    lay_out "$servers" "$mdservers" "$base" "${zookeepers:-3}"
  fi
  apply_flags
  issue_certificate admin
  if $roles && ! $ROLES; then create_roles; fi
  if [ -n "$token" ]; then set_admin_token "$token"; fi
  save_conf
  close_directory
  load_conf
  # The caller may believe that this token protects the cluster.
  if [[ -n $IGNORED_TOKEN_FILE && $CONFIG == /dev/null ]] && ! $ROLES; then
    say "cantle-local: CANTLE_TOKEN_FILE is ignored, so this cluster needs no token; to require one, use --token-file"
  fi
}

parse_flags() {
  while [ $# -gt 0 ]; do
    case $1 in
      --servers) given_servers=$(value "$@"); shift 2 ;;
      --mdservers) given_mdservers=$(value "$@"); shift 2 ;;
      --zookeepers) zookeepers=$(value "$@"); shift 2 ;;
      --coord) new_coord=$(value "$@"); shift 2 ;;
      --cluster) new_cluster=$(value "$@"); shift 2 ;;
      --base-port) base=$(value "$@"); shift 2 ;;
      --mdserver-arg) new_mdserver+=("$(value "$@")"); shift 2 ;;
      --partd-arg) new_partd+=("$(value "$@")"); shift 2 ;;
      --replpush-arg) new_replpush+=("$(value "$@")"); shift 2 ;;
      --routegen-arg) new_routegen+=("$(value "$@")"); auto=true; shift 2 ;;
      --splitter-arg) new_splitter+=("$(value "$@")"); auto=true; shift 2 ;;
      --httpgate-arg) new_httpgate+=("$(value "$@")"); http=true; shift 2 ;;
      --http) http=true && shift ;;
      --respgate-arg) new_respgate+=("$(value "$@")"); resp=true; shift 2 ;;
      --resp | --resp-cluster) resp=true && shift ;;
      --auto) auto=true && shift ;;
      --tls) new_tls=${new_tls:-require} && shift ;;
      --tls-mode) new_tls=$(value "$@"); shift 2 ;;
      --tcp-only) tcp_only=true && shift ;;
      --roles) roles=true && shift ;;
      --listen) listen=$(value "$@"); [ -n "$listen" ] || die 64 "--listen requires a value"; shift 2 ;;
      --token-file) token_file=$(value "$@"); [ -n "$token_file" ] || die 64 "--token-file requires a value"; shift 2 ;;
      --config) config=$(value "$@"); [[ -r $config && ! -d $config ]] || die 64 "cannot read --config $config"; shift 2 ;;
      --no-auth) no_auth=true && shift ;;
      --all-users) all_users=true && shift ;;
      --trusted-network) trusted=true && shift ;;
      --keep) KEEP=true && shift ;;
      *) die 64 "$verb: unknown argument '$1'; see cantle-local $verb --help" ;;
    esac
  done
}

boolean() { # VARIABLE VALUE: prints true or false, or nothing if the value is empty
  case ${2,,} in
    1 | true | yes | on) echo true ;;
    0 | false | no | off) echo false ;;
    ?*) die 64 "$1 must be true or false, not '$2'" ;;
  esac
}

check_flags() {
  all_users=$(boolean CANTLE_LOCAL_ALL_USERS "$all_users")
  trusted=$(boolean CANTLE_TRUSTED_NETWORK "$trusted")
  servers=${given_servers:-$servers} mdservers=${given_mdservers:-$mdservers}
  [[ $servers =~ ^[0-9]+$ && $servers -ge 1 && $servers -le $SERVERS_MAX ]] || die 64 "--servers must be 1 to $SERVERS_MAX"
  [[ $mdservers =~ ^[0-9]+$ && $mdservers -ge 1 && $mdservers -le $SERVERS_MAX ]] || die 64 "--mdservers must be 1 to $SERVERS_MAX"
  [[ $base =~ ^[0-9]+$ && $base -le 65000 ]] || die 64 "--base-port must be 1 to 65000, or 0 to choose automatically"
  [[ ${new_coord:-file} =~ ^(file|zk)$ ]] || die 64 "--coord must be file or zk"
  [[ -z $zookeepers || $new_coord/$zookeepers == zk/[13] ]] || die 64 "--zookeepers must be 1 or 3, and needs --coord zk"
  [[ ${new_tls:-off} =~ ^(off|allow|prefer|require)$ ]] || die 64 "--tls-mode must be off, allow, prefer or require"
  [ "$verb/$KEEP" != run/true ] || die 64 "run always stops its daemons; omit --keep, or use up"
  if [[ $listen == \[*\] ]]; then listen=${listen:1:-1}; fi
  [[ $listen =~ ^([[:alnum:]._-]*|[[:xdigit:]]*:[[:xdigit:]]*:[[:xdigit:]:.]*)$ ]] ||
    die 64 "--listen takes a host name or IP address without a port, not '$listen'; set the ports with --base-port"
}

choose_authentication() {
  if [ -n "$token_file" ]; then
    [[ -r $token_file && ! -d $token_file ]] || die 64 "cannot read --token-file $token_file"
    token=$(<"$token_file")
  fi
  if [ -n "$token$token_file" ]; then
    [[ $token =~ ^[[:graph:]]{16,256}$ ]] ||
      die 64 "the token in ${token_file:-CANTLE_LOCAL_TOKEN} must be one line of 16 to 256 characters without spaces"
    roles=true
  fi
  # The gateways' callers have no certificate, so they need tokens.
  if { $http || $resp; } && [ "${new_tls:-off}" != off ]; then roles=true; fi
}

check_listen() {
  if $no_auth; then
    [ -n "$listen" ] || die 64 "--no-auth applies only to --listen"
    if $roles || $ROLES; then die 64 "this cluster requires a token because it has roles; omit --no-auth"; fi
  elif ! $roles && ! $ROLES && ! is_loopback "${listen:-localhost}"; then
    die 5 "--listen $listen lets other hosts read and write all data; require a token with --roles, --token-file FILE" \
      "or CANTLE_LOCAL_TOKEN, or add --no-auth"
  elif { $roles || $ROLES; } && ! is_loopback "${listen:-$LISTEN}" && ! ${trusted:-$TRUSTED_NETWORK} &&
    [[ ${new_tls:-$TLS_MODE} != require && "${new_httpgate[*]}${new_respgate[*]}${HTTPGATE_ARGS[*]}${RESPGATE_ARGS[*]}" != *-cert* ]]; then
    die 5 "--listen ${listen:-$LISTEN} would send tokens and records in clear text; add --tls, or --trusted-network" \
      "if only trusted hosts can read the traffic"
  fi
  if [ -n "$listen" ] && ! { $http || $resp || $HTTP || $RESP; }; then
    die 64 "--listen applies only to the gateways; add --http or --resp"
  fi
}

check_against_cluster() {
  if [ "$verb" = run ]; then
    check_setting --servers "$given_servers" "$(names p | wc -l)" "$FIRST_SERVERS"
    check_setting --mdservers "$given_mdservers" "$(names m | wc -l)" "$FIRST_MDSERVERS"
    check_setting --coord "$new_coord" "$COORD"
    check_setting --zookeepers "$zookeepers" "$(names zk | wc -l)"
    check_setting --cluster "$new_cluster" "$CLUSTER"
    check_setting --base-port "$base" "$(($(port_of m1) - 1))" 0
  elif [ -n "$given_servers$given_mdservers$new_coord$new_cluster" ] || [ "$base" != 0 ]; then
    die 4 "$DIR already has a cluster; to restart it, omit --servers, --mdservers, --coord, --cluster and --base-port"
  fi
  # shellcheck disable=SC2046
  if { { $roles && ! $ROLES; } || [ "$TLS_MODE/$new_tls" = off/require ]; } && ! all_gone $(everything); then
    die 4 "the cluster is running; run cantle-local down before adding --tls or --roles"
  fi
  # shellcheck disable=SC2046
  if [ -n "$token" ] && $ROLES && [ "$token" != "$(<"$DIR/admin.token")" ] && ! all_gone $(everything); then
    die 4 "the cluster is running; run cantle-local down before changing its token"
  fi
  # shellcheck disable=SC2046
  if [ "$ALL_USERS/$all_users" = false/true ] && ! all_gone $(everything); then
    die 4 "the cluster is running; run cantle-local down before adding --all-users"
  fi
  if [ "${listen:-$LISTEN}" != "$LISTEN" ] && ! all_gone httpgate respgate; then
    die 4 "the gateways are listening on $LISTEN; stop them before changing --listen"
  fi
}

apply_flags() {
  if [ "${#new_mdserver[@]}" -gt 0 ]; then MDSERVER_ARGS=("${new_mdserver[@]}"); fi
  if [ "${#new_partd[@]}" -gt 0 ]; then PARTD_ARGS=("${new_partd[@]}"); fi
  if [ "${#new_replpush[@]}" -gt 0 ]; then REPLPUSH_ARGS=("${new_replpush[@]}"); fi
  if [ "${#new_routegen[@]}" -gt 0 ]; then ROUTEGEN_ARGS=("${new_routegen[@]}"); fi
  if [ "${#new_splitter[@]}" -gt 0 ]; then SPLITTER_ARGS=("${new_splitter[@]}"); fi
  if [ "${#new_httpgate[@]}" -gt 0 ]; then HTTPGATE_ARGS=("${new_httpgate[@]}"); fi
  if $http; then HTTP=true && assign_port httpgate; fi
  if [ "${#new_respgate[@]}" -gt 0 ]; then RESPGATE_ARGS=("${new_respgate[@]}"); fi
  if $resp; then RESP=true && assign_port respgate; fi
  if $auto; then AUTO=true; fi
  if $tcp_only; then TCP_ONLY=true; fi
  if [ -n "$config" ]; then CONFIG=$(realpath -s -- "$config"); fi
  TLS_MODE=${new_tls:-$TLS_MODE} LISTEN=${listen:-$LISTEN}
  ALL_USERS=${all_users:-$ALL_USERS} TRUSTED_NETWORK=${trusted:-$TRUSTED_NETWORK}
}

check_setting() { # FLAG GIVEN CURRENT [ALSO_ACCEPTED]
  [[ -z $2 || $2 == "$3" || $2 == "${4:-}" ]] ||
    die 4 "the cluster in $DIR has $1 $3, not $2; omit the flag, or use another directory"
}

verb_up() {
  configure up "$@"
  if ! bring_up; then
    if $KEEP; then
      say "cantle-local: left running (--keep); stop it with cantle-local --dir $DIR down"
    else
      stop_all
    fi
    die 1 "the cluster did not come up"
  fi
  announce
}

announce() {
  say "cantle-local: up in $DIR: $(everything | tr '\n' ' ')"
  if $HTTP; then say "cantle-local: the HTTP gateway is at $(gateway_url)"; fi
  if $RESP; then say "cantle-local: the Redis gateway is at $(resp_url)"; fi
  if [ "$LISTEN" != "$(gateway_host)" ]; then say "cantle-local: the gateways listen on all interfaces"; fi
  if $ROLES && [ "$LISTEN" != 127.0.0.1 ]; then say "cantle-local: clients need the token in $DIR/admin.token"; fi
  say "cantle-local: to use it, run eval \"\$(cantle-local --dir $DIR env)\""
}
