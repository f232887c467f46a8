#!/usr/bin/env bats
# Servers of release 0.5.0 accept several connections from a peer, and ignore link.delay.
load ../lib/cluster
load ../lib/slow_disks

teardown() {
  cluster_diagnose
  cluster_down
}

@test "large and small writes replicate between 0.5.0 and a new server with late syncs" {
  export CLUSTER_DIR=$BATS_FILE_TMPDIR/c
  "$COMPAT_050_BIN/cantle-local" --dir "$CLUSTER_DIR" up --mdservers 1
  cluster_env
  server stop r1 p1
  with_slow_disks server start p1 r1
  sync_delay 70 p1
  for kind in push quorum; do
    "$COMPAT_050_BIN/zkctl" table create "$kind" --replication "$kind" --keyspace hash --buckets 8
    for size in 100 300000 100; do
      partc bench put "$kind" --count 40 --value-size "$size" --in-flight 8 --timeout 30s
    done
    partc verify "$kind" --timeout 60s
  done
}
