#!/usr/bin/env bats
# Trash, compaction, size limits and index rebuilds, as in cantle-operations(7).
load ../../lib/cluster

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() {
  own_cluster_down
  [ -z "${MOUNTED:-}" ] || umount "$MOUNTED"
}

one_server() {
  cluster_up --servers 1 --mdservers 1 "$@"
  zkctl table create keep --replication push --replicas 1
  partc put keep acct balance=1000
}
sized() { [ "$(zkctl table size "$1" --json | jq .records)" = "$2" ]; }
fill() { # TABLE KIND: 10 MB
  zkctl table create "$1" --replicas 1 --replication "$2"
  printf 'k%s\t%0100000d\n' {1..200} >"$BATS_TEST_TMPDIR/in"
  partc load "$1" "$BATS_TEST_TMPDIR/in" --format tsv
  wait_for 60 sized "$1" 100
}
in_trash() { [ "$(zkctl trash list -o name | wc -l)" = "$1" ]; }
index_mib() { du -sm "$CLUSTER_DIR/p1/index" | cut -f1; }
compacts_below() { zkctl node compact && [ "$(index_mib)" -lt "$1" ]; }
status_has() { { zkctl status || true; } | grep -q -- "$1"; }
@test "the space of dropped tables is listed, purged and returned to the file system" {
  one_server
  for kind in push quorum; do
    fill "$kind" "$kind"
    zkctl table drop "$kind" --accept-loss
  done
  wait_for 60 in_trash 2
  zkctl trash list --json | jq -es 'all(.bytes > 10000000 and .expires_in_s > 80000)'
  run -5 zkctl trash purge
  run -3 zkctl trash purge typo --accept-loss
  run -3 zkctl node compact p9
  run -1 "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/p1.sock" storage.purge '{}'
  zkctl node compact
  [ "$(index_mib)" -ge 19 ]
  zkctl trash purge "$(zkctl trash list -o name | head -n 1)" --accept-loss
  in_trash 1
  zkctl trash purge --accept-loss
  in_trash 0
  compacts_below 3
  server kill p1
  run ! zkctl table size --timeout 1s
  assert_output --partial "server p1"
  partd verify --data-dir "$CLUSTER_DIR/p1"
  server start p1
  assert_equal "$(partc get keep acct)" balance=1000
  assert_equal "$(zkctl table size --json | jq -c '[.table, .records, .bytes]')" '["keep",1,16]'
}

# bats test_tags=full
@test "with --trash-hours 0 a dropped table is freed without a purge" {
  one_server --partd-arg --trash-hours=0
  fill t push
  zkctl table drop t --accept-loss
  wait_for 60 compacts_below 3
}

# bats test_tags=full
@test "a full index map stops writes until the limit is raised" {
  one_server --partd-arg --index-map-mib=16
  fill t push
  partc load keep "$BATS_TEST_TMPDIR/in" --format tsv --timeout 5s || true
  wait_for 60 status_has --index-map-mib
  run -2 zkctl status
  assert_line --regexp 'p1: index-full: .*; fix: restart partd'
  run ! partc put keep more 1 --timeout 1s
  assert_output --partial "the index map is full"
  run -75 zkctl wait table:keep:writable --timeout 100ms
  assert_output --partial "p1 is read-only"
  assert_equal "$(partc get keep acct)" balance=1000
  server kill p1
  server down
  server up --partd-arg --index-map-mib=64
  wait_for 30 zkctl status
  partc put keep more 1
  sized t 100
}

# bats test_tags=full
@test "no read path returns a damaged record" {
  one_server
  partc put keep other 1
  server stop r1 p1
  corrupt_index p1 balance=1000 balance=9000
  run -2 partd verify --data-dir "$CLUSTER_DIR/p1"
  assert_output --partial "wrong checksum"
  run -1 partd hash --data-dir "$CLUSTER_DIR/p1"
  server start p1
  partition=$(partc route keep --json | jq -r .partition)
  run -1 partd snapshot --data-dir "$CLUSTER_DIR/p1" --partition "$partition"
  run -1 partc get keep acct --direct "$CLUSTER_DIR/p1"
  assert_output --partial damaged
  run ! partc get keep acct --timeout 2s
  assert_output --partial damaged
  run ! partc scan keep --timeout 2s
  refute_output --partial balance=9000
  assert_equal "$(partc get keep other)" 1
}

# bats test_tags=full
@test "pages damaged under a running server cause one exit and a rebuild" {
  one_server
  wait_for 30 sized keep 1
  dd if=/dev/zero of="$CLUSTER_DIR/p1/index/data.mdb" bs=4096 seek=2 count=200 conv=notrunc status=none
  partc put keep more 1 --timeout 2s || true
  wait_for 30 not_running p1
  [ -e "$CLUSTER_DIR/p1/index/suspect" ]
  server start p1
  assert_equal "$(partc get keep acct)" balance=1000
}

rebuilds_into() { # INDEX_DIR DISCARDED
  server stop r1 p1
  overwrite "$1/data.mdb" records recordr
  server start p1
  wait_for 30 sized keep 1
  assert_equal "$(partc get keep acct)" balance=1000
  assert_equal "$(zkctl trash list -o name)" "$2"
  zkctl trash purge --accept-loss
  [ ! -e "$2" ]
}

# bats test_tags=full
@test "an index is rebuilt when --index-dir ends in a slash" {
  one_server --partd-arg "--index-dir=$CLUSTER_DIR/p1/index/"
  rebuilds_into "$CLUSTER_DIR/p1/index" "$CLUSTER_DIR/p1/index.bad"
}

# bats test_tags=full
@test "an index on its own file system is rebuilt, and its free space is checked" {
  mkdir "$BATS_TEST_TMPDIR/fast"
  mount -t tmpfs -o size=40m tmpfs "$BATS_TEST_TMPDIR/fast" || skip "cannot mount a tmpfs here"
  MOUNTED=$BATS_TEST_TMPDIR/fast
  one_server --replpush-arg "--index-dir=$MOUNTED" --partd-arg "--index-dir=$MOUNTED"
  rebuilds_into "$MOUNTED" "$MOUNTED/bad"
  fallocate -l 35M "$MOUNTED/other"
  wait_for 30 status_has "free on the index disk"
  rm "$MOUNTED/other"
  wait_for 30 partc put keep more 1
}
