#!/usr/bin/env bats
# Placement on hosts with several servers. Server pN is on host 127.0.0.(N % 3 + 1).
load ../../lib/cluster

setup_file() {
  cluster_up --servers 6 --mdservers 1
  local n
  for n in 1 2 3 4 5 6; do
    server stop "p$n"
    server start "p$n" -- --advertise "127.0.0.$((n % 3 + 1)):$(awk -v id="p$n" '$1 == id { print $2 }' "$CLUSTER_DIR/ports")"
  done
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

# TABLE: prints how many of its partitions have two replicas on one host.
crowded() { routegen table "$1" --json | jq -s 'map(.servers | map(.[1:] | tonumber % 3) | unique | select(length < 3)) | length'; }
rack_of() { zkctl node show "$1" --json | jq -r .rack; }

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
