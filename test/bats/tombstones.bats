#!/usr/bin/env bats
# Tombstone collection: space is reused, and no deleted key comes back.
load ../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cluster_up --servers 3 --mdservers 1
}
teardown() { own_cluster_down; }

rpc() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
counter() { rpc "$1" status | jq --arg name "$2" '.counts[] | select(.name == $name).value'; }
positive() { [ "$(counter "$@")" -gt 0 ]; }
create() {
  zkctl table create t --replication "$1" --keyspace range --replicas 3
  zkctl table set t tombstone_grace 1s
}
insert() { seq -f '{"key":"k%060g","value":"v"}' "$1" "$2" | partc load t - "${@:3}" >/dev/null; }
remove() { seq -f '{"key":"k%060g","deleted":true}' "$1" "$2" | partc load t - "${@:3}" >/dev/null; }
# holds RECORDS TOMBSTONES SERVER...: the rows that a full scan on each server has to read.
holds() {
  local at
  for at in "${@:3}"; do
    assert_equal "$(rpc "$at" hash '{"table":"t"}' |
      jq -r '.partitions | "\(map(.records) | add) \(map(.tombstones) | add)"')" "$1 $2" || return
  done
}

# A queue of 2,000 records is replaced eight times. The margin allows for copy-on-write pages.
queue_is_steady() {
  local round warm
  insert 0 1999
  for round in 1 2 3 4 5 6 7 8; do
    insert $((round * 2000)) $((round * 2000 + 1999))
    remove $((round * 2000 - 2000)) $((round * 2000 - 1))
    wait_for 60 holds 2000 0 p1 p2 p3
    if [ "$round" = 4 ]; then warm=$(counter p1 index_bytes); fi
    echo "round $round: $(counter p1 index_bytes) bytes"
  done
  assert [ "$(counter p1 index_bytes)" -le $((warm * 3 / 2)) ]
  verified t
}

# bats test_tags=full
@test "a queue in a push table reaches a steady index size and scan cost" {
  create push
  queue_is_steady
}

# bats test_tags=full
@test "a queue in a quorum table reaches a steady index size and scan cost" {
  create quorum
  queue_is_steady
}

# bats test_tags=full
@test "push tombstones wait for an absent replica, whose own writes survive" {
  create push
  insert 1 20 --level all
  server stop p1 p2
  wait_for 20 rpc p3 put '{"table":"t","key":"only-on-p3","value":"v","level":1}'
  server kill p3 r3
  server start p1 p2
  remove 1 10
  wait_for 30 positive p1 tombstone_rounds
  holds 10 10 p1 p2
  server start p3 r3
  wait_for 60 holds 11 0 p1 p2 p3
}

@test "a quorum replica that was absent during collection loses the keys and verifies as equal" {
  create quorum
  insert 1 20
  wait_for 30 holds 20 0 p3
  server stop p3
  remove 1 10
  wait_for 60 holds 10 0 p1 p2
  zkctl table set t tombstone_grace 0
  server start p3
  wait_for 30 holds 10 10 p3
  verified t
}

# bats test_tags=full
@test "a late retry, a replayed log, a rebuilt index and an old snapshot do not bring back a key" {
  local version partition
  create push
  insert 1 10 --level all
  version=$(partc put t gone v --level all --json | jq -r .version)
  partition=$(zkctl table show t --json | jq -r '.partitions[0].partition')
  holds 11 0 p3
  partd snapshot --data-dir "$CLUSTER_DIR/p3" --partition "$partition" >"$BATS_TEST_TMPDIR/snapshot"
  partc delete t gone
  wait_for 60 holds 10 0 p1 p2 p3

  server kill p1 p2 p3 r2
  rm -r "$CLUSTER_DIR/p2/index" "$CLUSTER_DIR/p2/push"
  run -0 partd restore --data-dir "$CLUSTER_DIR/p3" --partition "$partition" --json <"$BATS_TEST_TMPDIR/snapshot"
  assert_output --partial '"too_old":11'
  server start p1 p2 p3 r2
  run -1 rpc p1 put '{"table":"t","key":"gone","value":"v","version":{"hex":"'"$version"'"}}'
  assert_output --partial tombstone_grace
  wait_for 60 holds 10 0 p1 p2 p3

  server stop p3
  run -0 partd restore --data-dir "$CLUSTER_DIR/p3" --partition "$partition" --include-old --json \
    <"$BATS_TEST_TMPDIR/snapshot"
  assert_output --partial '"restored":11'
}

# Leaves p3 down with ten keys that were deleted and collected after p4 replaced it.
replace_p3_and_collect() {
  create push
  insert 0 20 --level all
  remove 0 0
  wait_for 60 holds 20 0 p1 p2 p3
  server add server
  server stop p3 r3
  zkctl wait node:p3:gone --timeout 20s
  zkctl node dead p3 --timeout 60s
  remove 1 10
  wait_for 60 holds 10 0 p1 p2 p4
}

# bats test_tags=full
@test "a replaced server that returns does not bring back deleted keys" {
  replace_p3_and_collect
  server start p3 r3
  wait_for 60 positive p3 trash_copies
  positive p4 horizon_dropped
  holds 10 0 p1 p2 p4
}

# bats test_tags=full
@test "a replica that reuses a replaced server's data discards the deleted keys" {
  replace_p3_and_collect
  server start p3 # without replpush, the old replica is not dropped
  zkctl node undrain p3
  zkctl node replace p4 p3 --timeout 60s
  server start r3
  wait_for 60 holds 10 0 p1 p2 p3
}

# bats test_tags=full
@test "a directory that is rolled back to before a collection does not bring back deleted keys" {
  create push
  insert 1 20 --level all
  server stop p3 r3
  cp -a "$CLUSTER_DIR/p3" "$BATS_TEST_TMPDIR/old"
  server start p3 r3
  remove 1 10
  wait_for 60 holds 10 0 p1 p2 p3
  server stop p3 r3
  rm -r "$CLUSTER_DIR/p3"
  mv "$BATS_TEST_TMPDIR/old" "$CLUSTER_DIR/p3"
  server start p3 r3
  wait_for 60 holds 10 0 p1 p2 p3
}

# Leaves all servers down. p1 and p2 will rebuild their indexes with the deleted key `gone`.
lose_tombstone() {
  create push
  insert 1 10 --level all
  partc put t gone v --level all
  # The tombstone reaches p1 and p2 by repair, so their journals have only the put.
  server stop r1 r2 r3 p1 p2
  wait_for 20 rpc p3 delete '{"table":"t","key":"gone","level":1}'
  server start p1 p2 --no-wait
  wait_for 60 holds 10 0 p1 p2 p3
  server stop p1 p2 p3
  rm -r "$CLUSTER_DIR"/p[12]/index
}

# bats test_tags=full
@test "a rebuilt index that starts alone serves no reads until an intact replica returns" {
  local get='{"table":"t","key":"gone","level":1}'
  lose_tombstone
  server start p1 r1 --no-wait
  wait_for 60 holds 11 0 p1
  run ! wait_for 3 rpc p1 get "$get"
  fails_with CATCHING_UP rpc p1 get "$get"
  server start p3 r3 --no-wait
  wait_for 60 fails_with NOT_FOUND rpc p1 get "$get"
}

# bats test_tags=full
@test "two rebuilt indexes wait for the intact replica and do not bring back a key" {
  lose_tombstone
  server start p1 p2 r1 r2 --no-wait
  wait_for 60 refused r1
  wait_for 60 refused r2
  holds 11 0 p1 p2
  run ! rpc p1 get '{"table":"t","key":"gone","level":2}'
  server start p3 r3 --no-wait
  wait_for 60 zkctl status -x
  holds 10 0 p1 p2 p3
}
refused() { replpush list --socket "$CLUSTER_DIR/run/$1.sock" --json | grep -q 'wait for an intact one'; }

# bats test_tags=full
@test "replicas keep their records when every index is rebuilt after a collection" {
  create push
  insert 1 20 --level all
  remove 1 10 --level all
  wait_for 60 holds 10 0 p1 p2 p3
  server stop p1 p2 p3
  rm -r "$CLUSTER_DIR"/p[123]/index
  server start p1 p2 p3 --no-wait
  wait_for 60 zkctl status -x
  wait_for 60 holds 10 0 p1 p2 p3
}
