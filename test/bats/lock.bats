#!/usr/bin/env bats
# partc lock.
# shellcheck disable=SC2016  # the commands expand their own variables
load ../lib/cluster

setup_file() {
  cluster_up --servers 3 --mdservers 1
  zkctl table create locks --replication quorum
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  [ -z "${HOLDER-}" ] || kill "$HOLDER" 2>/dev/null || true
  cluster_diagnose
}

start_lock() {
  spawn holder.log partc lock locks "$@"
  HOLDER=$SPAWN_PID
}
# hold KEY FLAG...: the command has a child that ignores SIGTERM, and runs until the file `stop` exists.
hold() {
  start_lock "$@" -- bash -c 'echo "$CANTLE_LOCK_TOKEN" >token; echo $$ >command
    (trap "" TERM; echo $BASHPID >child; until [ -e stop ] || [ ! -e token ]; do sleep 0.1; done) & wait'
  wait_for 30 test -s child
}
holder_exits() {
  local status=0
  wait "$HOLDER" || status=$?
  HOLDER=
  assert_equal "$status" "$1"
}
gone() { ! grep -qs '^State:.[^Z]' "/proc/$(<"$1")/status"; }

@test "the command gets its arguments and input, and its status is returned" {
  run -9 partc lock locks plain -- bash -c 'cat; printf "<%s>" "$@"; exit 9' - --help '' '[a,b]' -- <<<in
  assert_output $'in\n<--help><><[a,b]><-->'
  run -127 partc lock locks plain -- ./missing
  run -3 partc get locks plain
  run -64 partc lock locks plain
  run -1 partc lock locks plain --ttl 10ms -- true
  run -3 partc lock missing plain -- true
  zkctl table create pushed --replication push
  run -1 partc lock pushed plain -- touch ran
  assert_output --partial "a lock requires a quorum table"
  assert_not_exists ran
}

@test "-- may precede a key that is not a command" {
  run -0 partc lock locks -- nightly-job partc get locks nightly-job
  run -64 partc lock locks -- /usr/bin/env true
  run -64 partc lock locks -- nightly-job
}

@test "an ambiguous command line runs nothing" {
  run -64 partc lock locks -- env touch ran
  assert_output --partial "the key is missing before --"
  run -64 partc lock locks my env -- touch ran
  assert_output --partial "unexpected 'env' before --"
  run -64 partc lock locks k --owner -- touch ran
  run -64 partc lock locks k touch ran --wait 1s
  assert_output --partial "'--wait' follows 'touch' without --"
  run -64 partc lock locks k touch ran --help
  assert_not_exists ran
  run -0 partc lock --wait 30s locks k --owner=me echo help
  assert_output help
}

@test "-- may also precede the table, or a key or argument that starts with a dash" {
  run -0 partc lock locks --owner dashed -- -k partc get locks -- -k
  assert_output --partial dashed
  run -0 partc lock --owner first -- locks k partc get locks k --json
  assert_output --partial first
  run -9 partc lock locks k sh -- -c 'exit 9'
}

@test "--busy-status applies only to a busy lock" {
  run -42 partc lock locks busy -- partc lock locks busy --wait 0 -E 42 -- touch ran
  refute_output --partial CONDITION_FAILED
  run -0 partc lock locks busy -- partc lock locks busy --wait 0 --busy-status 0 -- touch ran
  assert_not_exists ran
  run -4 partc lock locks busy --wait 0 -E 42 -- sh -c 'exit 4'
  run -3 partc lock missing busy --wait 0 -E 0 -- true
  run -64 partc lock locks busy --wait 0 -E 256 -- true
}

@test "a command that handles SIGUSR1 gets it and keeps the lock" {
  run -4 partc lock locks handled -- bash -c 'trap "exec partc lock locks handled --wait 0 -- true" USR1
    kill -USR1 $PPID; for _ in {1..300}; do sleep 0.1; done'
}

# bats test_tags=full
@test "no process of the command survives a signal that can be caught" {
  local signal
  ulimit -c 0
  for signal in USR2 RTMIN+1 ABRT SEGV; do
    rm -f child
    hold "$signal" --ttl 8s
    kill "-$signal" "$HOLDER"
    holder_exits $((128 + $(kill -l "$signal")))
    wait_for 10 gone command
    wait_for 10 gone child
  done
}

# bats test_tags=full
@test "SIGTSTP suspends the command, which does not resume without the lock" {
  set -m # an orphaned process group would discard the signal
  hold suspended --ttl 5s
  set +m
  kill -TSTP "$HOLDER"
  wait_for 3 grep '^State:.T' "/proc/$(<child)/status"
  run partc lock locks suspended --wait 60s -- test ! -e "/proc/$(<child)"
  kill -CONT "$HOLDER"
  assert_success
  wait_for 30 grep -q "lost the lock" holder.log
  gone child
}

# bats test_tags=full
@test "a long wait names the record that blocks it" {
  partc put locks permanent note
  start_lock permanent -- touch ran
  wait_for 30 grep -q "lock 'permanent': its record 'note' never expires" holder.log
  kill -TERM "$HOLDER"
  holder_exits 143
  assert_file_contains holder.log "the command was not started"
}

@test "holders take turns, with rising tokens" {
  local pids=() pid
  for _ in 1 2 3 4 5 6; do
    partc lock locks turns -- bash -c 'mkdir inside && echo "$CANTLE_LOCK_TOKEN" >>tokens && sleep 0.1 && rmdir inside' &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid"; done
  assert_equal "$(wc -l <tokens)" 6
  LC_ALL=C sort -cu tokens
}

# bats test_tags=full
@test "a lock is renewed beyond its TTL, across a split" {
  hold renewed --ttl 6s --owner first
  splitter split locks key:renewed --at m
  run -4 partc lock locks renewed --wait 7s -- touch ran
  assert_output --partial "held by 'first"
  run -4 partc lock locks renewed --wait 0 -- touch ran
  assert_not_exists ran
  touch stop
  holder_exits 0
  partc lock locks renewed --wait 0 -- true
}

# bats test_tags=full
@test "losing the record stops the command and its children" {
  hold taken --ttl 8s
  partc put locks taken other
  holder_exits 75
  gone command
  gone child
  run -0 partc get locks taken
  assert_output other
}

# bats test_tags=full
@test "a holder that was paused finds the lock lost, and the next token is greater" {
  hold paused --ttl 5s
  kill -STOP "$HOLDER"
  run --separate-stderr partc lock locks paused --wait 60s -- printenv CANTLE_LOCK_TOKEN
  kill -CONT "$HOLDER"
  assert_success
  printf '%s\n' "$(<token)" "$output" | LC_ALL=C sort -cu
  holder_exits 75
  gone child
}

# bats test_tags=full
@test "SIGTERM stops the command before the lock is released" {
  hold ended --ttl 10s
  kill -TERM "$HOLDER"
  holder_exits 143
  gone child
  run -3 partc get locks ended
}

# bats test_tags=full
@test "a closed standard descriptor does not break partc" {
  partc put locks closed v <&-
  partc put locks closed v >&- 2>&-
  partc put locks closed - <&- && false
  assert_equal "$(partc get locks closed)" v
}

# bats test_tags=full
@test "without a majority, the command is stopped" {
  hold outage --ttl 6s --timeout 1s
  server kill p1
  server kill p2
  holder_exits 75
  gone child
  assert_file_contains holder.log "could not be renewed"
  server start p1 p2
}

@test "on a terminal, the command gets SIGINT once from Ctrl-C and once from kill" {
  cat >command.py <<'END'
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
print("started")
while signal.sigtimedwait([signal.SIGINT], 20).si_pid == 0:
    print("repeated" if signal.sigtimedwait([signal.SIGINT], 0.3) else "terminal")
print("forwarded")
END
  run -0 /usr/bin/python3 - <<'END'
import os, pty, signal
pid, terminal = pty.fork()
if pid == 0:
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.execvp("partc", "partc lock locks tty -- /usr/bin/python3 command.py".split())
lines = open(terminal)
assert "started" in next(lines)
os.write(terminal, b"\x03")
assert "terminal" in next(lines)
os.kill(pid, signal.SIGINT)
assert "forwarded" in next(lines)
assert os.waitpid(pid, 0)[1] == 0
END
}
