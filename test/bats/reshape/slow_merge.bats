#!/usr/bin/env bats
# A merge that a server delays either completes or names that server.
# bats file_tags=full
load ../../lib/cluster
load ../../lib/slow_disks

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  # The long session keeps a stopped server registered.
  with_slow_disks cluster_up --servers 1 --mdservers 1 --partd-arg --session-ms=40000
  zkctl table create q --keyspace range --replication quorum --replicas 1 >/dev/null
  splitter split q 1 --at m
  write_both
}
teardown() {
  kill_jobs KILL
  cluster_diagnose
  cluster_down
}

write_both() {
  partc put q a 1 --timeout 60s
  partc put q x 1 --timeout 60s
}

@test "a merge completes although its markers take over a second to sync" {
  sync_delay 1300 p1
  run -0 splitter merge q key:a key:x
  sync_delay 0 p1
  assert_equal "$(zkctl cat q --json | jq '.partitions | length')" 1
  write_both
}

@test "a merge that pauses writes for too long is aborted and names the server" {
  sync_delay 24000 p1 # the limit is 5 s, and a slow disk adds up to 15 s
  run -1 splitter merge q key:a key:x --json
  sync_delay 0 p1
  assert_output --regexp 'the merge was aborted: it paused writes for too long.*waiting for p1'
  run -1 splitter wait "$(grep '^{' <<<"$output" | jq -r '.attempt | values')"
  assert_output --regexp 'the operation was aborted: .*pause-limit'
  grep -r 'pause-limit.*the marker is not durable on p1' "$CLUSTER_DIR/run"
  write_both
}

@test "a stalled merge names the server that it waits for" {
  server kill --signal STOP p1
  spawn err splitter merge q key:a key:x
  wait_for 40 grep -q 'waiting for p1' err
  assert_equal "$(splitter status q --json | jq -r .waits_for)" p1
  run -75 splitter wait "$(splitter status q -o name)" --timeout 3s
  assert_output --regexp 'timed out.*waiting for p1'
  server kill --signal CONT p1
  wait "$SPAWN_PID"
}
