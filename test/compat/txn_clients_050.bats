#!/usr/bin/env bats
# New clients and gateways while the servers are upgraded from release 0.5.0.
load ../lib/cluster
load ../lib/resp

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }
setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() {
  resp_down
  own_cluster_down
}

INCR='{"incr": {"table": "resp", "key": "n"}}'
NEW=(
  "[$INCR, "'{"check": {"table": "resp", "key": "n", "min": 0}}]'
  "[$INCR, "'{"get": {"table": "resp", "key": "n"}}]'
  '{"scan": {"table": "resp"}}'
  '[{"get": {"table": "resp", "key": "none"}}, {"stamp": {}}]'
  "$(seq -f '{"delete": {"table": "resp", "key": "%.0f"}}' 1001)"
  "$(seq -f '{"delete": {"table": "resp", "key": "%.0f"}}' 4001)"
)

# Adds 3 to n.
old_features_work() {
  partc txn --timeout 60s <<<"$INCR"
  old partc txn <<<"$INCR"
  printf '%s\n' 'watch none' multi 'incr n' exec | URL=$RESP_URL cli
  run -0 partc txn --json <<<'{"get": {"table": "resp", "key": "text", "head": 2}}'
  assert_equal "$(jq -c '.records[0] | [.value, .length]' <<<"$output")" '["he",5]'
}

new_features_are_refused() {
  for input in "${NEW[@]}"; do
    run -1 partc txn --json <<<"$input"
    assert_output --partial 'zkctl upgrade'
  done
}

@test "new transaction operations apply nothing until format 6, and the others work throughout" {
  old cantle-local --dir "$CLUSTER_DIR" up --servers 3 --mdservers 1 --coord "${COORD:-file}"
  cluster_env
  old zkctl table create resp --replication quorum --keyspace hash --buckets 4
  old partc put resp text hello
  resp_up --timeout 60s
  for daemons in 'm1 p1 r1' 'p2 r2 p3 r3' ''; do
    old_features_work
    new_features_are_refused
    for name in $daemons; do server stop "$name"; server start "$name"; done
  done
  assert_equal "$(partc get resp n)" 9
  zkctl upgrade
  for input in "${NEW[@]}"; do partc txn --json --timeout 60s <<<"$input"; done
  old_features_work
  assert_equal "$(partc get resp n)" 14
}
