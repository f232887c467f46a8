#!/usr/bin/env bats
# The options of format 6 with the programs of release 0.5.0.
load ../lib/cluster

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }
setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

@test "limits and leader_racks need format 6, and exclude old clients only while they are set" {
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1 --coord "${COORD:-file}"
  cluster_env
  zkctl table create t --replication quorum --replicas 1
  run ! zkctl table set t max_rate 1000
  server stop m1
  server start m1
  run ! zkctl table set t max_rate 1000
  assert_output --regexp 'format 6.*p1|p1.*format 6'
  old partc put t k v
  server stop r1 p1
  server start p1 r1
  for option in max_rate max_bytes leader_racks; do
    run -0 zkctl table set t "$option" 1000
    assert_output --partial 'clients of release 0.5.0'
    partc put t k v
    run ! old partc put t k v --timeout 1s
    zkctl table set t "$option" --default
    wait_for 30 old partc put t k v
  done
}
