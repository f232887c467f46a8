#!/usr/bin/env bats
# No process of a command runs beside the next holder of its lock, however partc lock dies or stalls.
load ../../lib/cluster

setup_file() {
  cluster_up --servers 1 --mdservers 1 --all-users
  zkctl table create locks --replicas 1
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  # Starts a child and a daemon. All three ignore the signals that can be ignored, and end when the file is removed.
  cat >job <<'END'
trap '' HUP INT TERM
echo $$ >>pids
case $1 in
  '') echo $PPID >parent; sh job child & (setsid sh job daemon &) ;;
esac
while [ -e job ]; do sleep 0.1; done
END
  : >pids
}
teardown() {
  rm -f job
  [ -z "${HOLDER-}" ] || kill -KILL "$HOLDER" 2>/dev/null || true
  cluster_diagnose
}

started() { [ "$(wc -l <pids)" = 3 ]; }
# hold [WRAPPER...]: partc leads its own process group.
hold() {
  spawn holder.log setsid "$@" partc lock locks "k$BATS_TEST_NUMBER" --ttl 3s -- sh job
  HOLDER=$SPAWN_PID
  wait_for 30 started
}
# The next holder prints the state of each process that still runs.
next_holder_is_alone() {
  # shellcheck disable=SC2016
  run -0 --separate-stderr partc lock locks "k$BATS_TEST_NUMBER" --wait 60s -- \
    sh -c 'for pid in $(cat pids); do grep -s "^State:.[^Z]" /proc/$pid/status; done; true'
  assert_output ''
}
holder_exits() {
  local status=0
  wait "$HOLDER" || status=$?
  HOLDER=
  assert_equal "$status" "$1"
}

@test "SIGKILL to partc ends the command, its child and its daemon" {
  hold
  kill -KILL "$HOLDER"
  next_holder_is_alone
}

# bats test_tags=full
@test "SIGKILL to the process group ends the daemon" {
  hold
  kill -KILL -- "-$HOLDER"
  next_holder_is_alone
}

# bats test_tags=full
@test "SIGKILL to the guard or to the command's parent makes partc end them" {
  local victim
  for victim in guard parent; do
    : >pids
    hold
    awk '/^PPid:/ { print $2 }' "/proc/$(<parent)/status" >guard
    refute grep -qE 'partc|locks' "/proc/$(<$victim)/comm" "/proc/$(<$victim)/cmdline"
    kill -KILL "$(<$victim)"
    next_holder_is_alone
    holder_exits 137
  done
}

# bats test_tags=full
@test "SIGSTOP to partc ends them before the lock expires" {
  hold
  kill -STOP "$HOLDER"
  next_holder_is_alone
  kill -CONT "$HOLDER"
  holder_exits 75
}

# bats test_tags=full
@test "the guard needs no privileges" {
  [ "$(id -u)" = 0 ] || skip "needs root"
  local endpoints
  endpoints=$(zkctl cat nodes/active/p1 | sed -n 's/^tcp: //p')
  cp "$(command -v partc)" .
  chmod a+rwx . pids
  hold setpriv --reuid=65534 --regid=65534 --clear-groups env -i "PATH=.:/usr/bin" "CANTLE_ENDPOINTS=$endpoints" \
    CANTLE_CONFIG=/dev/null
  kill -KILL "$HOLDER"
  next_holder_is_alone
}

@test "the command reads the terminal, and a process that it leaves behind on purpose continues" {
  # shellcheck disable=SC2016
  run -0 script -qec 'partc lock locks tty -- sh -c "read -r line </dev/tty; echo got \$line"' /dev/null <<<typed
  assert_output --partial 'got typed'
  partc lock locks left -- sh -c 'sh job child >/dev/null 2>&1 3>&- &'
  wait_for 30 test -s pids
  partc lock locks left -- grep '^State:.[^Z]' "/proc/$(<pids)/status"
}
