#!/usr/bin/env bats
# Requests without a consistency level, the options read_level and write_level, and scans past tombstones.
load ../lib/cluster

setup_file() { quorum_up; }
teardown_file() { cluster_down; }
teardown() {
  cluster_diagnose
  running p3 || server start p3
}

rpc() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
follower() { printf '%s\n' p1 p2 p3 | grep -vxm1 "$(leader)"; }
# set_option TABLE OPTION VALUE: prints the txnseq. A request that carries it waits until the server has that map.
set_option() { zkctl table set "$@" --json | jq .txnseq; }

@test "only the leader answers a get or scan without a level on a quorum table" {
  local at method
  partc put q k new
  at=$(follower)
  for method in get scan; do
    run -1 rpc "$at" "$method" '{"table":"q","key":"k","hop":false}'
    assert_output --partial NOT_LEADER
    run -0 rpc "$at" "$method" '{"table":"q","key":"k"}'
    assert_output --partial '"new"'
    refute_output --partial lag_ms
    wait_for 10 rpc "$at" "$method" '{"table":"q","key":"k","hop":false,"level":1}'
  done
}

# bats test_tags=full
@test "read_level=one lets a follower answer, unless the request has a level" {
  local method seq
  partc put q k v
  seq=$(set_option q read_level one)
  for method in get scan; do
    wait_for 10 rpc "$(follower)" "$method" '{"table":"q","key":"k","hop":false,"txnseq":'"$seq}"
    run -1 rpc "$(follower)" "$method" '{"table":"q","key":"k","hop":false,"level":4}'
    assert_output --partial NOT_LEADER
  done
  zkctl table set q read_level --default
}

# bats test_tags=full
@test "a quorum table refuses write_level=all" {
  run -1 zkctl table set q write_level all
  assert_output --partial "needs a push table"
  run -1 zkctl table create q2 --replication quorum --option write_level=all
  assert_output --partial "needs a push table"
}

# bats test_tags=full
@test "write_level=all does not acknowledge a write while a replica is down" {
  zkctl table create w --replication push --option write_level=all
  partc put w k v
  server stop p3
  run -1 rpc p1 put '{"table":"w","key":"k","value":"v","deadline_ms":300}'
  run -1 rpc p1 delete '{"table":"w","key":"k","deadline_ms":300}'
  run -1 rpc p1 batch '{"table":"w","ops":[{"key":"k","value":"v"}],"deadline_ms":300}'
  run ! partc put w k v --timeout 500ms
  run -0 rpc p1 put '{"table":"w","key":"k","value":"v","level":2}'
  run -0 partc put w k v --level majority
  zkctl table set w write_level --default
  run -0 partc put w k v
}

# bats test_tags=full
@test "read_level and write_level apply to a push table without a majority" {
  local method seq
  zkctl table create r --replication push
  partc put r k v --level all
  server stop p2 p3
  run ! partc get r k --timeout 500ms
  for method in scan count dump; do run -75 partc "$method" r --timeout 500ms; done
  run ! partc put r other v --timeout 500ms
  for method in get scan; do
    run -1 rpc p1 "$method" '{"table":"r","key":"k"}'
    assert_output --partial NO_QUORUM
  done
  seq=$(set_option r read_level --default) # as in a table of release 0.9.0
  run -0 rpc p1 get '{"table":"r","key":"k","txnseq":'"$seq}"
  zkctl table set r read_level one
  zkctl table set r write_level one
  run -0 partc get r k
  run -0 partc scan r
  run -0 partc put r other v
  server start p2 p3
}

# bats test_tags=full
@test "a majority scan with a small limit skips many tombstones in one request" {
  zkctl table create s --replication push
  seq -f '{"key":"m%05g","deleted":true}' 3000 | partc load s - --level all
  printf '%s\tv\n' a b y z | partc load s - --format tsv --level all
  keys() { rpc p1 scan '{"table":"s","level":2,'"$1}" | jq -j '.records[].key'; }
  assert_equal "$(keys '"begin":"c","limit":1')" y
  assert_equal "$(keys '"begin":"c","bytes":1')" y
  assert_equal "$(keys '"end":"x","limit":1,"reverse":true')" b
  assert_equal "$(partc scan s --limit 3 --json | jq -j .key)" aby
}

# bats test_tags=full
@test "a server without a replica reaches the leader, whichever replica that is" {
  local at first
  server add server
  first=$(zkctl table show q --json | jq -r '.partitions[0].assignments[0].server')
  server stop "$first" # requests are forwarded to the first replica, so make it a follower
  wait_for 20 leader_is_not "$first"
  server start "$first"
  partc put q far old
  for at in "$first" p4; do wait_for 20 rpc "$at" get '{"table":"q","key":"far"}'; done
  run -0 rpc p4 put '{"table":"q","key":"far","value":"new"}'
  run -0 rpc p4 scan '{"table":"q","begin":"far","limit":1}'
  assert_output --partial '"new"'
}
