#!/usr/bin/env bats
# Writers that are faster than the store.
load ../lib/cluster

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

@test "a full memtable delays quorum writes instead of failing them" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --overlay-mib=1
  zkctl table create q --replication quorum --replicas 1
  partc put q k0 first
  run -0 "$BATS_TEST_DIRNAME/../lib/flood.py" "$CLUSTER_DIR/run/p1.sock" q 400 50000
  assert_output "400 ok"
  run -0 partc count q
  assert_output 400
}
