#!/usr/bin/env bats
# A rolling upgrade from the previous release. The tests are consecutive stages on one cluster; run.sh starts them.
load ../lib/cluster

old() { "$COMPAT_BIN/$1" "${@:2}"; }

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  export CLUSTER_DIR=$BATS_FILE_TMPDIR/c INPUT=$BATS_FILE_TMPDIR/input.tsv
  old cantle-local --dir "$CLUSTER_DIR" up --servers 4 --coord "${COORD:-file}"
  cluster_env
  records "$INPUT" 3000 200
  for kind in push quorum; do
    for table in "$kind" "busy-$kind"; do old zkctl table create "$table" --replication "$kind" --servers p1,p2,p3; done
    old partc load "$kind" "$INPUT" --format tsv
    old splitter split "$kind" 1
  done
}
teardown_file() { cluster_down; }
setup() { WRITERS=(); }
teardown() {
  for pid in "${WRITERS[@]}"; do { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true; done
  cluster_diagnose
}

# intact [old]: the old servers cannot compare their records, so the new partc must not ask for that.
intact() {
  local quick=--quick
  [ $# = 0 ] || quick=
  for kind in push quorum; do "$@" partc verify "$kind" ${quick:+"$quick"} --against "$INPUT" --format tsv --timeout 60s; done
}
refused_by() {
  run -4 zkctl table create h --keyspace hash
  assert_output --partial "not supported by $1;"
}
acked() { grep -c '"outcome":"ok"' "$BATS_TEST_TMPDIR/$1.history" || true; }
acked_over() { [ "$(acked "$1")" -gt "$2" ]; }
load_continues() {
  for kind in push quorum; do wait_for 60 acked_over "$kind" "$(($(acked "$kind") + 20))"; done
}
upgrade() { # stop|kill NAME
  server "$1" "$2"
  server start "$2"
  load_continues
}

@test "new tools work with old servers and name them when a feature is too new" {
  intact
  zkctl fsck
  refused_by "m1, m2, m3, p1, p2, p3, p4"
  run -4 zkctl table set push split_bytes 1000000
  run -4 zkctl upgrade
  run -4 zkctl table set push ttl 1h
  run -1 partc put push expiring v --ttl 1h
  assert_output --partial "does not support TTLs"
  run ! partc watch push --until-synced
  assert_output --partial upgrade
  run ! partc --endpoints "unix:$CLUSTER_DIR/run/p1.sock" count push --timeout 2s
  assert_output --partial upgrade
}

@test "processes are upgraded one at a time under load, and nothing acknowledged is lost" {
  for kind in push quorum; do
    spawn "$BATS_TEST_TMPDIR/$kind.log" "$COMPAT_BIN/partc" bench mixed "busy-$kind" --connections 4 --rate 200 \
      --records 1000 --duration 3600s --keep-going --history "$BATS_TEST_TMPDIR/$kind.history"
    WRITERS+=("$SPAWN_PID")
  done
  load_continues
  upgrade stop m1
  upgrade kill p1
  upgrade stop r2
  upgrade stop p4
  # A restarted partd learns the version of its replpush from the first request.
  wait_for 30 refused_by "m2, m3, p1 (its replpush), p2, p3, p4 (its replpush)"
  # Old and new servers must compute the same METADATA and exchange replicas.
  for kind in push quorum; do splitter split "busy-$kind" 1 --timeout 60s; done
  zkctl node replace p3 p4 --timeout 120s
  # An upgraded replpush bootstraps an old partd, and later verifies its own replica against it.
  zkctl node replace p2 p3 --table push --timeout 120s
  wait_for 60 grep -q dropped "$CLUSTER_DIR/run/p2.log"
  zkctl node replace p3 p2 --table push --timeout 120s
  for name in m2 r1 p2 p3 r4 m3; do upgrade stop "$name"; done
  refused_by "p3 (its replpush)"
  upgrade kill r3
  kill -INT "${WRITERS[@]}"
  wait "${WRITERS[@]}" || true
  WRITERS=()
  for kind in push quorum; do
    verified "busy-$kind"
    "$BATS_TEST_DIRNAME/../lib/acked.py" <(partc scan "busy-$kind" --json) "$BATS_TEST_TMPDIR/$kind.history"
  done
  "$CANTLE_BIN/../test/lincheck" "$BATS_TEST_TMPDIR/quorum.history"
  intact
}

@test "old tools work with new servers" {
  for kind in push quorum; do
    old zkctl table create "later-$kind" --replication "$kind" --servers p1,p2,p4
    old partc put "later-$kind" key value
    assert_equal "$(partc get "later-$kind" key)" value
    old splitter merge "$kind" key:k0000000 key:k0002999 --timeout 60s
    old splitter split "$kind" key:k0000000 --timeout 60s
  done
  old zkctl node replace p4 p3 --timeout 120s
  intact old
  old replpush list --socket "$CLUSTER_DIR/run/r1.sock"
  wait_for 60 old zkctl status
  wait_for 60 old zkctl fsck
}

@test "a server can be downgraded until a new feature is used" {
  server stop r1 p1 m1
  old cantle-local start m1 p1 r1
  intact
  refused_by "m1, p1"
  server stop r1 p1 m1
  server start m1 p1 r1
}

@test "old tools refuse a hash table and keep working with the other tables" {
  zkctl table create h --keyspace hash --buckets 4
  partc put h key new
  run ! old partc put h key old --timeout 2s
  assert_output --partial "format 2"
  assert_equal "$(partc dump h --format tsv)" $'key\tnew'
  intact old
}

@test "old servers cannot take part once a new feature is used" {
  for id in m1 p1; do wait_for 20 grep -qx "cantle-id 2" "$CLUSTER_DIR/$id/id"; done
  server stop r1 p1 m1
  for pair in mdserver:m1 partd:p1 replpush:p1; do
    run -78 timeout 30 "$COMPAT_BIN/${pair%:*}" run --id "${pair#*:}" --data-dir "$CLUSTER_DIR/${pair#*:}" \
      --listen 127.0.0.1:0 --socket "$CLUSTER_DIR/run/x.sock"
  done
  server start m1 p1 r1
  intact
  mkdir "$BATS_TEST_TMPDIR/p9"
  spawn "$BATS_TEST_TMPDIR/p9.log" "$COMPAT_BIN/partd" run --id p9 --data-dir "$BATS_TEST_TMPDIR/p9" \
    --listen 127.0.0.1:0 --socket "$CLUSTER_DIR/run/x.sock"
  WRITERS=("$SPAWN_PID")
  wait_for 30 grep -q "server-outdated server=p9" "$CLUSTER_DIR/run/m2.log"
  wait_for 30 bash -c 'zkctl cat nodes/info/p9 | grep -q drain'
  run -2 zkctl fsck
  assert_output --partial "does not support cluster format 2"
  run -4 zkctl table create h2 --keyspace hash
  assert_output --partial "not supported by p9;"
}

@test "zkctl upgrade adds checksums to the indexes that the old release wrote" {
  zkctl node dead p9 --mark-only --force
  zkctl upgrade --timeout 120s
  intact
  intact old
  partc get push k0000001 --direct "$CLUSTER_DIR/p1"
  run ! old partc get push k0000001 --direct "$CLUSTER_DIR/p1"
  server kill r1 p1
  [ ! -e "$CLUSTER_DIR/p1/index.bad" ]
  partd verify --data-dir "$CLUSTER_DIR/p1"
  index=$CLUSTER_DIR/p1/index/data.mdb
  grep -aob k0000001 "$index" | while IFS=: read -r at _; do
    printf j | dd of="$index" bs=1 seek="$at" conv=notrunc status=none
  done
  run -1 partc get push k0000001 --direct "$CLUSTER_DIR/p1"
  assert_output --partial "wrong checksum"
}
