#!/usr/bin/env bats
# A rolling upgrade from release 0.5.0 or later: run.sh runs this file for each, with OLD_VERSION, OLD_COMMIT and OLD_BIN.
# The tests are consecutive stages on one cluster.
load ../lib/cluster
load ../lib/recovery
load ../lib/resp

old() { "$OLD_BIN/$1" "${@:2}"; }
standby() { CANTLE_COORD=$STANDBY "$@"; }

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true CLUSTER_DIR=$BATS_FILE_TMPDIR/standby
  cd "$BATS_FILE_TMPDIR" || return
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1
  cluster_env
  export STANDBY=$CANTLE_COORD CLUSTER_DIR=$PWD/c
  old cantle-local --dir "$CLUSTER_DIR" up --mdservers 1 --coord "${COORD:-file}" --resp --partd-arg --runs-from-mib=0
  cluster_env
  records input 1000 200
  json_records json 200
  for kind in push quorum; do
    old zkctl table create "$kind" --replication "$kind" --keyspace hash --buckets 4
    old zkctl table create "busy-$kind" --replication "$kind"
    old partc load "$kind" input --format tsv --ttl 1d
    old partc verify "$kind" --timeout 60s # flushes the memtables into sorted runs
    old zkctl table create "json-$kind" --replication "$kind"
    old partc load "json-$kind" json --format tsv
    old partc backup "$kind" "$kind.backup"
    old partc watch "$kind" --until-synced --json | tail -n 1 | jq -er .cursor >"$kind.cursor"
  done
  old partc archive archive quorum --once
  old partc put quorum archived v
  old partc archive archive quorum --once --json | jq -er .instant >instant
  contents quorum >at-instant
  old partc delete quorum archived
  standby old partc mirror run mirror quorum --from "$CANTLE_COORD" --once
  printf '%s\n' 'SET s text EXAT 4000000000' 'HSET h f 1' 'RPUSH l a b' 'SADD set m' 'ZADD z 1.5 n' | cli
}
teardown_file() {
  CLUSTER_DIR=$BATS_FILE_TMPDIR/standby cluster_down
  cluster_down
}
setup() { cd "$BATS_FILE_TMPDIR" || return; }
teardown() { cluster_diagnose; }

# works KEY: old and new tools read each other's writes and transactions, and the stored records are intact.
works() {
  for kind in push quorum; do
    old partc put "busy-$kind" "$1" old --timeout 30s
    assert_equal "$(partc get "busy-$kind" "$1" --level majority)" old
    partc put "busy-$kind" "$1" new
    assert_equal "$(old partc get "busy-$kind" "$1" --level majority)" new
    partc verify "$kind" --against input --format tsv --timeout 60s
    # Upgraded servers would compress these values if the cluster format allowed it.
    head -n 100 json | old partc load "json-$kind" - --format tsv
    old partc verify "json-$kind" --against json --format tsv --timeout 60s
  done
  old partc txn <<END
{"put": {"table": "busy-quorum", "key": "$1", "value": "txn"}}
{"delete": {"table": "quorum", "key": "$1"}}
END
  assert_equal "$(partc get busy-quorum "$1")" txn
  assert_equal "$(printf '%s\n' 'GET s' 'EXPIRETIME s' 'HGETALL h' 'LRANGE l 0 -1' 'SMEMBERS set' 'ZSCORE z n' | cli | xargs)" \
    'text 4000000000 f 1 a b m 1.5'
}

@test "records in sorted runs, transactions and Redis values work after each process is upgraded" {
  "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" status | jq -e '.counts[] | select(.name == "index_run_bytes") | .value > 0'
  for name in p1 r2 m1 respgate p2 r1 p3 r3; do
    server stop "$name"
    server start "$name"
    works "$name"
  done
  wait_for 60 zkctl status -x
  wait_for 60 old zkctl status -x
}

@test "a server can be downgraded to $OLD_VERSION and upgraded again" {
  old partc dump json-push --direct "$CLUSTER_DIR/p1" --format tsv | cmp - json
  server stop r1 p1 m1
  old cantle-local start m1 p1 r1
  works downgraded
  server kill r1 p1 m1
  server start m1 p1 r1
  zkctl upgrade
  works upgraded
}

refuses_compressed_index() {
  head -n 100 json | partc load json-push - --format tsv --level all
  fails_with 'has format' old partc get json-push k0000000 --direct "$CLUSTER_DIR/p1"
}

@test "clients of $OLD_VERSION read compressed values through a server, unless the table option is set" {
  [[ $OLD_VERSION == 0.[56].0 ]] || skip "this release supports compression"
  wait_for 30 refuses_compressed_index
  works compressed
  partc dump json-push --direct "$CLUSTER_DIR/p1" --format tsv | cmp - json
  run -0 zkctl table set json-push compression none
  assert_output --partial old-clients
  zkctl table set json-push compression --default
  old partc dump json-push --format tsv | cmp - json
}

@test "backups of $OLD_VERSION restore and continue, and its watch cursors resume" {
  for kind in push quorum; do
    partc restore "$kind.backup" --as "old-$kind"
    partc verify "old-$kind" --against input --format tsv
    partc put "$kind" later v --level majority
    wait_for 20 sh -c "partc watch $kind --from @$kind.cursor --until-synced | grep -q later"
    verified "$kind"
    partc backup "$kind" "$kind.backup"
    partc restore "$kind.backup" --as "new-$kind"
    assert_equal "$(contents "new-$kind" | sort)" "$(contents "$kind" | sort)"
  done
}

@test "an archive of $OLD_VERSION continues, and restores old and new instants" {
  partc archive archive quorum --once
  partc restore archive --at "$(<instant)" --as earlier
  assert_equal "$(contents earlier | sort)" "$(sort at-instant)"
  partc restore archive --at now --as latest
  assert_equal "$(contents latest | sort)" "$(contents quorum | sort)"
}

@test "a mirror of $OLD_VERSION continues and switches over" {
  cantle-local --dir standby stop r1 p1 m1
  cantle-local --dir standby start m1 p1 r1
  standby partc mirror run mirror quorum --from "$CANTLE_COORD" --once
  assert_equal "$(standby contents quorum | sort)" "$(contents quorum | sort)"
  partc mirror switchover mirror
  standby partc put quorum promoted v
  run -75 partc put quorum demoted v
}

@test "a program built against libcantle $OLD_VERSION runs with either library" {
  git -C "$BATS_TEST_DIRNAME/../.." archive "$OLD_COMMIT" lib/api/cantle test/library/api_test.cc | tar -x
  g++ -std=c++20 -Ilib/api test/library/api_test.cc "$OLD_BIN/../lib/libcantle.so.0" -lgtest_main -lgtest -o api_test
  for bin in "$CANTLE_BIN" "$OLD_BIN"; do
    drop_tables
    zkctl table create orders --replication quorum
    zkctl table create pushed --replication push
    zkctl table create places --replication quorum --keyspace space:2
    zkctl table create ledger --replication quorum --keyspace hash --buckets 2
    LD_LIBRARY_PATH=$bin/../lib ENDPOINTS=$(zkctl cat nodes/active/p1 | sed -n 's/^tcp: //p') ./api_test --gtest_filter='Api.*'
  done
}
