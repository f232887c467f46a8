#!/usr/bin/env bats
# Every read of several keys, in every interface, returns a state that its table really had.
# test/library/whole_reads.py has the list of reads and the checks.
# bats file_tags=early
load ../../lib/cluster
load ../../lib/resp
load ../../lib/clock

setup_file() {
  local library=$CANTLE_BIN/../lib/libcantle.so.1 api=$TEST_LIB/../../lib/api
  use_python_package
  export READER=$BATS_FILE_TMPDIR/whole_reads
  g++ -std=c++23 -I"$api" "$TEST_LIB/../library/whole_reads.cc" "$library" -Wl,-rpath,"${library%/*}" -o "$READER"
}
setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  GATEWAYS=()
  CLIENTS=(/usr/bin/python3 -B "$TEST_LIB/../library/whole_reads.py" "$READER")
}
teardown() {
  kill "${GATEWAYS[@]}" ${CLIENTS_PID:+"$CLIENTS_PID"} ${MIRROR_PID:+"$MIRROR_PID"} 2>/dev/null || true
  cat clients.log mirror.log 2>/dev/null || true
  if [ -d primary ]; then CLUSTER_DIR=$PWD/primary cluster_down; fi
  own_cluster_down
}

# tables_up SERVERS [FLAG...]: the flags are those of zkctl table create.
tables_up() {
  create_tables "$@"
  gateways_up
}
create_tables() {
  cluster_up --servers "$1" --mdservers 1 --http
  local size
  for size in small large; do
    zkctl table create "range_$size" --timeout 120s "${@:2}" >/dev/null
    wait_for 120 splitter split "range_$size" --at m/12000
    zkctl table create "hash_$size" --keyspace hash --buckets 4 --timeout 120s "${@:2}" >/dev/null
    zkctl table create "redis_$size" --redis --buckets 4 --timeout 120s "${@:2}" >/dev/null
  done
}
# Each Redis table gets a gateway.
gateways_up() {
  local size
  for size in small large; do
    resp_up --table "redis_$size"
    GATEWAYS+=("$RESP_PID")
    export "RESP_redis_$size=$RESP_URL"
  done
}

# while_reading COMMAND...: waits until the command succeeds, and fails as soon as the readers have.
while_reading() {
  wait_for 240 succeeds_or_readers_ended "$@"
  kill -0 "$CLIENTS_PID"
}
succeeds_or_readers_ended() { ! kill -0 "$CLIENTS_PID" || "$@"; }
reads_reached() { (($(wc -c <reads) >= $1)); }
more_reads() { while_reading reads_reached $(($(wc -c <reads) + 60)); }
enough_reads() { ls enough.{range,hash,redis}_{small,large}; }

without_server() {
  server kill "$1"
  more_reads
  server start "$1"
}

no_snapshots() {
  local server
  for server in "$@"; do
    "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/$server.sock" status |
      jq -e '[.counts[] | select(.name == "scans_kept").value] == [0]' || return
  done
}

@test "every read shows whole transactions, and leaves no snapshot" {
  tables_up 1
  timeout 280 "${CLIENTS[@]}" 3>&-
  wait_for 5 no_snapshots p1
}

# bats test_tags=full
@test "every read shows all or none of the records that expire together, although the clocks differ" {
  need_faketime
  tables_up 2 --replicas 1
  local table
  for table in {range,hash,redis}_{small,large}; do
    routegen apply --table "$table"
    "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" route "{\"table\": \"$table\"}" |
      jq -e '[.partitions[].servers[].server] | unique == ["p1", "p2"]'
  done
  server stop p2
  set_clock 0.2 p2
  start_with_clock p2
  wait_for 30 is_fit p2
  timeout 280 "${CLIENTS[@]}" --expiring 3>&-
}

# bats test_tags=full
@test "every read of a standby shows an instant of the primary" {
  CLUSTER_DIR=$PWD/primary
  create_tables 1
  local primary=$CANTLE_COORD
  export PRIMARY_ENDPOINTS=$CANTLE_LOCAL_ENDPOINTS CLUSTER_DIR=$PWD/c
  cluster_up --servers 2 --mdservers 1 --http
  partc mirror run mirror --from "$primary" --once
  gateways_up
  spawn mirror.log partc mirror run mirror --interval 100ms
  MIRROR_PID=$SPAWN_PID
  timeout 280 "${CLIENTS[@]}" --standby 3>&-
}

# bats test_tags=full,timed
@test "every read shows whole transactions or fails, through kills, splits and moves" {
  tables_up 4 --servers p1,p2,p3
  touch reads
  spawn clients.log "${CLIENTS[@]}" --faults
  CLIENTS_PID=$SPAWN_PID
  more_reads
  without_server p1
  local size turn=0 deadline=$((SECONDS + 600))
  for size in small large; do
    wait_for 120 splitter split "range_$size" key:a/10 --at a/10
    wait_for 120 splitter split "hash_$size" key:a/10
    wait_for 120 splitter split "redis_$size" key:a/10
    more_reads
  done
  zkctl node replace p2 p4 --timeout 240s
  without_server p3
  # The faults continue until every read has succeeded several times.
  until enough_reads >/dev/null 2>&1; do
    ((SECONDS < deadline)) || fail "some reads never succeed"
    without_server "p$((turn++ % 2 ? 1 : 4))"
    more_reads
  done
  touch stop
  wait "$CLIENTS_PID"
  CLIENTS_PID=
  wait_for 60 no_snapshots p1 p3 p4
}
