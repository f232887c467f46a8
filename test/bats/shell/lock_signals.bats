#!/usr/bin/env bats
# partc lock signals only the processes of its command, and each of them gets a signal once.
load ../../lib/cluster

setup_file() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create locks --replicas 1
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  # The command starts a child and a daemon. Each counts the signals until none has come for a while. The other two
  # outlive the command, so they would notice a SIGTERM that partc sends after its end.
  cat >count.py <<'END'
import os, pathlib, signal, sys
number = signal.Signals["SIG" + sys.argv[1]]
signal.pthread_sigmask(signal.SIG_BLOCK, [number])
name = "child" if os.fork() == 0 else "daemon" if os.fork() == 0 else "command"
if name == "daemon":
    os.setsid()
pathlib.Path(name + ".pid").write_text(f"{os.getpid()}\n")
count = 0
while signal.sigtimedwait([number], 30 if count == 0 else 0.4 if name == "command" else 0.8):
    count += 1
    pathlib.Path(name + ".count").write_text(f"{count}\n")
END
}
teardown() {
  kill_jobs KILL
  cluster_diagnose
}

# hold SIGNAL [WRAPPER...]: partc leads its own process group.
hold() {
  rm -f ./*.pid ./*.count
  spawn holder.log setsid "${@:2}" partc lock locks "k$BATS_TEST_NUMBER" --ttl 60s -- python3 count.py "$1"
  HOLDER=$SPAWN_PID
  wait_for 30 test -s command.pid -a -s child.pid -a -s daemon.pid
}
parent_of() { awk '/^PPid:/ { print $2 }' "/proc/$1/status"; }
helpers() {
  local pid
  for ((pid = $(parent_of "$(<command.pid)"); pid != HOLDER; pid = $(parent_of "$pid"))); do echo "$pid"; done
}
each_got_one() {
  wait "$HOLDER"
  assert_equal "$(cat {command,child,daemon}.count | xargs)" '1 1 1'
}

@test "each process gets one SIGTERM, whether it is sent to partc, to its group or to every process" {
  hold TERM
  kill -TERM "$HOLDER"
  each_got_one
  hold TERM
  kill -TERM -- "-$HOLDER"
  each_got_one
  hold TERM
  # shellcheck disable=SC2046  # lists of IDs
  kill -TERM "$HOLDER" $(helpers) $(cat ./*.pid)
  each_got_one
}

# bats test_tags=full
@test "a signal to partc and its children, or only to a helper, is passed on once" {
  hold HUP
  kill -HUP "$HOLDER" "$(helpers | tail -n 1)"
  each_got_one
  hold HUP
  kill -HUP "$(helpers | head -n 1)"
  each_got_one
}

@test "a process that a script started before exec partc lock gets no signal" {
  # shellcheck disable=SC2016
  hold TERM sh -c 'sleep 60 3>&- & echo $! >unrelated; exec "$@"' sh
  kill -TERM "$HOLDER"
  wait "$HOLDER"
  grep '^State:.[^Z]' "/proc/$(<unrelated)/status"
  kill "$(<unrelated)"
}
