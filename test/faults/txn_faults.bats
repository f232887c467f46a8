#!/usr/bin/env bats
# Transactions with a lost majority, a dropped or restored table, a full or slow disk and a wrong clock. Table q is on
# p1 to p3, and table solo is on p4.
# bats file_tags=full
load ../lib/cluster
load ../lib/clock
load ../lib/slow_disks

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  cluster_up --servers 4 --mdservers 1
  zkctl table create q --replication quorum --servers p1,p2,p3 --timeout 120s
  zkctl table create solo --replication quorum --replicas 1 --servers p4 --timeout 120s
  txn incr q n incr solo n
  get solo n # waits until the lock is gone
}
teardown() {
  kill_jobs TERM
  own_cluster_down
  if mountpoint -q "$CLUSTER_DIR/p4"; then umount "$CLUSTER_DIR/p4"; fi
}

# ops [NAME TABLE KEY]...
ops() { printf '{"%s": {"table": "%s", "key": "%s"}}\n' "$@"; }
txn() { ops "$@" | partc txn --timeout 60s --json; }
# txn_fails_with PATTERN [NAME TABLE KEY]...
txn_fails_with() { ops "${@:2}" | partc txn --timeout 2s 2>&1 | grep -E "$1"; }
get() { partc get "$@" --timeout 60s; }
uuid() { zkctl table show "$1" --json | jq -r .uuid; }
peer() { /usr/bin/python3 -B "$BATS_TEST_DIRNAME/../lib/txn_peer.py" "$1" "$CLUSTER_DIR/run/p4.sock" "${@:2}"; }
trashed_on() { zkctl trash list "$1" --server "$2" --json | jq -e .dropped; }
clock_is_wrong() { zkctl cat nodes/active/p4 | grep '^clock: wrong'; }
# Leaves q without a majority, and key k of solo locked by an undecided transaction of q.
lock_undecided() {
  server kill p2 p3
  wait_for 60 txn_fails_with 'region 1 of table q has no majority \(down: p., p.\).*NO_QUORUM' get solo n get q n
  wait_for 60 peer lock solo "$(uuid solo)" k q "$(uuid q)"
}

@test "a drop lets the transactions of the table finish in the other tables" {
  ops incr q n incr solo n >transfer
  echo >acknowledged
  spawn log bash -c 'while partc txn transfer --timeout 60s || { echo $? >ended; false; }; do echo >>acknowledged; done'
  transferred() { (($(wc -l <acknowledged) > 5)); }
  wait_for 60 transferred
  zkctl table drop q --accept-loss 2>warnings
  wait_for 90 test -s ended
  # A starved server may not confirm in time, and a lost answer leaves the last transfer unknown.
  [ -s warnings ] || [ "$(<ended)" = 7 ] || assert_equal "$(get solo n)" "$(wc -l <acknowledged)"
  drops_silently() {
    zkctl table create "t$((++TRY))" --replication quorum && txn incr "t$TRY" n incr solo m &&
      zkctl table drop "t$TRY" --accept-loss 2>warnings && [ ! -s warnings ]
  }
  wait_for 60 drops_silently
}

@test "without a majority, errors name the servers that are down, and a drop needs --force to abort undecided transactions" {
  lock_undecided
  wait_for 60 txn_fails_with 'region 1 of table q is on p1, p2, p3, of which p2, p3 are down' incr q n incr solo n
  run -69 partc get solo k --timeout 1s
  run -69 zkctl table drop q --accept-loss --timeout 2s
  assert_output --partial 'add --force'
  run -0 zkctl table drop q --accept-loss --force
  assert_output --partial 'warning: cannot confirm that the transactions of table q have finished'
  assert_output --regexp "transaction 0102.* may have committed, and may lose its write to key 'k' of table solo"
  run -3 get solo k
  grep 'txn-discarded transaction=0102' "$CLUSTER_DIR/run/p4.log"
  txn incr solo k
}

@test "undrop names the writes of unfinished transactions, and needs --accept-loss" {
  lock_undecided
  zkctl table drop solo --accept-loss --json | jq -e '.transactions_finished == false'
  run -5 zkctl table undrop solo
  assert_output --partial "may have committed in table q, but its put of 'pending' to key 'k' is not restored"
  run -3 zkctl table show solo
  server start p2 p3
  zkctl table undrop solo --accept-loss --json | jq -e '.records == 1 and .unresolved == 1'
}

# bats test_tags=slow
@test "a restored table takes transactions, and old locks do not wait for it" {
  partc backup q dir
  lock_undecided
  server stop p4
  zkctl table drop q --accept-loss
  server start p2 p3
  wait_for 60 partc restore dir
  server start p4
  run -3 get solo k
  txn incr q n incr solo n
  txn incr solo n incr q n
  assert_equal "$(txn get q n get solo n | jq -c '.records | map(.value)')" '["3","3"]'
}

@test "a full disk refuses new writes, but takes deletes and finishes committed transactions" {
  server stop r4 p4
  mv "$CLUSTER_DIR/p4" old
  mkdir "$CLUSTER_DIR/p4"
  mount -t tmpfs -o size=200m tmpfs "$CLUSTER_DIR/p4" || skip "cannot mount a tmpfs here"
  cp -a old/. "$CLUSTER_DIR/p4"
  rm -r old
  server start p4
  lock_undecided
  fallocate -l "$(($(df -k --output=avail "$CLUSTER_DIR/p4" | tail -n 1) - 2048))K" "$CLUSTER_DIR/p4/other"
  wait_for 60 txn_fails_with 'no space' incr solo probe
  wait_for 60 peer commit
  assert_equal "$(get solo k)" pending
  server start p2 p3
  wait_for 60 txn_fails_with 'table solo: .*no space.*READ_ONLY' incr q n incr solo n
  wait_for 60 txn_fails_with 'no space.*READ_ONLY' incr solo n incr q n
  assert_equal "$(txn get q n get solo n | jq -c '.records | map(.value)')" '["1","1"]'
  txn delete q n delete solo n
  txn delete solo k incr q k
  assert_equal "$(txn get q n get solo n get solo k get q k | jq -c '.records | map(.value)')" '[null,null,null,"1"]'
  rm "$CLUSTER_DIR/p4/other"
  txn incr q n incr solo n
}

@test "a server with a wrong clock commits transactions, and expires nothing early" {
  local offset table count=1
  need_faketime
  partc put solo stays v --ttl 1h --timeout 60s
  for offset in +10d -10d; do
    server stop p4
    server start p4 --wrap "env LD_PRELOAD=$FAKETIME_LIB FAKETIME=$offset FAKETIME_DONT_FAKE_MONOTONIC=1"
    wait_for 60 clock_is_wrong
    txn incr q n incr solo n
    txn incr solo n incr q n
    count=$((count + 2))
    assert_equal "$(txn get solo n get q n get solo stays | jq -r '.records | map(.value) | join(" ")')" "$count $count v"
    printf '{"put": {"table": "%s", "key": "ttl", "value": "v", "ttl": "1h"}}\n' q solo | partc txn --timeout 60s
    for table in q solo; do
      get $table ttl --json | jq -e --argjson now "$(now_ms)" '.expires_ms - $now | . > 3000000 and . < 3700000'
    done
  done
}

@test "undrop restores a committed write whose lock and decision are both in the trash" {
  locked() { partc status --server p2 | jq -e '.counts | if type == "array" then from_entries else . end | .txn_locks == 1'; }
  # p4 delays the commit until p2 has been killed with the lock.
  commit_without_p2() {
    running p2 || server start p2
    get t z && server kill --signal STOP p4 || return
    spawn log partc txn transfer --timeout 10s
    if wait_for 10 locked; then server kill p2; fi
    server kill --signal CONT p4
    wait "$SPAWN_PID" && not_running p2
  }
  zkctl table create t --replication quorum --replicas 1 --servers p1
  partc put t z 0
  splitter split t 1 --at m --high p2 --timeout 120s
  ops incr t a incr t z incr solo n >transfer
  wait_for 120 commit_without_p2
  server stop p1
  server start p2
  wait_for 60 locked
  zkctl table drop t --accept-loss
  wait_for 60 trashed_on t p2
  server start p1
  wait_for 60 trashed_on t p1
  run -0 zkctl table undrop t
  assert_output --partial "has committed, and may have lost its write to key 'n' of table solo"
  assert_equal "$(get t z)" "$(get t a)"
}

@test "undrop restores a write that was acknowledged just before all replicas crashed, or warns" {
  partc put q last v
  server kill p1 p2 p3
  zkctl table drop q --accept-loss
  server start p1 p2 p3
  for name in p1 p2 p3; do wait_for 60 trashed_on q "$name"; done
  run -0 zkctl table undrop q --accept-loss
  get q last || assert_output --partial 'may be missing'
}

@test "a transaction commits although one sync outlasts its first attempt" {
  server stop p4
  with_slow_disks server start p4
  get solo n
  sync_delay 2200 p4
  txn incr q n incr solo n
  sync_delay 0 p4
  assert_equal "$(get q n) $(get solo n)" "2 2"
}
