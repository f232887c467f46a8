#!/usr/bin/env bats
# Backups of format 2 work on a cluster of release 0.7.0, and in a directory that its partc has written.
load ../lib/cluster
load ../lib/recovery

old() { "$COMPAT_070_BIN/$1" "${@:2}"; }

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true CLUSTER_DIR=$BATS_FILE_TMPDIR/c
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1
  cluster_env
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { cluster_diagnose; }

@test "format 1 continues until format 2 is selected, which skips unchanged tables and prunes the old chain" {
  local mode
  for mode in quorum push; do
    old zkctl table create $mode --replication $mode --replicas 1
    old partc put $mode k old
  done
  old partc backup --all sets
  partc backup --all sets --json | jq -es 'all(.kind == "incremental")'
  old partc backup --all sets --json | jq -es 'all(.kind == "incremental")'
  partc backup --all sets --backup-range-mib 1 --json | jq -es 'all(.kind == "full")'
  run -0 partc backup --all sets --progress
  assert_equal "$(grep -oE 'read [0-9]+ records' <<<"$output" | sort -u)" 'read 0 records'
  partc backup --verify sets
  run ! old partc restore sets
  assert_output --partial 'backup format 2 is not supported'
  old partc restore sets/quorum --backup 3 --check
  for mode in quorum push; do old partc put $mode k new; done
  partc backup --all sets --keep 0s
  assert_not_exists sets/quorum/000001.zst
  for mode in quorum push; do
    partc restore sets --table $mode --as $mode-copy
    assert_equal "$(partc get $mode-copy k)" new
  done
}
