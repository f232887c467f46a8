#!/usr/bin/env bats
# The table option leader_racks.
load ../../lib/cluster

setup_file() {
  cluster_up --servers 3 --mdservers 1
  for n in 1 2 3; do zkctl node set "p$n" rack "r$n"; done
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

column_is() { [ "$(routegen table "$1" --json | jq -rs "map(.$2) | unique | join(\",\")")" = "$3" ]; }

@test "a new table is led from its leader racks, and status reports racks without servers" {
  zkctl table create new --replication quorum --keyspace hash --buckets 4 --option leader_racks=r2
  wait_for 60 column_is new leader p2
  zkctl table set new leader_racks typo
  run -2 zkctl status -x
  assert_output --partial 'led from outside its leader racks (typo)'
  assert_output --partial 'no server is in those racks'
  zkctl table drop new --accept-loss
}

# bats test_tags=full
@test "leaders move to the racks despite stored preferences, and stay there when a server stops" {
  zkctl table create t --replication quorum --keyspace hash --buckets 8
  routegen apply --table t --leaders
  zkctl table set t leader_racks r1,r2
  wait_for 60 column_is t leader p1,p2
  routegen apply --table t
  column_is t preferred_leader p1,p2
  server stop p1
  wait_for 60 column_is t leader p2
  zkctl table set t leader_racks r1
  partc put t k v
  run -2 zkctl status -x
  assert_output --partial 'led from outside its leader racks (r1)'
  server start p1 -- --rack r1
  wait_for 60 column_is t leader p1
}
