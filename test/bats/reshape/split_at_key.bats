#!/usr/bin/env bats
# splitter finds the partition to split from the key of --at.
load ../../lib/cluster

setup_file() { cluster_up --servers 1 --mdservers 1; }
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

partitions() { partc route "$1" -o name | wc -l; }

@test "split and plan need only the key" {
  zkctl table create t
  splitter split t --at m
  splitter split t --escaped --at t%00
  splitter split t --at c
  assert_equal "$(partitions t)" 4
  run -2 --separate-stderr splitter plan t --at p --json
  assert_equal "$(jq -r .partition <<<"$output")" "$(partc route t p --json | jq -r .partition)"
  run -1 splitter split t --at m
  assert_output --partial 'already split at m'
  run -64 splitter split t
  assert_output --partial 'give a split key with --at, or a partition'
  run -64 splitter split t --escaped --at %zz
}

# bats test_tags=full
@test "the key also selects the partition in hash, spatial and grouped tables" {
  zkctl table create h --keyspace hash --buckets 4
  zkctl table create slots --keyspace hash --hash slots --buckets 4
  zkctl table create s --keyspace space:2
  splitter split h --at k
  splitter split slots --at k
  splitter split s --at 13.4,52.52
  splitter split s --at 2.35,48.86
  zkctl table create first --group g
  zkctl table create second --group g
  splitter split second --at m
  splitter split second --at t
  assert_equal "$(for table in h slots s first second; do partitions "$table"; done | xargs)" '5 5 3 3 3'
}
