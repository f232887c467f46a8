#!/usr/bin/env bats
# Sorted runs in the index, which --runs-from-mib=0 uses even for small tables.
# bats file_tags=san
load ../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() { own_cluster_down; }

count() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/p1.sock" status | jq ".counts[] | select(.name == \"$1\") | .value"; }
is_zero() { [ "$(count "$1")" = 0 ]; }
holds() { partc dump t --format tsv | cmp - "$1"; }

@test "records in runs survive merges, a kill and a split, and a drop frees them" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --runs-from-mib=0
  zkctl table create t --replication quorum --replicas 1
  for round in 1 2 3 4; do
    records rows 3000 100 "$round"
    partc load t rows --format tsv
    verified t # flushes the memtable
  done
  server kill p1
  server start p1
  splitter split t "$(partc route t -o name)" --timeout 60s
  wait_for 60 is_zero index_merge_bytes
  # One copy of the records, with their versions.
  (($(count index_run_bytes) > 3000 * 108 && $(count index_run_bytes) < 2 * 3000 * 108))
  holds rows
  assert_equal "$(partc get t k0002999 --direct "$CLUSTER_DIR/p1")" "$(tail -n 1 rows | cut -f2)"
  zkctl table drop t --accept-loss
  zkctl trash purge --accept-loss
  wait_for 60 is_zero index_runs
}

# bats test_tags=full
@test "a damaged block is repaired from a peer, and the value that it replaced is not served" {
  cluster_up --servers 3 --mdservers 1 --partd-arg --runs-from-mib=0
  zkctl table create t --replication quorum
  records rows 1000
  partc load t rows --format tsv
  verified t
  partc put t k0000500 the-newer-value
  verified t
  server stop p2 p3 # otherwise p1 may find and repair the damage before it is read
  corrupt_index p1 the-newer-value the-wrong-value
  on_p1() {
    partc get t k0000500 --direct "$CLUSTER_DIR/p1" -o tsv | cut -f2 | tee -a answers | grep -qx the-newer-value
  }
  run ! on_p1
  server start p2 p3
  partc repair t --timeout 60s
  wait_for 60 on_p1
  assert_equal "$(sort -u answers)" the-newer-value
  verified t
}
