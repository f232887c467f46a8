# Starting and stopping the daemons.
# shellcheck shell=bash

start_one() { # NAME [WRAP [EXTRA…]]
  local name=$1 wrap=${2:-} number=${1##*[a-z]}
  shift $(($# > 1 ? 2 : 1))
  if alive "$name"; then return 0; fi
  local kind
  local -a command own=()
  if [ -f "$RUN/$name.args" ]; then mapfile -t own <"$RUN/$name.args"; fi
  if [[ $name == *[0-9] ]]; then link_sockets && own+=(--socket "$SOCKETS/$name.sock"); fi
  # shellcheck disable=SC2206  # a command line, split on purpose
  command=($wrap)
  # Only --no-auth gives a cluster without roles such an address.
  if [[ $name == *gate ]] && ! is_loopback "$LISTEN" && { $TRUSTED_NETWORK || ! $ROLES; }; then
    command+=(env CANTLE_TRUSTED_NETWORK=true)
  fi
  case $name in
    zk*) start_zookeeper "$name" && return ;;
    routegen) command+=("$(program routegen)" watch "${ROUTEGEN_ARGS[@]}") ;;
    splitter) command+=("$(program splitter)" auto "${SPLITTER_ARGS[@]}") ;;
    httpgate) command+=("$(program httpgate)" run --listen "$(host_port "$LISTEN" httpgate)" "${HTTPGATE_ARGS[@]}") ;;
    respgate)
      for kind in cluster cluster-replica sentinel replica; do
        if [ -n "$(port_of "resp$kind")" ]; then own+=("--$kind-listen" "$(host_port "$LISTEN" "resp$kind")"); fi
      done
      command+=("$(program respgate)" run --listen "$(host_port "$LISTEN" respgate)" "${RESPGATE_ARGS[@]}")
      ;;
    m*) command+=("$(program mdserver)" run --id "$name" --data-dir "$DIR/$name" --listen "127.0.0.1:$(port_of "$name")"
      "${MDSERVER_ARGS[@]}") ;;
    p*) command+=("$(program partd)" run --id "$name" --data-dir "$DIR/$name" --listen "127.0.0.1:$(port_of "$name")"
      "${PARTD_ARGS[@]}") ;;
    r*) command+=("$(program replpush)" run --id "p$number" --data-dir "$DIR/p$number" "${REPLPUSH_ARGS[@]}") ;;
  esac
  local holder=$name
  if [[ $name == r[0-9]* ]]; then holder=p$number; fi
  if $TCP_ONLY && [[ $name == [mp]* ]]; then own+=(--tcp-only); fi
  issue_certificate "$holder"
  eval "$(credentials "$holder")"
  spawn "$name" "${command[@]}" "${own[@]}" --coord "$(url)" --cluster "$CLUSTER" "$@"
  eval "$(credentials admin)"
}

# The settings of a small private ensemble: libraries differ in what they need, these are for one machine.
start_zookeeper() { # NAME
  local name=$1 peer dir=$DIR/$1
  mkdir -p "$dir/data"
  printf '%s\n' "${name#zk}" >"$dir/data/myid"
  {
    echo "tickTime=250"
    echo "initLimit=120"
    echo "syncLimit=10"
    echo "dataDir=$dir/data"
    echo "clientPort=$(port_of "$name")"
    echo "clientPortAddress=127.0.0.1"
    echo "admin.enableServer=false"
    echo "4lw.commands.whitelist=srvr"
    echo "maxClientCnxns=0"
    echo "maxSessionTimeout=60000"
    echo "forceSnapshotSync=true" # several versions can otherwise lose committed writes; see lib/design/coordination.md
    for peer in $(names zk); do
      [ "$(names zk)" != "$name" ] || break # ZooKeeper logs an ensemble of one as an error
      echo "server.${peer#zk}=127.0.0.1:$(port_of "$peer" 3):$(port_of "$peer" 4)"
    done
  } >"$dir/zoo.cfg"
  command -v java >/dev/null || die 69 "ZooKeeper needs java (Debian: default-jre-headless, libzookeeper-java)"
  [ -f /usr/share/java/zookeeper.jar ] || die 69 "cannot find /usr/share/java/zookeeper.jar (Debian: libzookeeper-java)"
  local libraries=${SELF%/*}/../lib/cantle
  local -a java=(java)
  if ! $ALL_USERS; then
    [ -f "$libraries/$OWNER_ONLY_LIBRARY" ] ||
      die 69 "cannot find $libraries/$OWNER_ONLY_LIBRARY, which keeps other users out of ZooKeeper; install it, or add --all-users"
    # The path is relative because LD_PRELOAD cannot hold a space or a colon.
    java=(env -C "$libraries" "LD_PRELOAD=./$OWNER_ONLY_LIBRARY ${LD_PRELOAD:-}" "ELECTION_PORT=$(port_of "$name" 4)" java)
  fi
  # These classes warn in a healthy run: with a stack trace when a client exits, of no connection limit, of the
  # standalone mode, and of forced snapshots.
  local log=-Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server
  spawn "$name" "${java[@]}" -Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dzookeeper.extendedTypesEnabled=true \
    "$log".{NIOServerCnxn,ServerCnxnFactory,quorum.QuorumPeerMain,quorum.LearnerHandler}=error \
    -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar \
    org.apache.zookeeper.server.quorum.QuorumPeerMain "$dir/zoo.cfg"
}

zookeeper_serves() { # NAME: `srvr` says which mode it is in; `ruok` would answer too early
  local answer
  answer=$({
    exec 7<>"/dev/tcp/127.0.0.1/$(port_of "$1")" && printf srvr >&7 && timeout 2 cat <&7
  } 2>/dev/null) || return 1
  [[ $answer == *Mode:* ]]
}

cluster_zkctl() { tool zkctl --coord "$(url)" --cluster "$CLUSTER" "$@"; }

task_is_held() { cluster_zkctl cat "tasks/$1" >/dev/null 2>&1; }

serves() { # NAME [FLAG…]
  case $1 in
    zk*) zookeeper_serves "$1" ;;
    routegen) task_is_held routegen-watch ;;
    splitter) task_is_held splitter-auto ;;
    httpgate | respgate) (: <>"/dev/tcp/$(gateway_host)/$(port_of "$1")") 2>/dev/null ;;
    *) link_sockets && "$(program partc)" status --at "unix:$SOCKETS/$1.sock" --ready --timeout 1s "${@:2}" >/dev/null 2>&1 ;;
  esac
}

# Done when NAME serves or has died; which of the two is asked afterwards.
serves_or_died() {
  handle_signal
  serves "$1" --wait 200ms || gone "$1"
}

wait_ready() { # NAME…
  local name
  for name in "$@"; do
    if wait_for "$READY_SECONDS" serves_or_died "$name" && alive "$name"; then continue; fi
    say "cantle-local: $name $(alive "$name" && echo "is not ready after $READY_SECONDS s" || echo "has died"); last lines of $RUN/$name.log:"
    tail -n 20 "$RUN/$name.log" >&2 || true
    return 1
  done
}

# Creates the Redis gateway's table, and gives the gateway the other ports that it has on a site.
prepare_resp() {
  local kind
  for kind in cluster cluster-replica sentinel replica; do
    if [[ $kind = cluster-replica && ${RESPGATE_ARGS[*]} =~ --(cluster-listen|no-cluster-replica) ]]; then continue; fi
    # A running gateway cannot open another port.
    if gone respgate && [[ ${RESPGATE_ARGS[*]} != *--$kind-listen* ]]; then assign_port "resp$kind"; fi
  done
  interruptible "$(program zkctl)" --coord "$(url)" --cluster "$CLUSTER" table create resp --if-not-exists --redis \
    --timeout "${READY_SECONDS}s" >/dev/null
}

initialise() {
  local output
  output=$(cluster_zkctl init --if-missing 2>&1) || { say "$output" && return 1; }
  $HAS_COMMAND || say "$output"
  : >"$RUN/initialised"
}

bring_up() {
  local name
  local -a daemons
  mapfile -t daemons < <(names m && names p && pushers)
  for name in $(names zk); do start_one "$name"; done
  # shellcheck disable=SC2046
  wait_ready $(names zk) || return 1
  [ -f "$RUN/initialised" ] || initialise || return 1
  for name in "${daemons[@]}"; do start_one "$name"; done
  wait_ready "${daemons[@]}" || return 1
  if $RESP; then prepare_resp || return 1; fi
  for name in $(controllers) $(gateways); do
    start_one "$name"
    wait_ready "$name" || return 1
  done
  warn_of_open_processes
}

stop_all() {
  local group
  local -a running
  for group in "$(gateways)" "$(controllers)" "$(pushers)" "$(names p)" "$(names m)" "$(names zk)"; do
    mapfile -t running <<<"$group"
    if [ -n "${running[0]}" ]; then end "${running[@]}"; fi
  done
  if [ "$SOCKETS" != "$RUN" ]; then rm -f "$SOCKETS"; fi
}
