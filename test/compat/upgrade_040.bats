#!/usr/bin/env bats
# A rolling upgrade from release 0.4.0. The tests are consecutive stages on one cluster; run.sh starts them.
load ../lib/cluster

old() { "$COMPAT_040_BIN/$1" "${@:2}"; }

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  export CLUSTER_DIR=$BATS_FILE_TMPDIR/c INPUT=$BATS_FILE_TMPDIR/input.tsv
  old cantle-local --dir "$CLUSTER_DIR" up --mdservers 1 --coord "${COORD:-file}"
  cluster_env
  records "$INPUT" 1000 200
  for kind in push quorum; do
    old zkctl table create "$kind" --replication "$kind"
    old zkctl table create "busy-$kind" --replication "$kind" --keyspace hash --buckets 4
    old partc load "$kind" "$INPUT" --format tsv --ttl 1d
    old partc backup "$kind" "$BATS_FILE_TMPDIR/$kind.backup"
    old partc watch "$kind" --until-synced --json | tail -n 1 | jq -r .cursor >"$BATS_FILE_TMPDIR/$kind.cursor"
  done
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

# works KEY: old and new tools write it with a TTL and read it back, and the loaded records are intact.
works() {
  for kind in push quorum; do
    old partc put "busy-$kind" "$1" old --ttl 1h --timeout 30s
    assert_equal "$(partc get "busy-$kind" "$1" --level majority)" old
    partc put "busy-$kind" "$1" new --ttl 1h
    assert_equal "$(old partc get "busy-$kind" "$1" --level majority)" new
    partc verify "$kind" --against "$INPUT" --format tsv --timeout 60s
  done
  # A new server batches these reads, and an old peer does not know the method.
  cut -f1 "$INPUT" | "$BATS_TEST_DIRNAME/../lib/pipelined_gets.py" "$CLUSTER_DIR/run/p1.sock" push | cmp - "$INPUT"
}

@test "old servers refuse a write whose meaning they would ignore" {
  works before
  run ! partc put busy-quorum before v --keep-ttl
  assert_output --partial upgrade
  assert_equal "$(partc get busy-quorum before)" new
}

@test "both kinds of table work after each process is upgraded" {
  for name in p1 r2 m1 p2 r1 p3 r3; do
    server stop "$name"
    server start "$name"
    works "$name"
  done
  wait_for 60 zkctl status -x
  wait_for 60 old zkctl status -x
}

@test "old backups restore and old watch cursors resume" {
  for kind in push quorum; do
    partc restore "$BATS_FILE_TMPDIR/$kind.backup" --as "restored-$kind"
    partc verify "restored-$kind" --against "$INPUT" --format tsv
    partc put "$kind" later v --level majority
    wait_for 20 sh -c "partc watch $kind --from @$BATS_FILE_TMPDIR/$kind.cursor --until-synced | grep -q later"
    partc delete "$kind" later
  done
}

@test "a server can be downgraded" {
  server stop r1 p1 m1
  old cantle-local start m1 p1 r1
  works downgraded
}
