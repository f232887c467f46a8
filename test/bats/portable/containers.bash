# Runs commands as PID 1 of their own PID and mount namespaces. The helpers work in the test's directory.
# shellcheck shell=bash

declare -gA CONTAINERS=()

needs_containers() {
  unshare --pid --fork --mount-proc true 2>/dev/null || skip "needs root, for unshare"
  cd "$BATS_TEST_TMPDIR" || return
}

# contain NAME COMMAND...: starts it in the background, with its output in NAME.log.
contain() {
  spawn "$1.log" unshare --pid --fork --kill-child --mount-proc env --default-signal "${@:2}"
  CONTAINERS[$1]=$SPAWN_PID
}

# container_pid NAME: the PID of its first process, as seen from outside.
container_pid() { pgrep -P "${CONTAINERS[$1]}"; }
container_ended() { ! container_pid "$1"; }

# end_container NAME SIGNAL: sets `status` to its exit status.
end_container() {
  kill -s "$2" "$(container_pid "$1")"
  wait_for 30 container_ended "$1" || return
  status=0
  wait "${CONTAINERS[$1]}" || status=$?
  unset "CONTAINERS[$1]"
  echo "$1 exited with status $status after SIG$2"
}

containers_down() {
  local name
  for name in "${!CONTAINERS[@]}"; do
    end_container "$name" KILL 2>/dev/null || true
    tail -n 15 "$name.log"
  done
}

# server_command NAME: sets COMMAND to what runs that stopped server of the file's cluster, without --socket.
server_command() {
  local address
  address=127.0.0.1:$(awk -v name="$1" '$1 == name { print $2 }' "$CLUSTER_DIR/ports")
  # shellcheck disable=SC2034  # the caller uses it
  case $1 in
    m*) COMMAND=(mdserver run --id "$1" --data-dir "$CLUSTER_DIR/$1" --listen "$address") ;;
    p*) COMMAND=(partd run --id "$1" --data-dir "$CLUSTER_DIR/$1" --listen "$address") ;;
    r*) COMMAND=(replpush run --id "p${1#r}" --data-dir "$CLUSTER_DIR/p${1#r}") ;;
  esac
}
