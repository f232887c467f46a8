#!/usr/bin/env bats
# Read stamps and the early collection of tombstones.
load ../lib/cluster
load ../lib/resp

export BATS_TEST_TIMEOUT=600

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() {
  kill_jobs TERM
  own_cluster_down
  if [ -n "${MOUNTED:-}" ]; then umount "$MOUNTED"; fi
}

# stamp TABLE get|scan FIELD: creates the table, and saves the check that "room" stays absent in TABLE.check.
stamp() {
  zkctl table create "$1" --replication quorum --replicas 1
  partc txn --json <<<"[{\"$2\": {\"table\": \"$1\", \"$3\": \"room\"}}, {\"stamp\": {}}]" |
    jq -c '{check: {unchanged: .stamp}}' >"$1.check"
}
# delete TABLE COUNT
delete() { seq -f old%g "$2" | partc delete "$1" -; }
has_collected() {
  "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" status |
    jq -e --argjson least "$1" '.counts[] | select(.name == "tombstones_collected") | .value >= $least'
}

# bats test_tags=full
@test "unrelated deletes fail no check, and the gateway's own reads delay no collection" {
  cluster_up --mdservers 1 --servers 1 --resp
  stamp keys get key
  stamp ranges scan prefix
  delete keys 10
  delete ranges 10
  cli -e blpop queue 2
  cli -e set session 1 ex 600
  cli -e ttl session
  delete resp 1000
  wait_for 180 has_collected 1000
  partc txn <keys.check
  partc txn <ranges.check
  partc delete keys room
  run -4 partc txn <keys.check
}

# bats test_tags=full
@test "stamps do not delay collection when space is short" {
  mkdir small
  mount -t tmpfs -o size=100m tmpfs small || skip "cannot mount a tmpfs here"
  MOUNTED=$PWD/small
  cluster_up --mdservers 1 --servers 1 --partd-arg "--index-dir=$MOUNTED" --replpush-arg "--index-dir=$MOUNTED"
  stamp keys get key
  delete keys 10
  fallocate -l 82M small/other
  wait_for 180 has_collected 10
  run -4 partc txn <keys.check
}
