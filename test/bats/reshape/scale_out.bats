#!/usr/bin/env bats
# Tables that grow with the cluster: copysets, buckets per server, and the advice for tables that do not.
load ../../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  kill_jobs
  own_cluster_down
}

option() { zkctl table show "$1" --json | jq -r ".options.$2"; }
buckets() { zkctl table show "$1" --json | jq '.partitions | length'; }
# TABLE...: prints the most peers of any server.
most_peers() {
  local table
  for table in "$@"; do routegen table "$table" --json; done |
    jq -s '[.[].servers | .[] as $a | .[] | select(. != $a) | [$a, .]] | unique | group_by(.[0]) | map(length) | max'
}
settled() { # TABLE BUCKETS
  [ "$(buckets "$1")" = "$2" ] && [ "$(routegen status "$1" --json | jq -r .state)" = balanced ]
}
advice() { zkctl status --json | jq -er ".advice[] | select(.table == \"$1\") | .fix"; }

@test "a table doubles its buckets and fills new copysets when servers arrive" {
  cluster_up --servers 3 --mdservers 1 --auto --splitter-arg --interval=200ms --routegen-arg --settle=1s
  zkctl table create grows --replication quorum --keyspace hash
  zkctl table create fixed --replication quorum --keyspace hash --buckets 2
  zkctl table create plain --keyspace hash "${FIXED_LAYOUT[@]}"
  assert_equal "$(option grows placement) $(option grows split_bytes_max) $(option plain placement)" 'copysets 16G null'
  assert_equal "$(buckets grows)" 16
  zkctl table create redis --replication quorum --keyspace hash --buckets 1 --option redis_format=4
  assert_equal "$(option grows hash) $(option redis hash)" 'murmur3 slots'
  records data 500
  partc load grows data --format tsv
  for _ in 4 5 6; do cantle-local add; done
  wait_for 120 settled grows 32
  wait_for 60 settled fixed 2
  assert_equal "$(most_peers grows fixed)" 2
  assert_equal "$(routegen table grows --json | jq -s 'map(.preferred_leader) | unique | length')" 6
  assert_equal "$(buckets plain)" 16
  verified grows --against data --format tsv
}

# bats test_tags=full
@test "existing tables adopt copysets online" {
  cluster_up --servers 6 --mdservers 1
  records data 500
  local table
  for table in push quorum; do
    zkctl table create "$table" --replication "$table" --keyspace hash "${FIXED_LAYOUT[@]}"
    partc load "$table" data --format tsv
  done
  assert_equal "$(most_peers push quorum)" 5
  for table in push quorum; do
    zkctl table set "$table" placement copysets
    routegen apply --table "$table"
    verified "$table" --against data --format tsv
  done
  zkctl table create ranged --replication quorum --option placement=copysets
  assert_equal "$(most_peers push quorum ranged)" 2
  run -1 zkctl table set ranged buckets_per_server 4
  assert_output --partial 'needs a table with a hash keyspace'
}

@test "status names a busy table that leaves servers idle, and its fix works" {
  cluster_up --servers 4 --mdservers 1
  zkctl table create busy --replication quorum --keyspace hash --buckets 2 "${FIXED_LAYOUT[@]}"
  zkctl table create quiet --replication quorum --keyspace hash --buckets 2 "${FIXED_LAYOUT[@]}"
  spawn bench.log partc bench put busy --rate 500 --duration 5m --keep-going
  wait_for 30 advice busy
  # A pause of the writer can remove the advice for a moment.
  status_has_advice() { zkctl status >status.txt && grep 'table busy takes' status.txt; }
  wait_for 30 status_has_advice
  run -0 cat status.txt
  assert_line --regexp '^  table busy takes [0-9]+ writes per second, but leaves 2 of 4 servers idle$'
  assert_line '    fix: run splitter double busy --buckets 16, then routegen apply --table busy'
  refute_line --partial 'table quiet takes'
  zkctl status -x
  splitter double busy --buckets 16
  routegen apply --table busy
  assert_equal "$(zkctl status --json | jq -c .advice)" '[]'
}

# bats test_tags=full
@test "the advice for a range table names its busiest partition" {
  cluster_up --servers 4 --mdservers 1
  zkctl table create busy --replication quorum "${FIXED_LAYOUT[@]}"
  spawn bench.log partc bench put busy --rate 500 --duration 5m --keep-going
  wait_for 30 advice busy
  run -0 advice busy
  assert_output --regexp '^run splitter split busy .*, then routegen apply --table busy$'
  local commands=${output#run }
  eval "${commands%, then*}"
  eval "${commands#*, then}"
  assert_equal "$(routegen table busy --json | jq -s 'map(.servers[]) | unique | length')" 4
}

# bats test_tags=full
@test "each option needs cluster format 8 and leaves the table's own format alone" {
  cluster_up --servers 1 --mdservers 1
  local setting table=0
  for setting in placement=copysets buckets_per_server=1 split_bytes_max=2G; do
    zkctl set format "$(zkctl cat format | sed 's/^format: .*/format: 7/')" --force
    zkctl table create "t$((++table))" --keyspace hash --buckets 1 --replicas 1 --replication push "${FIXED_LAYOUT[@]}" --option placement=ring
    run -0 zkctl cat format
    assert_line 'format: 7'
    zkctl table set "t$table" "${setting%=*}" "${setting#*=}"
    run -0 zkctl cat format
    assert_line 'format: 8'
    assert_equal "$(zkctl table show "t$table" --json | jq .format)" 2
  done
}
