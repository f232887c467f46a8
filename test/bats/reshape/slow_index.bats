#!/usr/bin/env bats
# Moves to, and the return of, a server whose index is slower than its journal.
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

# bats test_tags=full
@test "a returning voter receives the log no faster than it applies it" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create t --replication quorum
  partc put t first v
  server stop p3
  partc bench put t --count 150000 --records 100000000 --value-size 1000 --in-flight 64 >/dev/null
  server start p3 -- --overlay-mib=1
  most=0
  caught_up() {
    read -r end applied < <("$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p3.sock" status |
      jq -r '.tables[0].partitions[0] | "\(.end.lsn) \(.applied)"')
    most=$((end - applied > most ? end - applied : most))
    ((end > 150000))
  }
  wait_for 240 caught_up
  echo "largest lag: $most records"
  ((most < 40000)) # 16 MiB are in flight
}
