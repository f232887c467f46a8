#!/usr/bin/env bats
# Transactions on a range table and a hash table while servers are killed and paused, and partitions are split, merged
# and moved. lib/transfers.py checks balances, and library/txn_workloads.cc read-then-write transactions.
# CHAOS_SECONDS sets the length of the slow tests.
load ../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  if [ -n "${CLIENTS:-}" ]; then kill "$CLIENTS" 2>/dev/null || true; fi
  cat clients.log 2>/dev/null || true
  own_cluster_down
}

tables_up() {
  cluster_up --servers 4 --mdservers 1
  local flags=(--replication quorum --servers 'p1,p2,p3' --timeout 120s)
  zkctl table create left --keyspace range "${flags[@]}" >/dev/null
  zkctl table create right --keyspace hash --buckets 2 "${flags[@]}" >/dev/null
  SOCKETS=("$CLUSTER_DIR"/run/p{1,2,3,4}.sock)
  SPARE=p4
}

no_locks() {
  local socket
  for socket in "${SOCKETS[@]}"; do
    "$BATS_TEST_DIRNAME/../lib/rpc.py" "$socket" status |
      jq -e '[.counts[] | select(.name == "txn_locks" or .name == "txn_decisions").value] == [0, 0]' || return
  done
}

# Waits for more transfers and for another read of all accounts.
clients_progress() {
  local transfers audits
  transfers=$(($(wc -c <transfers) + 20)) audits=$(($(wc -c <audits) + 1))
  wait_for 120 clients_reached "$transfers" "$audits"
  kill -0 "$CLIENTS"
}
clients_reached() { ! kill -0 "$CLIENTS" || (($(wc -c <transfers) >= $1 && $(wc -c <audits) >= $2)); }

# A server that holds replicas.
pick_victim() {
  VICTIM=$SPARE
  while [ "$VICTIM" = "$SPARE" ]; do VICTIM=p$((SRANDOM % 4 + 1)); done
}
# while_down SIGNAL: transactions continue without one server.
while_down() {
  pick_victim
  server kill "$VICTIM" --signal "$1"
  clients_progress
  if [ "$1" = STOP ]; then server kill "$VICTIM" --signal CONT; else server start "$VICTIM"; fi
}

round() {
  wait_for 120 splitter split left key:a50 --at a50
  while_down KILL
  wait_for 120 splitter split right key:a01
  while_down STOP
  wait_for 120 splitter merge left key:a00 key:a99
  pick_victim
  zkctl node replace "$VICTIM" "$SPARE" --timeout 240s
  SPARE=$VICTIM
  clients_progress
  local pair
  mapfile -t pair < <(zkctl table show right --json | jq -r '.partitions[0, 1].partition')
  wait_for 120 splitter merge right "${pair[@]}"
  server kill p1 p2 p3 p4
  server start p1 p2 p3 p4
}

# bank SECONDS LOCK_SECONDS: at least one round of faults. The second limit is for locks to disappear afterwards.
bank() { under_faults "$1" "$2" /usr/bin/python3 -B "$BATS_TEST_DIRNAME/../lib/transfers.py" bank; }

library_workload() {
  local program=$BATS_FILE_TMPDIR/txn_workloads lib=$CANTLE_BIN/../lib
  [ -x "$program" ] || g++ -std=c++23 -I"$BATS_TEST_DIRNAME/../../lib/api" "$BATS_TEST_DIRNAME/../library/txn_workloads.cc" \
    "$lib/libcantle.so.1" -Wl,-rpath,"$lib" -o "$program"
  under_faults 0 120 "$program" "$1"
}

# under_faults SECONDS LOCK_SECONDS COMMAND...
under_faults() {
  tables_up
  touch transfers audits
  spawn clients.log "${@:3}" "${SOCKETS[@]}"
  CLIENTS=$SPAWN_PID
  clients_progress
  local until=$((SECONDS + $1))
  round
  while ((SECONDS < until)); do round; done
  touch stop
  wait_for "$2" no_locks
  wait "$CLIENTS"
  CLIENTS=
  wait_for "$2" no_locks
  verified left
  verified right
  echo "$(wc -c <transfers) transfers, $(wc -c <audits) reads of all accounts"
}

@test "transfers keep the total through kills, pauses, splits, merges and moves" {
  bank 0 120
}

# bats test_tags=full
@test "16 clients that scan and insert never book a room twice" {
  library_workload rooms
}

# bats test_tags=full
@test "the sum of 300 counters commits while 16 clients increment them" {
  library_workload counters
}

# bats test_tags=full
@test "64 clients on the same two keys all make progress" {
  tables_up
  /usr/bin/python3 -B "$BATS_TEST_DIRNAME/../lib/transfers.py" contend "${SOCKETS[@]}"
  wait_for 120 no_locks
}

# bats test_tags=slow
@test "after two minutes of faults, no lock outlasts them by 5 s" {
  COORD='file' bank "${CHAOS_SECONDS:-120}" 5
}

# bats test_tags=slow
@test "the same on ZooKeeper" {
  [ -f /usr/share/java/zookeeper.jar ] || skip "no ZooKeeper (libzookeeper-java)"
  COORD=zk bank "${CHAOS_SECONDS:-120}" 5
}
