#!/usr/bin/env bats
# The expiry index and the options for large clusters, beside release 0.7.0.
load ../lib/cluster
load ../lib/resp

old() { "$COMPAT_070_BIN/$1" "${@:2}"; }
setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1 --partd-arg --runs-from-mib=0
  cluster_env
}
teardown() {
  resp_down
  own_cluster_down
}

count_is() {
  "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" status | jq -e ".counts[] | select(.name == \"$1\").value == $2"
}
# load_keys PREFIX TTL: `verify` flushes them to the index.
load_keys() {
  seq -f "$1%.0f"$'\tv' 3000 | partc load t - --format tsv --ttl "$2"
  partc verify t --timeout 60s
}

@test "no expiry is missed when a server alternates between the releases" {
  old zkctl table create t --replication quorum --keyspace hash --buckets 2 --replicas 1
  load_keys old 15s
  server stop r1 p1
  server start p1 r1
  load_keys new 15s
  load_keys shortened 1d
  load_keys kept 1d
  server stop r1 p1
  old partd verify --data-dir "$CLUSTER_DIR/p1"
  old cantle-local --dir "$CLUSTER_DIR" start p1 r1
  old partc verify t --deep --timeout 60s
  load_keys shortened 10s
  server stop r1 p1
  server start p1 r1
  wait_for 90 count_is records_with_ttl 3000
  count_is expiry_unindexed_extents 0
  assert_equal "$(partc scan t -o name | grep -c ^kept)" 3000
  partc verify t --deep --timeout 60s
  server stop r1 p1
  partd verify --data-dir "$CLUSTER_DIR/p1"
}

@test "a gateway's new options work with old servers, and the table options wait for the upgrade" {
  create() { zkctl table create "$@" --replication quorum --keyspace hash --replicas 1 --option redis_format=3; }
  create resp
  resp_up --timeout 120s --pipeline-order slot --full-sweep-interval 7d
  resp_python resp/pipelines.py replies "$RESP_PID"
  run ! create tagged --hash slots
  assert_output --partial 'format 8'
  run ! zkctl table set resp placement copysets
  assert_output --partial 'format 8'

  server stop r1 p1 m1
  server start m1 p1 r1
  create tagged --hash slots
  partc put tagged '{a}k' v
  run ! old partc get tagged '{a}k' --timeout 2s
  assert_output --partial 'format 8'
  zkctl table set resp placement copysets
  zkctl table set resp placement --default
  run -0 old partc get resp g
  assert_output 8
}
