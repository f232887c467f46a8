#!/usr/bin/env bats
# Random bit flips in one server's files. SEED selects another sequence.

load ../lib/cluster
export BATS_TEST_TIMEOUT=900

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cluster_up --servers 3 --mdservers 3
  zkctl table create push --keyspace range --replication push >/dev/null
  zkctl table create quorum --keyspace range --replication quorum >/dev/null
}
teardown() { own_cluster_down; }

flips() {
  "$BATS_TEST_DIRNAME/../lib/bit_flips.py" "$CLUSTER_DIR" "$1" "${SEED:-1}"
  verified push --deep
  verified quorum --deep
}

@test "6 bit flips: no wrong value is returned, and the replicas end equal" {
  flips 6
}

# bats test_tags=slow
@test "200 bit flips: no wrong value is returned, and the replicas end equal" {
  flips 200
  grep -q damage-repaired "$CLUSTER_DIR/run/p1.log"
}
