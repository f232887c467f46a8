#!/usr/bin/env bats
# Placement across tables and around a full server, and what a move leaves behind.
load ../../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  own_cluster_down
  if [ -n "${MOUNTED:-}" ]; then umount "$MOUNTED"; fi
}

# counts FILTER TABLE...: how often each server occurs in a column of routegen table.
counts() {
  local table
  for table in "${@:2}"; do routegen table "$table" --json; done |
    jq -rs "map($1) | group_by(.) | map(\"\(.[0])=\(length)\") | join(\" \")"
}
counts_are() { [ "$(counts "${@:2}")" = "$1" ]; }
start_watch() { cantle-local up --routegen-arg=--settle=1s --routegen-arg=--interval=200ms "$@"; }
stores() { partc get "$2" "$3" --direct "$CLUSTER_DIR/$1"; } # SERVER TABLE KEY
lacks() { ! "$@"; }

@test "watch spreads the leaders and replicas of one-partition tables" {
  cluster_up --servers 3 --mdservers 1
  for table in a b c d; do zkctl table create "$table" --replication quorum --servers p1,p2,p3; done
  server add server
  run -2 routegen plan a
  start_watch
  wait_for 90 counts_are 'p1=3 p2=3 p3=3 p4=3' '.servers[]' a b c d
  wait_for 60 all_balanced
  [ "$(counts .preferred_leader a b c d | wc -w)" -ge 3 ]
}
all_balanced() { routegen status --json | jq -es 'all(.state == "balanced")'; }

# bats test_tags=full
@test "a drain, a restore and a higher replica count fill the servers that other tables use least" {
  cluster_up --servers 3 --mdservers 1
  for table in a b c d; do zkctl table create "$table" --replication push --replicas 1 --servers p1; done
  for table in e f; do zkctl table create "$table" --replication push --replicas 1 --servers p2; done
  zkctl node drain p1
  assert_equal "$(counts '.servers[]' a b c d e f)" 'p2=3 p3=3'
  zkctl node undrain p1
  zkctl table set e replicas 2
  partc backup a backup
  partc restore backup --as g
  assert_equal "$(counts '.servers[]' a b c d e f g)" 'p1=2 p2=3 p3=3'
}

# bats test_tags=full
@test "plans even out the bytes of servers that have equal replica counts" {
  cluster_up --servers 2 --mdservers 1
  records data 240 50000
  for table in big1 big2; do
    zkctl table create "$table" --replication push --replicas 1 --servers p1
    partc load "$table" data --format tsv
  done
  for table in small1 small2; do zkctl table create "$table" --replication push --replicas 1 --servers p2; done
  wait_for 30 lacks routegen plan big1
  routegen plan big1 >plan.json || [ $? = 2 ]
  partc put big2 grows "$(head -c 100000 /dev/zero | tr '\0' x)" # this does not make the plan stale
  routegen apply plan.json
  routegen apply --table small1
  assert_equal "$(counts '.servers[]' big1 big2), $(counts '.servers[]' small1 small2)" 'p1=1 p2=1, p1=1 p2=1'
  all_balanced
  verified big1 --against data --format tsv
}

# bats test_tags=full
@test "watch moves replicas off a full server, and new tables avoid it" {
  cluster_up --servers 3 --mdservers 1
  server stop r3 p3
  mv "$CLUSTER_DIR/p3" old
  mkdir "$CLUSTER_DIR/p3"
  mount -t tmpfs -o size=300m tmpfs "$CLUSTER_DIR/p3" || skip "cannot mount a tmpfs here"
  MOUNTED=$CLUSTER_DIR/p3
  cp -a old/. "$MOUNTED"
  server start p3 r3
  for kind in push quorum; do
    zkctl table create "$kind" --replication "$kind"
    partc put "$kind" k v
  done
  server add server
  fallocate -l "$(($(df -k --output=avail "$MOUNTED" | tail -1) - 2048))K" "$MOUNTED/other"
  start_watch --routegen-arg=--level=repair
  wait_for 90 counts_are 'p1=2 p2=2 p4=2' '.servers[]' push quorum
  for kind in push quorum; do assert_equal "$(partc get "$kind" k)" v; done
  zkctl table create later --replication push --keyspace hash --buckets 4
  counts_are 'p1=4 p2=4 p4=4' '.servers[]' later
}

# bats test_tags=full
@test "a replica that was moved and split while its server was down is not read, and is dropped" {
  cluster_up --servers 4 --mdservers 1
  zkctl table create q --replication quorum --servers p1,p2,p3
  partc put q gone 1
  wait_for 30 stores p3 q gone
  server stop p3
  zkctl node replace p3 p4
  splitter split q key:m --at m
  partc delete q gone
  wait_for 30 forgotten
  run ! stores p3 q gone
  assert_output --partial obsolete
  run -0 partc scan q --direct "$CLUSTER_DIR/p3" --level any --keys-only -o name
  assert_output gone
  server start p3
  zkctl node undrain p3
  zkctl wait table:q:settled --timeout 30s
  zkctl node remove p3 --timeout 30s
}
forgotten() { zkctl table show q --json | jq -e '(.ended // []) | length == 0'; }

# bats test_tags=full
@test "each replica publishes its log position, and withdraws it when it has moved" {
  cluster_up --servers 4 --mdservers 1
  for kind in push quorum; do
    zkctl table create "$kind" --replication "$kind" --servers p1,p2,p3
    partc put "$kind" k v
    wait_for 30 systems_are "$kind" 'p1 p2 p3'
  done
  wait_for 30 stores p2 quorum k
  server stop p2
  run -0 zkctl cat distribution/1_quorum/regions/1/systems/p2
  assert_line 'slot: 1'
  assert_line --regexp '^version: 0*[1-9]'
  server start p2
  zkctl node drain p3
  for kind in push quorum; do wait_for 30 systems_are "$kind" 'p1 p2 p4'; done
  wait_for 30 zkctl fsck
}
systems_are() { [ "$(zkctl ls "distribution/1_$1/regions/1/systems" -o name | xargs)" = "$2" ]; }

# bats test_tags=full
@test "status reports an orphan that cannot be dropped yet, and the fix that it prints works" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create q --replication quorum --replicas 1
  partc put q old 1
  server stop r1 p1
  cp -a --sparse=always "$CLUSTER_DIR/p1" copy
  server start p1 r1
  splitter split q key:m --at m
  wait_for 30 forgotten
  server stop r1 p1
  rm -r "$CLUSTER_DIR/p1"
  mv copy "$CLUSTER_DIR/p1"
  server start p1 r1 --no-wait
  wait_for 60 reports stale
  zkctl node accept p1 --accept-loss
  wait_for 60 reports orphan
  run -2 zkctl status
  assert_line --regexp 'orphan: .*; fix: .*zkctl recover.*zkctl table drop q --accept-loss'
  run -2 zkctl recover --accept-loss # no replica is intact
  zkctl table drop q --accept-loss
  wait_for 60 zkctl status -x
}

# bats test_tags=full
@test "status reports a replica that is newer than the map, and the fix that it prints works" {
  [ "${COORD:-file}" = file ] || skip "copies the embedded coordination store"
  cluster_up --servers 2 --mdservers 1
  zkctl table create q --replication quorum --replicas 1 --servers p1
  partc put q old 1
  server down
  cp -a --sparse=always "$CLUSTER_DIR" copy
  server up
  splitter split q key:m --at m --high p2
  server down
  for dir in coord m1 p1; do rm -r "${CLUSTER_DIR:?}/$dir"; mv "copy/$dir" "$CLUSTER_DIR/$dir"; done
  server start m1 p1 r1 --no-wait
  for n in {1..15}; do wait_for 30 zkctl table set q move_copies "$n"; done # p2 ignores a map older than its own
  server start p2 r2
  wait_for 60 reports orphan
  run -2 zkctl status
  assert_line --regexp "orphan: .*; fix: stop p2, run rm $CLUSTER_DIR/p2/generation and start it"
  server stop p2
  rm "$CLUSTER_DIR/p2/generation"
  server start p2
  wait_for 60 zkctl status -x
  assert_equal "$(partc get q old)" 1
}
reports() { zkctl status --json | jq -e --arg kind "$1" 'any(.conditions[]; .kind == $kind)'; }
