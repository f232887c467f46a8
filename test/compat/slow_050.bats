#!/usr/bin/env bats
# A slow server in a cluster that is being upgraded from release 0.5.0.
load ../lib/cluster
load ../lib/slow_disks

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }
registered_slow() { old zkctl cat nodes/active/p1 | grep -qx 'speed: slow'; }
teardown() {
  kill_jobs TERM
  own_cluster_down
}

@test "servers and tools of 0.5.0 work beside a slow server" {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  old cantle-local --dir "$CLUSTER_DIR" up --servers 3 --mdservers 1
  cluster_env
  old zkctl table create q --replication quorum
  server stop p1 p2
  with_slow_disks server start p1 p2
  spawn "$BATS_TEST_TMPDIR/bench.log" partc bench put q --rate 50 --duration 300 --keep-going
  sync_delay 400 p1
  wait_for 60 registered_slow
  wait_for 30 leader_is_not p1
  old partc put q k v
  run -2 old zkctl status -x
  assert_output --partial 'p1: slow: '
}
