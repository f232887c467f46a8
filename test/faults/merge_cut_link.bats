#!/usr/bin/env bats
# A merge of two partitions whose leaders cannot reach each other.
# bats file_tags=full
load ../lib/cluster
load ../lib/netns

setup() {
  net_have || skip "$(net_why)"
  cd "$BATS_TEST_TMPDIR" || return
  net_machines c m1 p1 p2 p3
  mkdir coord
  export CANTLE_COORD=file://$PWD/coord CANTLE_CLUSTER=cantle
  zkctl init
  net_start m1 p1 p2 p3
  net_ready p1 p2 p3
  zkctl wait node:m1:active --timeout 60s
}
teardown() {
  net_diagnose
  net_down
}

splitter() { on c "$CANTLE_BIN/splitter" "$@"; }
routegen() { on c "$CANTLE_BIN/routegen" "$@"; }
leaders_settled() { routegen table q --json | jq -es 'all(.leader == .preferred_leader) and .[0].leader != .[1].leader'; }
refused() {
  local status=0
  splitter merge q key:a key:x --dry-run || status=$?
  [ "$status" = 4 ]
}

@test "a merge is refused while the two leaders cannot reach each other" {
  zkctl table create q --keyspace range --replication quorum
  splitter split q 1 --at m
  routegen apply --table q --leaders
  wait_for 60 leaders_settled
  local -a leaders
  mapfile -t leaders < <(routegen table q --json | jq -r .leader)
  lose "${leaders[0]}" "${leaders[1]}"
  lose "${leaders[1]}" "${leaders[0]}"
  wait_for 30 refused
  run -4 splitter merge q key:a key:x
  assert_output --regexp "${leaders[0]} leads region .* and ${leaders[1]} leads region .*cannot reach each other"
  assert_equal "$(splitter status q -o name)" ''

  heal
  wait_for 60 splitter merge q key:a key:x
  assert_equal "$(routegen table q --json | jq -s length)" 1
}
