#!/usr/bin/env bats
# Commands that read a data directory do not leave out the journal's writes.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  cluster_up --servers 1 --mdservers 1
}
teardown() { own_cluster_down; }

# Kills the server right after a write. It must be tried again if the server flushed in between.
crash_before_flush() {
  local pid
  server start p1
  pid=$(server status --json | jq -r 'select(.name == "p1") | .pid')
  partc put "$1" k "$((++LAST))" --timeout 60s || return
  kill -STOP "$pid"
  server kill p1
  [ "$(partc get "$1" k --direct c/p1 --index-only)" != "$LAST" ]
}

reads_everything_or_refuses() {
  local command partition
  zkctl table create t --replication "$1"
  zkctl table create idle --replication "$1"
  partc put idle k v
  partition=$(partc route t --json | jq -r .partition)
  for LAST in 1 2 3; do
    partc put t k "$LAST"
    assert_equal "$(partc get t k --direct c/p1)" "$LAST"
  done
  wait_for 60 crash_before_flush t
  for command in 'partc get t k --direct' 'partc scan t --direct' 'partc count t --direct' 'partc dump t --direct' \
    'partd hash --data-dir' "partd snapshot --partition $partition --data-dir"; do
    # shellcheck disable=SC2086  # several words
    run -69 $command c/p1
    assert_output --regexp 'journal.*start the server.*--index-only'
    # shellcheck disable=SC2086
    $command c/p1 --index-only >/dev/null
  done
  assert_equal "$(partc get idle k --direct c/p1)" v
  server start p1
  partc get t k --timeout 60s
  server stop p1
  assert_equal "$(partc get t k --direct c/p1)" "$LAST"
}

@test "a direct read of a quorum table waits for a running server's flush, and refuses after a crash" {
  reads_everything_or_refuses quorum
}

# bats test_tags=full
@test "so does a direct read of a push table" { reads_everything_or_refuses push; }
