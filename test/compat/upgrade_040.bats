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

@test "a new partc backs up and restores on servers that have no marks" {
  for kind in push quorum; do
    run -0 partc backup "$kind" "$BATS_TEST_TMPDIR/$kind"
    # A push table needs no mark, only a time.
    if [ "$kind" = push ]; then refute_output --partial warning; else assert_output --partial 'upgrade all servers'; fi
    partc restore "$BATS_TEST_TMPDIR/$kind" --as "early-$kind"
    partc verify "early-$kind" --against "$INPUT" --format tsv
    zkctl table drop "early-$kind" --accept-loss
  done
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

@test "old data moves into sorted runs under load, with kills, after the format is raised" {
  run_bytes() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/p1.sock" status | jq '.counts[] | select(.name == "index_run_bytes") | .value'; }
  has_runs() { [ "$(run_bytes)" -gt 0 ]; }
  restart_p1() { server start p1 -- --runs-from-mib=0; }
  server stop r1 p1 m1
  server start m1
  restart_p1
  server start r1
  for kind in push quorum; do partc load "$kind" "$INPUT" --format tsv --ttl 1d; done
  verified quorum
  assert_equal "$(run_bytes)" 0
  spawn "$BATS_TEST_TMPDIR/load.log" partc bench put busy-quorum --connections 4 --records 3000 --rate 2000 \
    --duration 600s --keep-going --history "$BATS_TEST_TMPDIR/history"
  WRITER=$SPAWN_PID
  zkctl upgrade
  for round in 1 2 3 4 5; do
    for kind in push quorum; do partc load "$kind" "$INPUT" --format tsv --ttl 1d --timeout 60s; done
    wait_for 30 has_runs
    server kill p1
    restart_p1
  done
  kill -INT "$WRITER"
  wait "$WRITER" || true
  works "migrated$round"
  verified busy-quorum
  partc scan busy-quorum k l --json >"$BATS_TEST_TMPDIR/dump"
  "$BATS_TEST_DIRNAME/../lib/acked.py" "$BATS_TEST_TMPDIR/dump" "$BATS_TEST_TMPDIR/history"
  # An old program must not read the tree alone.
  run ! old partc get quorum k0000001 --direct "$CLUSTER_DIR/p1"
  assert_output --partial format
}
