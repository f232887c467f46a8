#!/usr/bin/env bats
# Random bit flips in one server's files. SEED selects another sequence.
# bats file_tags=full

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

@test "replpush replaces damaged positions and still delivers missed writes" {
  server stop p3 r2
  partc put push k v
  server stop r1
  dd if=/dev/zero of="$CLUSTER_DIR/p1/push/data.mdb" bs=4096 seek=2 count=16 conv=notrunc status=none
  server start r1 p3 --no-wait
  wait_for 30 grep -q positions-reset "$CLUSTER_DIR/run/r1.log"
  server start r2
  verified push
  wait_for 60 zkctl status -x
}

# bats test_tags=slow
@test "200 bit flips: no wrong value is returned, and the replicas end equal" {
  flips 200
  grep -q damage-repaired "$CLUSTER_DIR/run/p1.log"
}
