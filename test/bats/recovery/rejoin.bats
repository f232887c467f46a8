#!/usr/bin/env bats
# Runs the commands that cantle-operations(7) gives for rejoining a server.
load ../../lib/cluster
load ../../lib/man/examples

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() { own_cluster_down; }

# procedure HEADING: runs the displayed commands under that heading.
procedure() { run_example cantle-operations.7 "$1"; }

# lose_p2 REPLICATION: p2 crashes and misses a write.
lose_p2() {
  cluster_up --mdservers 1
  zkctl table create orders --replication "$1" --keyspace hash --buckets 4
  partc put orders before 1
  server kill p2 r2
  partc put orders after 2 --timeout 60s
}
holders() { partc hash orders --json | jq -r .server | sort -u | xargs; }
assert_healthy_on() {
  wait_for 60 zkctl status -x
  verified orders
  assert_equal "$(holders)" "$1"
  assert_equal "$(partc scan orders --keys-only -o name | sort | xargs)" 'after before'
}

rejoin_after_replacement() {
  lose_p2 "$1"
  server add server
  zkctl node dead p2
  assert_healthy_on 'p1 p3 p4'
  server start p2 r2
  procedure 'The server was marked dead'
  assert_healthy_on 'p1 p2 p3 p4'
}

@test "a server that was marked dead and replaced rejoins with its disk" {
  rejoin_after_replacement quorum
}

# bats test_tags=full
@test "a server that was marked dead and replaced rejoins a push table" {
  rejoin_after_replacement push
}

# bats test_tags=full
@test "a server that was marked dead but not replaced catches up" {
  lose_p2 quorum
  run -2 zkctl node dead p2
  server start p2 r2
  procedure 'The server was marked dead'
  assert_healthy_on 'p1 p2 p3'
}

# bats test_tags=full
@test "a server that was down catches up" {
  lose_p2 push
  server start p2 r2
  procedure 'The server was down'
  partc get orders after --direct c/p2
  assert_healthy_on 'p1 p2 p3'
}

# bats test_tags=full
@test "a server without its disk is refused under its old ID and rejoins under a new one, also if marked dead" {
  lose_p2 quorum
  rm -r c/p2
  run -1 server start p2
  assert_output --partial IDENTITY
  run -2 zkctl node dead p2
  server add server
  procedure 'LOST SERVER'
  assert_healthy_on 'p1 p3 p4'
}
