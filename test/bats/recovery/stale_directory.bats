#!/usr/bin/env bats
# Data directories that were restored, rolled back or cloned: the procedures of cantle-operations(7).
# Table t is a push table and q a quorum table.
load ../../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  quorum_up
  zkctl table create t --keyspace range --replication push --replicas 3
  zkctl table set t write_level all
  for table in t q; do partc put "$table" gone 1; partc put "$table" old 1; done
}
teardown() { own_cluster_down; }

# copy N: copies the directory of the stopped or paused server pN.
copy() { cp -a --sparse=always "$CLUSTER_DIR/p$1" "$BATS_TEST_TMPDIR/p$1"; }
cold_copy() { server stop "r$1" "p$1" && copy "$1" && server start "p$1" "r$1" && wait_for 60 zkctl status -x; }
hot_copy() {
  server kill "r$1" "p$1" --signal STOP && copy "$1" && server kill "r$1" "p$1" --signal CONT &&
    wait_for 60 zkctl status -x # a slow copy outlasts the server's session
}
put_back() { rm -r "${CLUSTER_DIR:?}/p$1" && mv "$BATS_TEST_TMPDIR/p$1" "$CLUSTER_DIR/p$1"; }
change() { for table in "$@"; do partc put "$table" new 1 && partc delete "$table" gone || return; done; }
marker() { printf 'arrivals/event-%010d/generation' "$(sed -n 's/^number=//p' "$CLUSTER_DIR/p$1/id")"; }
generation() { sed -n '1s/^generation: //p'; }
copy_is_behind() { (($(zkctl cat "$(marker "$1")" | generation) > $(generation <"$BATS_TEST_TMPDIR/p$1/generation"))); }
conditions_are() { [ "$(zkctl status --json | jq -r '[.conditions[] | .server + ":" + .kind] | join(" ")')" = "$1" ]; }
holds() { [ "$(partc scan "$2" --direct "$CLUSTER_DIR/p$1" --index-only --keys-only -o name | xargs)" = "$3" ]; }
does_not_lead() {
  "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" status |
    jq -e '.tables[] | select(.name == "q").partitions[0].role != "leader"'
}
# all_hold KEYS: the cluster becomes healthy, and every replica of both tables has exactly these keys.
all_hold() {
  wait_for 60 zkctl status -x
  for table in t q; do
    for n in 1 2 3; do wait_for 30 holds "$n" "$table" "$1"; done
  done
}

@test "a directory restored from an old copy is rebuilt, across splits and new tables" {
  for table in t q; do zkctl table set "$table" tombstone_grace 1s; done
  cold_copy 2
  change t q
  for table in t q; do splitter split "$table" key:m --at m; done
  zkctl table create later --replication quorum --replicas 3
  partc put later k v
  server stop r2 p2
  put_back 2
  server start p2 r2
  grep stale-directory "$CLUSTER_DIR/run/p2.log"
  all_hold "new old"
  server kill p1 # p2 must vote again
  wait_for 30 partc put q after 1
  wait_for 30 partc get later k
  zkctl fsck --offline
}

# bats test_tags=full
@test "a copy of a running server serves nothing until it is rebuilt, even if its peers go down" {
  hot_copy 2
  change t q
  wait_for 30 copy_is_behind 2
  server kill r1 r2 r3 p2
  put_back 2
  server start p2 --no-wait
  wait_for 60 holds 2 q "new old"
  wait_for 60 conditions_are p2:rebuilding
  run -2 zkctl status
  assert_line --regexp 'p2, table t, partition .*: rebuilding: .*; fix: '
  server stop p3
  server start r1 # one peer is not enough: it might have been emptied too
  wait_for 30 holds 2 t "new old"
  sleep 1
  run "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/p2.sock" status
  assert_equal "$(jq -r '.tables[] | select(.name == "t").partitions[].state' <<<"$output")" catching_up
  server start p3 r2 r3 --no-wait
  all_hold "new old"
}

# bats test_tags=full
@test "records that only the stale copy has neither spread nor return with an index rebuild" {
  server stop r1 r2 r3 p1 p3
  partc put t ghost 1 --level one
  server stop p2
  rm "$CLUSTER_DIR/p2/generation"
  server start p1 p2 p3 r1 r2 r3 --no-wait
  all_hold "gone old"
  server stop r2 p2
  rm -r "$CLUSTER_DIR/p2/index"
  server start p2 r2
  all_hold "gone old"
}

# bats test_tags=full
@test "the only replica of a table is kept until the operator accepts it, and the other tables are still rebuilt" {
  zkctl table create t1 --replication push --replicas 1 --servers p2
  zkctl table create q1 --replication quorum --replicas 1 --servers p2
  for table in t1 q1; do partc put "$table" gone 1; done
  cold_copy 2
  change t q t1 q1
  server stop r2 p2
  put_back 2
  server start p2 r2 --no-wait
  wait_for 60 conditions_are p2:stale
  server kill p2 # a restart does not make it current
  server start p2 --no-wait
  run -2 zkctl status
  assert_output --partial "zkctl node accept p2 --accept-loss"
  run -5 zkctl node accept p2
  run -4 zkctl node accept p1,p2 --accept-loss
  run -3 zkctl node accept p9 --accept-loss
  holds 2 t "gone old"
  zkctl node accept p2 --accept-loss
  all_hold "new old"
  for table in t1 q1; do
    holds 2 "$table" gone
    partc put "$table" after 1
  done
}

# bats test_tags=full
@test "when every server is restored, accepting them all brings back the newest copied state" {
  cold_copy 1
  change t q
  all_hold "new old"
  server kill r1 r2 r3 p1 p2 p3
  copy 2
  copy 3
  server start p1 p2 p3 r1 r2 r3 --no-wait
  wait_for 60 zkctl status -x
  for table in t q; do partc put "$table" lost 1; done
  server stop r1 r2 r3 p1 p2 p3
  for n in 1 2 3; do put_back "$n"; done
  server start p1 p2 p3 r1 r2 r3 --no-wait
  wait_for 60 conditions_are "p1:stale p2:stale p3:stale"
  run -2 zkctl status -x
  assert_output --partial "zkctl node accept p1,p2,p3 --accept-loss"
  zkctl node accept p1,p2,p3 --accept-loss
  all_hold "new old"
  partc put q after 1
}

# bats test_tags=full
@test "two restored servers do not outvote the current one" {
  cold_copy 1
  cold_copy 2
  change t q
  all_hold "new old"
  # A p3 that still led would refill the others. Stop them one by one, so that no election is in progress either.
  server stop r1 r2 p1
  wait_for 30 partc get q new
  server kill p2
  wait_for 30 does_not_lead p3
  put_back 1
  put_back 2
  server start p1 p2 r1 r2 --no-wait
  wait_for 60 conditions_are "p1:rebuilding p2:rebuilding"
  run ! partc get q gone --timeout 2s
  zkctl quorum recover plan q '#1' --stay p3 >"$BATS_TEST_TMPDIR/plan"
  zkctl quorum recover apply --accept-loss "$BATS_TEST_TMPDIR/plan"
  all_hold "new old"
}

# bats test_tags=full
@test "status reports a faulted replica, and the fix that it prints works" {
  server stop p3
  wait_for 30 partc put q discarded 1
  for n in 1 2; do wait_for 30 holds "$n" q "discarded gone old"; done
  server stop p1 p2
  server start p3
  zkctl quorum recover plan q '#1' --stay p3 >"$BATS_TEST_TMPDIR/plan"
  zkctl quorum recover apply --accept-loss "$BATS_TEST_TMPDIR/plan"
  server start p1 p2
  wait_for 60 conditions_are "p1:faulted p2:faulted"
  run -2 zkctl status
  assert_output --partial "rm $CLUSTER_DIR/p1/generation"
  server stop p1 p2
  rm "$CLUSTER_DIR"/p[12]/generation
  server start p1 p2 --no-wait
  all_hold "gone old"
}

# bats test_tags=full
@test "a clone does not start beside the original" {
  hot_copy 2
  cp -a --sparse=always "$CLUSTER_DIR/m1" "$BATS_TEST_TMPDIR/m1"
  local before pair id
  for pair in partd:p2 mdserver:m1; do
    id=${pair#*:}
    before=$(zkctl cat "nodes/active/$id" && zkctl cat "nodes/info/$id")
    run -78 timeout 60 "${pair%:*}" run --id "$id" --data-dir "$BATS_TEST_TMPDIR/$id" --rack clone \
      --listen "127.0.0.1:$(free_port)" --socket "$BATS_TEST_TMPDIR/clone.sock"
    assert_output --partial "server $id is already running"
    assert_equal "$(zkctl cat "nodes/active/$id" && zkctl cat "nodes/info/$id")" "$before"
  done
  change t q
  all_hold "new old"
}

# bats test_tags=full
@test "a crash does not make a directory stale, but a running server that falls behind its marker exits" {
  change t q
  server kill p2
  sed -i '1s/^g/f/' "$CLUSTER_DIR/p2/generation" # nor does one flipped bit
  server start p2
  run ! grep stale-directory "$CLUSTER_DIR/run/p2.log"
  # This is what a machine sees after a rollback that includes its memory.
  server kill p2 --signal STOP # it updates the marker while it runs
  zkctl cat "$(marker 2)" | sed 's/^generation: .*/generation: 1000000/' | zkctl set --force "$(marker 2)" -
  server kill p2 --signal CONT
  wait_for 60 not_running p2
  server start p2
  grep stale-directory "$CLUSTER_DIR/run/p2.log"
  all_hold "new old"
}

# bats test_tags=full
@test "a restored metadata server fetches the current map" {
  server add mdserver
  zkctl md join t m2
  server stop m2
  cp -a --sparse=always "$CLUSTER_DIR/m2" "$BATS_TEST_TMPDIR/m2"
  server start m2
  splitter split t key:m --at m
  server stop m2
  rm -r "$CLUSTER_DIR/m2"
  mv "$BATS_TEST_TMPDIR/m2" "$CLUSTER_DIR/m2"
  server start m2
  splitter split t key:x --at x # needs both metadata servers
  server stop m1
  assert_equal "$(zkctl status --json | jq '.tables[] | select(.table == "t").partitions')" 3
}

# bats test_tags=full
@test "accepted copies from before and after a tombstone collection end with the newer records" {
  zkctl table drop q --accept-loss
  zkctl table set t tombstone_grace 1s
  cold_copy 1
  cold_copy 2
  change t
  wait_for 60 collected p3
  cold_copy 3
  server stop r1 r2 r3 p1 p2 p3
  for n in 1 2 3; do put_back "$n"; done
  server start p1 p2 p3 r1 r2 r3 --no-wait
  wait_for 60 conditions_are "p1:stale p2:stale p3:stale"
  zkctl node accept p1,p2,p3 --accept-loss
  wait_for 60 zkctl status -x
  for n in 1 2 3; do wait_for 30 holds "$n" t "new old"; done
}
collected() {
  "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" hash '{"table": "t"}' |
    jq -e '.partitions[0].tombstones == 0'
}
