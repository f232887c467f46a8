#!/usr/bin/env bats
# Transactions over many partitions while the servers are upgraded from release 0.5.0, which cannot batch or queue.
load ../lib/cluster

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }
setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

# ops OPERATION FIRST: one operation on each of 64 keys. The first key selects the coordinator.
ops() {
  local i
  for i in {0..63}; do echo "{\"$1\": {\"table\": \"t\", \"key\": \"k$(((i + $2) % 64))\"}}"; done
}

# Adds 12 to every key, with old and new clients at once, and expects the value $1.
increment_all() {
  local first pid pids=()
  for first in {1..6}; do
    ops incr "$first" | partc txn --timeout 60s 3>&- &
    pids+=($!)
    ops incr "1$first" | old partc txn --timeout 60s 3>&- &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid"; done
  for first in {1..6}; do
    assert_equal "$(ops get "$first" | partc txn --json --timeout 60s | jq -r '[.records[].value] | unique[]')" "$1"
  done
}

@test "competing transactions stay atomic on mixed servers and after the upgrade" {
  old cantle-local --dir "$CLUSTER_DIR" up --servers 3 --mdservers 1 --coord "${COORD:-file}"
  cluster_env
  old zkctl table create t --replication quorum --keyspace hash --buckets 16
  local sum=0
  for daemons in 'm1 p1 r1' 'p2 r2' 'p3 r3'; do
    for name in $daemons; do server stop "$name"; server start "$name"; done
    increment_all $((sum += 12))
  done
  zkctl upgrade
  increment_all 48
}
