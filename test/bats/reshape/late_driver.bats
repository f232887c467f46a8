#!/usr/bin/env bats
# splitter reports the true outcome of an operation that ends before its driver first reads the partition map.
# bats file_tags=full
load ../../lib/cluster

setup_file() { cluster_up --servers 4 --mdservers 1; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  TABLE=t$BATS_TEST_NUMBER
  zkctl table create "$TABLE" --keyspace range --replication quorum --servers p1,p2,p3 >/dev/null
  partc put "$TABLE" a 1 --timeout 20s
}
teardown() {
  [ -z "${TRACER:-}" ] || kill -KILL "$TRACER"
  kill_jobs KILL
  cluster_diagnose
}

# pause N ARGUMENT...: starts splitter and pauses it just before its Nth driver starts.
# splitter checks whether stderr is a terminal at startup and before each driver, and strace delays that ioctl.
pause() {
  local call=$(($1 + 1))
  spawn err strace -D -o trace -P "$PWD/err" -e trace=ioctl -e "inject=ioctl:delay_enter=600s:when=$call" \
    sh -c 'exec splitter "$@" >out' sh "${@:2}"
  wait_for 30 traced "$call"
  TRACER=$(awk '$1 == "TracerPid:" { print $2 }' "/proc/$SPAWN_PID/status")
}
traced() { [ "$(grep -cs '^ioctl(' trace)" = "$1" ]; }
# resume STATUS: lets splitter continue, and expects that exit status.
resume() {
  local status=0
  kill -KILL "$TRACER"
  TRACER=
  wait "$SPAWN_PID" || status=$?
  cat out err
  assert_equal "$status" "$1"
}
map_has() { zkctl cat "$TABLE" --json | jq -e "$1" >/dev/null; }

@test "a split that has finished and left the map is reported as done" {
  pause 1 split "$TABLE" 1 --at m
  wait_for 60 map_has '(.partitions | length) == 2 and (.ended | length) == 0'
  resume 0
  grep -E '^outcome +done$' out
}

@test "a split that was aborted is reported as aborted" {
  # A push-table split cannot finish while the server of a child is stopped.
  zkctl table create push --replication push --keyspace range --replicas 1 --servers p1 >/dev/null
  pause 1 split push 1 --at m --low p4
  server kill --signal STOP p4
  run -0 splitter abort "$(splitter status push -o name)"
  server kill --signal CONT p4
  resume 1
  grep -E '^outcome +aborted$' out
}

@test "a replica move that has finished is reported as done" {
  pause 2 split "$TABLE" 1 --at m --low p1,p2,p4
  wait_for 60 map_has '[.partitions[0].assignments[].server] | sort == ["p1", "p2", "p4"]'
  resume 0
}
