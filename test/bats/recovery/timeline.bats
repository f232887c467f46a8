#!/usr/bin/env bats
# Timelines: cursors, versions and lock tokens across recoveries, restores and recreated tables.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c LC_ALL=C
}
teardown() {
  kill_jobs KILL
  if [ -d primary ]; then CLUSTER_DIR=$PWD/primary cluster_down; fi
  own_cluster_down
}

rpc() { "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" "$@"; }
timeline() { echo $(($(zkctl cat "distribution/1_$1/config" | sed -n 's/^system.timeline: //p') + 0)); }
has_timeline() { (($(timeline "$1") > ${2:-0})); }
token() { partc lock "$1" lock --timeout 60s -- printenv CANTLE_LOCK_TOKEN; }
save_cursor() { partc watch "$1" --until-synced --json | tail -n 1 | jq -er .cursor >"$1.cursor"; }
fill() { records input 50 && partc load "$1" input --format tsv; }

# token_grows TABLE: its next lock token is above $last, and becomes $last.
token_grows() {
  local next
  next=$(token "$1")
  [[ $next > ${last:-} ]] || fail "token $next is not above $last"
  last=$next
}

# cursor_ends TABLE: the saved cursor is refused, and a new one works.
cursor_ends() {
  run -1 partc watch "$1" --from "@$1.cursor" --until-synced
  assert_output --regexp 'another timeline.*FEED_LOST'
  save_cursor "$1"
  partc put "$1" after v --timeout 60s
  run -0 partc watch "$1" --from "@$1.cursor" --until-synced
  assert_output --partial after
}

one_server() {
  cluster_up --servers 1 --mdservers 1
  for mode in quorum push; do zkctl table create "$mode" --replication "$mode" --replicas 1; done
}

# Leaves an old copy of p1's directory in place, with the servers stopped.
roll_back() {
  token_grows quorum
  server stop r1 p1
  cp -a --sparse=always c/p1 copy
  server start p1 r1
  for mode in quorum push; do fill "$mode"; save_cursor "$mode"; done
  token_grows quorum
  server stop r1 p1 m1
  rm -r c/p1
  mv copy c/p1
}

@test "a forced recovery names newer copies, ends watches and keeps tokens growing" {
  cluster_up --servers 3 --mdservers 1
  for mode in quorum push; do zkctl table create "$mode" --replication "$mode"; done
  zkctl table create intact --replication quorum --replicas 1 --servers p1
  for table in quorum push intact; do partc put "$table" first v; verified "$table"; done
  server stop r1 p1
  for mode in quorum push; do fill "$mode"; save_cursor "$mode"; done
  token_grows quorum
  partc archive archive quorum --once --job nightly
  spawn watch.log partc watch quorum --json --timeout 120s
  wait_for 30 grep -q synced watch.log
  server kill p2 r2 p3 r3
  server start p1 r1 --no-wait
  zkctl wait node:p2:gone node:p3:gone node:p1:active

  wait_for 30 fails_with 'archive job nightly may have newer data.*partc restore' zkctl recover
  assert_equal "$(timeline quorum)" 0
  zkctl recover --accept-loss
  token_grows quorum
  for mode in quorum push; do cursor_ends "$mode"; done
  wait_for 30 grep -q 'another timeline' watch.log
  assert_equal "$(timeline intact)" 0
  zkctl recover --accept-loss
  partc watch quorum --from @quorum.cursor --until-synced
}

@test "versions keep growing when a table is restored, undropped or created again" {
  one_server
  partc put quorum k first
  stale=$(partc get quorum k --json | jq -r .version)
  partc put quorum k second
  partc backup quorum backup
  token_grows quorum
  for again in 'partc restore backup' 'zkctl table create quorum --replication quorum --replicas 1'; do
    zkctl table drop quorum --accept-loss
    $again
    run partc cas quorum k second --expect-absent
    run -4 partc cas quorum k stale --expect-version "$stale"
    token_grows quorum
  done
  uuid=$(zkctl cat distribution/1_quorum/config | sed -n 's/^table_uuid: //p')
  zkctl table drop quorum --accept-loss
  zkctl table undrop "$uuid" --as other
  token_grows other
}

# bats test_tags=full
@test "an accepted rollback starts a timeline, whose tombstones are collected" {
  one_server
  roll_back
  server start m1 p1 r1 --no-wait
  wait_for 60 zkctl node accept p1 --accept-loss
  token_grows quorum
  for mode in quorum push; do cursor_ends "$mode"; done
  zkctl table set quorum tombstone_grace 1s
  collected() { rpc status | jq -e '.counts[] | select(.name == "tombstones_collected") | .value > 0'; }
  verified quorum
  wait_for 60 collected
}

# bats test_tags=full
@test "a rebuild from old copies starts a timeline, and one from current directories keeps it" {
  rebuild() {
    server down
    rm -rf c/coord c/zk?/data
    if [ "${COORD:-file}" = zk ]; then server start zk1 zk2 zk3; fi
    zkctl rebuild c/m1 c/p1 "$@"
    server start m1 p1 r1
    token_grows quorum
  }
  one_server
  roll_back
  rebuild --new-timeline
  wait_for 30 has_timeline quorum
  cursor_ends quorum
  rebuild
  partc watch quorum --from @quorum.cursor --until-synced
}

# bats test_tags=full
@test "a standby table stays closed after its only replica is lost" {
  CLUSTER_DIR=$PWD/primary
  one_server
  primary=$CANTLE_COORD CLUSTER_DIR=$PWD/c
  cluster_up --servers 1 --mdservers 1
  partc mirror run mirror quorum --from "$primary" --once
  rpc fence.list | jq -e '.tables | length == 1'
  before=$(timeline quorum)
  server add server
  server kill p1 r1
  zkctl wait node:p1:gone
  zkctl recover --accept-loss
  has_timeline quorum "$before"
  run -75 partc put quorum k v
  assert_output --partial 'the table is a standby'
  run -1 zkctl table set quorum system.closed no
  partc mirror open quorum --accept-loss
  partc put quorum k v
}

# bats test_tags=full
@test "partd verify accepts replicas that moved away and back" {
  cluster_up --servers 2 --mdservers 1
  for mode in quorum push; do
    zkctl table create "$mode" --replication "$mode" --replicas 1 --servers p1
    fill "$mode"
    zkctl node replace p1 p2 --table "$mode"
    partc put "$mode" away v
    zkctl node replace p2 p1 --table "$mode"
    partc put "$mode" back v
  done
  server down
  for id in p1 p2; do partd verify --data-dir "c/$id"; done
}
