#!/usr/bin/env bats
# Large transactions with a dropped table, a client's lock, roles, a quota and a full disk. Table tN is on server pN.
# bats file_tags=full
load ../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  kill_jobs TERM
  own_cluster_down
  if mountpoint -q "$CLUSTER_DIR/p1"; then umount "$CLUSTER_DIR/p1"; fi
}

# start SERVERS [FLAGS]
start() {
  local n
  cluster_up --mdservers 1 --servers "$@"
  for n in $(seq "$1"); do
    zkctl table create "t$n" --replication quorum --replicas 1 --servers "p$n" --timeout 120s
    partc put "t$n" k old --timeout 60s
  done
}
upload() { /usr/bin/python3 -B "$BATS_TEST_DIRNAME/../lib/txn_upload.py" "$CLUSTER_DIR/run/p1.sock" "$@"; }
get() { partc get "$@" --timeout 60s; }
# has_count SERVER NAME VALUE
has_count() {
  "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" status | jq -e ".counts | from_entries | .$2 == $3"
}
# Starts a transaction that locks a key of t2 and then waits for p3, which is paused. Sets TXN.
stall_transaction() {
  wait_for 60 upload commit put:t1:route:v put:t2:route:v put:t3:route:v
  wait_for 60 has_count p1 txn_decisions 0
  wait_for 60 has_count p2 txn_locks 0
  server kill p3 --signal STOP
  upload commit "$@" put:t2:k:new put:t3:k:new >committed 3>&- &
  TXN=$!
  wait_for 60 has_count p2 txn_locks 1
}
# Leaves a decision in t1 whose write to t2 is not applied, because p2 is down.
commit_without_p2() {
  start 3
  stall_transaction put:t1:k:new
  server kill p2
  server kill p3 --signal CONT
  wait "$TXN"
  assert_equal "$(<committed)" true
}
deletes() { seq -f '{"delete": {"table": "t1", "key": "%.0f"}}' "$1"; }

@test "a drop keeps a decision until its locks are resolved" {
  commit_without_p2
  run -69 zkctl table drop t1 --accept-loss --timeout 7s
  assert_output --partial 'table t1 was not dropped'
  spawn dropped zkctl table drop t1 --accept-loss --json
  server start p2
  wait "$SPAWN_PID"
  grep '"transactions_finished":true' dropped
  assert_equal "$(get t2 k) $(get t3 k)" 'new new'
}

@test "a drop waits for a silent coordinator, unless it is forced" {
  commit_without_p2
  server kill p1 --signal STOP
  server start p2
  run -69 zkctl table drop t1 --accept-loss --timeout 7s
  assert_output --partial 'table t1 was not dropped'
  run -0 zkctl table drop t1 --accept-loss --force
  assert_output --partial "may lose its write to key 'k' of table t2"
  server kill p1
}

@test "a lock can be renewed while the transaction that checks it runs, and its loss still fails the check" {
  local first holder
  start 3
  for first in '' put:t1:k:new; do
    for holder in job other; do
      partc put t1 lock job --ttl 1h
      partc put t2 k old
      stall_transaction ${first:+"$first"} check:t1:lock:job
      partc put t1 lock "$holder" --ttl 1h --timeout 5s
      server kill p3 --signal CONT
      wait "$TXN"
      assert_regex "$holder $(<committed) $(get t2 k)" '^(job true new|other false old)$'
    done
  done
}

@test "another principal can neither finish an upload nor use up the server's budget" {
  local writer reader
  start 1 --roles
  writer=$(zkctl token create loader --writer t1 --roles-file "$CLUSTER_DIR/roles.conf")
  reader=$(zkctl token create viewer --reader t1 --roles-file "$CLUSTER_DIR/roles.conf")
  server reload
  TOKEN=$writer wait_for 60 upload piece 0 put:t1:a:new
  assert_equal "$(TOKEN=$reader upload piece 1 check:t1:k:old)" 0
  assert_equal "$(TOKEN=$reader upload begin 1024 check:t1:k:old)" 768
  assert_equal "$(TOKEN=$writer upload piece 1 put:t1:b:new)" true
  assert_equal "$(TOKEN=$writer upload commit put:t1:c:new put:t1:d:new)" true
}

@test "max_bytes applies to a whole transaction, not to each piece" {
  start 1
  zkctl table set t1 max_bytes 1
  wait_for 60 fails_with 'table t1 is full' partc put t1 probe v
  # Adds VALUE in the first piece, and frees the value "old" in the last.
  replace() {
    {
      echo '{"put": {"table": "t1", "key": "a", "value": "'"$1"'"}}'
      deletes 10001
      echo '{"check": {"table": "t1", "key": "k", "value": "old"}}'
      echo '{"delete": {"table": "t1", "key": "k"}}'
    } | partc txn
  }
  run -75 replace longer
  assert_output --partial 'table t1 is full'
  replace s
  assert_equal "$(get t1 a)" s
}

@test "a full disk takes deletes as long as their locks fit in its reserve" {
  start 1
  server stop r1 p1
  mv "$CLUSTER_DIR/p1" old
  mkdir "$CLUSTER_DIR/p1"
  mount -t tmpfs -o size=400m tmpfs "$CLUSTER_DIR/p1" || skip "cannot mount a tmpfs here"
  cp -a old/. "$CLUSTER_DIR/p1"
  rm -r old
  server start p1
  partc put t1 7 v --timeout 60s
  fallocate -l "$(($(df -m --output=avail "$CLUSTER_DIR/p1" | tail -n 1) - 18))M" "$CLUSTER_DIR/p1/other"
  wait_for 60 fails_with 'no space' partc put t1 probe v --timeout 1s
  deletes 10001 | partc txn
  run -3 get t1 7
  deletes 40000 >many
  wait_for 60 fails_with 'locks do not fit' partc txn many --timeout 5s
  partc delete t1 k --timeout 60s
}
