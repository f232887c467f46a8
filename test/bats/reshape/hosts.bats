#!/usr/bin/env bats
# Placement on hosts with several servers. Server pN is on host 127.0.0.(N % 3 + 1).
load ../../lib/cluster

address_of() { echo "127.0.0.$(($1 % 3 + 1)):$(awk -v id="p$1" '$1 == id { print $2 }' "$CLUSTER_DIR/ports")"; }

setup_file() {
  cluster_up --servers 6 --mdservers 1
  local n
  for n in 1 2 3 4 5 6; do
    server stop "p$n"
    server start "p$n" -- --advertise "$(address_of "$n")"
  done
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

# TABLE: prints how many of its partitions have two replicas on one host.
crowded() { routegen table "$1" --json | jq -s 'map(.servers | map(.[1:] | tonumber % 3) | unique | select(length < 3)) | length'; }
rack_of() { zkctl node show "$1" --json | jq -r .rack; }
holds_at_least() { [ "$(routegen table "$1" --json | jq -r '.servers[]' | grep -cx "$2")" -ge "$3" ]; } # TABLE SERVER COUNT

@test "a rebalance keeps the replicas on different hosts while a target is down" {
  zkctl table create t --replication quorum --keyspace hash --buckets 8 --servers p1,p2,p3 \
    --option move_copies=1 --option move_rate=4K
  partc bench put t --count 800 --in-flight 50 --value-size 1000 --value-fill random
  local id
  for id in p6 p1 p2; do zkctl node drain "$id" --no-wait; done
  server stop p4
  zkctl table set t move_rate 0
  wait_for 60 holds_at_least t p5 4
  assert_equal "$(crowded t)" 0

  server start p4 -- --advertise "$(address_of 4)"
  routegen status t --wait --timeout 90s
  holds_at_least t p4 8
  for id in p1 p2 p6; do zkctl node undrain "$id"; done
}

# bats test_tags=full
@test "splitter moves each replica to the new server on its own host" {
  zkctl table create s --replication quorum --keyspace range --servers p1,p2,p3
  run -0 splitter split s 1 --at m --high p5,p4,p3
  assert_line --partial 'moving the replica on p1 to p4'
  assert_line --partial 'moving the replica on p2 to p5'
}

@test "a host has one rack, and holds one replica of each partition" {
  zkctl node set p1 rack r1
  zkctl node set p2 rack r1
  zkctl node set p3 rack r2
  assert_equal "$(rack_of p4)" r1
  run -0 zkctl node set p4 rack r9
  assert_line --partial 'p4 stays in rack r1'

  zkctl table create hashed --replication quorum --keyspace hash
  assert_equal "$(crowded hashed)" 0
  zkctl table create ranged --replication quorum
  assert_equal "$(crowded ranged)" 0
  zkctl node drain p1
  assert_equal "$(crowded hashed) $(crowded ranged)" '0 0'
  zkctl fsck
  assert_equal "$(zkctl status --json | jq '.findings | map(select(.kind == "host-tolerance")) | length')" 0
}
