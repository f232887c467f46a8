#!/usr/bin/env bats
# Reusing the name of a dropped table.
# bats file_tags=full
load ../../lib/cluster

setup_file() { cluster_up --servers 4 --mdservers 1; }
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

rpc() { "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
create() { zkctl table create "$1" --replication "$2" --servers "$3"; }
has_only_key() { [ "$(rpc "$1" scan '{"level":2,"table":"'"$2"'"}' | jq -j '.records[].key')" = "$3" ]; }
has_no_replicas() { rpc "$1" status | jq -e '[.tables[].partitions[]] == []'; }

# recreate_without_p3 SIGNAL COMMAND…: recreates tables in all four combinations of replication modes while p3 is
# down, then brings p3 back with COMMAND.
recreate_without_p3() {
  local table tables=({push,quorum}_{push,quorum})
  for table in "${tables[@]}"; do
    create "$table" "${table%_*}" p3,p1,p2
    partc put "$table" old v
  done
  server kill p3 --signal "$1"
  for table in "${tables[@]}"; do
    zkctl table drop "$table" --accept-loss
    create "$table" "${table#*_}" p1,p2,p4
    partc put "$table" new v
  done
  "${@:2}"
  wait_for 20 has_no_replicas p3
  for table in "${tables[@]}"; do
    wait_for 20 has_only_key p3 "$table" new
    partc put "$table" later v
    verified "$table"
  done
  wait_for 20 zkctl fsck
  for table in "${tables[@]}"; do zkctl table drop "$table" --accept-loss; done
}

@test "a name can be reused right after the drop, with either replication mode" {
  local mode round=0 at
  for mode in push push quorum quorum push; do
    create t "$mode" p1,p2,p3
    partc put t "k$((++round))" v
    for at in p1 p4; do has_only_key "$at" t "k$round"; done
    zkctl table drop t --accept-loss
  done
}

@test "no server serves a table once its drop has returned, unless the drop names it" {
  local mode
  for mode in push quorum; do
    create t "$mode" p1,p2,p3
    run -0 zkctl table drop t --accept-loss
    refute_output --partial warning
    run ! rpc p1 put '{"table":"t","key":"k","value":"v"}'
    assert_output --partial NO_SUCH_TABLE
  done
  create t push p1,p2,p3
  server kill p3 --signal STOP
  run zkctl table drop t --accept-loss
  server kill p3 --signal CONT
  assert_success
  assert_output --partial "p3 has not confirmed the drop of table t"
  zkctl wait node:p3:ready
}

@test "a name can be reused while a server is down" {
  recreate_without_p3 KILL server start p3
}

@test "a server that was paused during the drop discards the old table and leaves the new one alone" {
  recreate_without_p3 STOP server kill p3 --signal CONT
}

@test "a read names its table, so a server refuses it after the table was created again" {
  local mode old method
  for mode in push quorum; do
    create again "$mode" p1,p2,p3
    old=$(zkctl table show again --json | jq -r .uuid | tr -d -)
    partc get again k || [ $? = 3 ]
    zkctl table drop again --accept-loss
    create again "$mode" p1,p2,p3
    for method in get scan; do
      run ! rpc p1 "$method" '{"table":"again","key":"k","table_uuid":{"hex":"'"$old"'"}}'
      assert_output --partial STALE_ROUTE
    done
    zkctl table drop again --accept-loss
  done
}
