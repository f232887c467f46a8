#!/usr/bin/env bats
# Moves to a server whose index is slower than its journal.
load ../../lib/cluster

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

# bats test_tags=full
@test "a new replica has applied its log before it takes over" {
  cluster_up --servers 2 --mdservers 1
  server stop p2
  server start p2 -- --overlay-mib=1
  zkctl table create t --replication quorum --replicas 1 --servers p1
  seq -f $'k%.0f\tvalue' 500000 | partc load t --format tsv --no-header
  zkctl node replace p1 p2 --timeout 4m
  assert_equal "$(partc hash t --json --timeout 1m | jq .records)" 500000
}
