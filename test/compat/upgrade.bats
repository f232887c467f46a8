#!/usr/bin/env bats
# A rolling upgrade from the last release, and its rollback. The tests are consecutive stages on one cluster.
load ../lib/cluster
load ../lib/recovery
load ../lib/resp

old() { "$OLD_BIN/$1" "${@:2}"; }
new() { "$CANTLE_BIN/$1" "${@:2}"; }
standby() { CANTLE_COORD=$STANDBY "$@"; }

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true CLUSTER_DIR=$BATS_FILE_TMPDIR/standby
  cd "$BATS_FILE_TMPDIR" || return
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1
  cluster_env
  export STANDBY=$CANTLE_COORD CLUSTER_DIR=$PWD/c
  old cantle-local --dir "$CLUSTER_DIR" up --servers 4 --coord "${COORD:-file}" --partd-arg --runs-from-mib=0 \
    --respgate-arg --timeout=60s
  cluster_env
  json_records input 1000
  for kind in push quorum; do
    old zkctl table create "$kind" --replication "$kind" --servers p1,p2,p3
    old partc load "$kind" input --format tsv --ttl 1d
    old splitter split "$kind" 1
  done
  old zkctl table create copied --replication quorum
  standby old partc mirror run mirror copied --from "$CANTLE_COORD" --once
  cli rpush list {1..3000}
}
teardown_file() {
  CLUSTER_DIR=$BATS_FILE_TMPDIR/standby cluster_down
  cluster_down
}
setup() { cd "$BATS_FILE_TMPDIR" || return; }
teardown() {
  stop_background
  cluster_diagnose
}

# start_load NAME: clients of both releases write the new tables NAME-push and NAME-quorum.
start_load() {
  local kind bin n=0
  LOAD=$1
  for kind in push quorum; do
    old zkctl table create "$LOAD-$kind" --replication "$kind" --servers p1,p2,p3
    for bin in "$OLD_BIN" "$CANTLE_BIN"; do
      n=$((n + 1))
      background "$LOAD.$n.log" "$bin/partc" bench mixed "$LOAD-$kind" --connections 2 --rate 100 --records 1000 \
        --seed "$n" --duration 3600s --keep-going --history "$LOAD-$kind.$n.history"
      wait_for 60 test -s "$LOAD-$kind.$n.history"
    done
  done
}
acked() { grep -c '"outcome":"ok"' "$1" || true; }
acked_over() { (($(acked "$1") > $2)); }
load_continues() {
  local history
  for history in "$LOAD"-*.history; do wait_for 60 acked_over "$history" $(($(acked "$history") + 20)); done
}
# finish_load RELEASE: that release's partc finds every acknowledged write.
finish_load() {
  local kind
  kill -INT "${STARTED[@]}"
  wait "${STARTED[@]}" || true
  for kind in push quorum; do
    "$1" partc verify "$LOAD-$kind" --timeout 60s
    "$TEST_LIB/acked.py" <("$1" partc scan "$LOAD-$kind" --json) "$LOAD-$kind".*.history
  done
  "$CANTLE_BIN/../test/lincheck" "$LOAD"-quorum.*.history
}

# replace RELEASE stop|kill NAME...: restarts each process in turn with that release's program.
replace() {
  local name
  for name in "${@:3}"; do
    server "$2" "$name"
    "$1" cantle-local --dir "$CLUSTER_DIR" start "$name"
    load_continues
    both_write "$name"
  done
}

# both_write KEY: each release reads the other's transactions, and the Redis gateway takes writes.
both_write() {
  local pair value=$SRANDOM
  for pair in old/new new/old; do
    printf '{"put": {"table": "%s", "key": "'"$1"'", "value": "'"$pair$value"'"}}\n' copied resp |
      "${pair%/*}" partc txn --timeout 60s
    assert_equal "$("${pair#*/}" partc get copied "$1" --timeout 60s)" "$pair$value"
    assert_equal "$(cli get "$1")" "$pair$value"
  done
  assert_equal "$(cli rpush list "$value") $(cli rpop list)" "3001 $value"
}

# works RELEASE: its tools find the loaded records, and continue the backups, archive and mirror of the other release.
works() {
  local kind dir copy
  for kind in push quorum; do "$1" partc verify "$kind" --against input --format tsv --timeout 60s; done
  cli lrange list 0 -1 | cmp - <(seq 3000)
  "$1" partc put copied "k$SRANDOM" v
  "$1" partc backup copied backup
  "$1" partc archive archive copied --once
  for dir in backup archive; do
    copy=copy$SRANDOM
    "$1" partc restore "$dir" --as "$copy"
    assert_equal "$(contents "$copy")" "$(contents copied)"
  done
  standby "$1" partc mirror run mirror --once
  assert_equal "$(standby contents copied)" "$(contents copied)"
  wait_for 60 "$1" zkctl status -x
  wait_for 60 "$1" zkctl fsck
}

@test "new tools work with old servers" {
  works old
  works new
}

@test "processes are upgraded one at a time under load, and nothing acknowledged is lost" {
  cantle-local --dir standby stop r1 p1 m1
  cantle-local --dir standby start m1 p1 r1
  start_load upgrade
  replace new stop m1 r2 p4
  replace new kill p1
  # Old and new servers must compute the same partition maps and exchange replicas.
  for kind in push quorum; do
    splitter split "upgrade-$kind" 1 --timeout 60s
    zkctl node replace p3 p4 --table "upgrade-$kind" --timeout 120s
  done
  replace new stop respgate m2 r1 p2 r4 m3
  for kind in push quorum; do old zkctl node replace p4 p3 --table "upgrade-$kind" --timeout 120s; done
  replace new kill p3 r3
  finish_load new
  works new
}

@test "old tools work with new servers" {
  for kind in push quorum; do
    old splitter merge "$kind" key:k0000000 key:k0000999 --timeout 60s
    old splitter split "$kind" key:k0000000 --timeout 60s
  done
  old replpush list --socket "$CLUSTER_DIR/run/r1.sock"
  works old
}

@test "the cluster rolls back under load, with the tables that new tools created" {
  zkctl table create new-range
  zkctl table create new-redis --redis
  for table in new-range new-redis; do partc load "$table" input --format tsv; done
  start_load rollback
  replace old kill p1 m1
  replace old stop r1 r2 p2 m2 respgate r3 p3 m3 r4 p4
  finish_load old
  cantle-local --dir standby stop r1 p1 m1
  old cantle-local --dir standby start m1 p1 r1
  for table in new-range new-redis; do old partc verify "$table" --against input --format tsv --deep --timeout 60s; done
  works old
}

@test "a second upgrade ends with zkctl upgrade and a switchover" {
  server down
  server start m{1..3} p{1..4} r{1..4} respgate
  start_load final
  zkctl upgrade --timeout 120s
  load_continues
  finish_load new
  works new
  partc mirror switchover mirror
  standby partc put copied promoted v
  run -75 partc put copied demoted v
}

lists_four_tables() { "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/$1.sock" tables | jq -e '.tables | length == 4'; }

@test "a C++ program written for libcantle $LAST_VERSION links and runs with either library" {
  git -C "$BATS_TEST_DIRNAME/../.." archive "$LAST_RELEASE" lib/api/cantle test/library/api_test.cc | tar -x
  g++ -std=c++23 -Ilib/api -c test/library/api_test.cc -o api_test.o
  server stop respgate
  for library in {"$CANTLE_BIN","$OLD_BIN"}/../lib/libcantle.so.1; do
    g++ api_test.o "$library" -lgtest_main -lgtest -o api_test
    drop_tables
    zkctl table create orders --replication quorum
    zkctl table create pushed --replication push
    zkctl table create places --replication quorum --keyspace space:2
    zkctl table create ledger --replication quorum --keyspace hash --buckets 2
    # The program lists the tables at once, and a server without a replica learns of a table later.
    for name in p{1..4}; do wait_for 30 lists_four_tables "$name"; done
    LD_LIBRARY_PATH=${library%/*} ENDPOINTS=$(zkctl cat nodes/active/p1 | sed -n 's/^tcp: //p') ./api_test \
      --gtest_filter='Api.*'
  done
}
