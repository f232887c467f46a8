#!/usr/bin/env bats
# Dumps, and reads that have returned nothing yet, survive the restart of a server that holds their snapshots.
load ../../lib/cluster
load ../../lib/recovery
load ../../lib/resp

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  resp_down
  stop_background
  own_cluster_down
}

crash_and_start() {
  server kill "$1"
  server start "$1"
}

# table_up [FLAG...]: one server and the table t. Its 48 MB exceed what a dump keeps in memory and reads ahead.
table_up() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replicas 1 "$@"
  records input 12000 4000
  partc load t input --format tsv --timeout 60s
}

# start_dump WHEN FLAG...: starts a dump into the file `out`. strace stops it at the writes of its temporary files that
# WHEN selects, each of which has about 256 KiB. Sets DUMP. LeakSanitizer does not work under strace.
start_dump() {
  rm -f trace
  STOPS=0
  ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 background dump.log \
    strace -D -o trace -e trace=pwrite64 -e "inject=pwrite64:signal=STOP:when=$1" partc dump "${@:2}" out --timeout 60s
  DUMP=$SPAWN_PID
}
has_stopped() { (($(grep -c 'stopped by SIGSTOP' trace) >= STOPS)); }
await_stop() {
  STOPS=$((STOPS + 1))
  wait_for 60 has_stopped
}
finish_dump() {
  kill -CONT "$DUMP"
  wait "$DUMP"
}

# change_table N: deletes, overwrites and adds records all over the table t.
change_table() {
  seq -f k%07g "$1" 100 11999 | partc delete t - --timeout 60s
  { seq -f $'k%07g\tchanged' $(($1 + 10)) 100 11999 && seq -f "k%07g.$1"$'\tadded' 0 100 11999; } |
    partc load t --format tsv-dump
}

@test "a dump continues after a crash, and shows the later instant" {
  table_up --keyspace hash --buckets 4
  seq -f $'brief%g\tv' 50 | partc load t --format tsv-dump --ttl 1h
  start_dump 1 t
  await_stop
  assert_equal "$(find -L "/proc/$DUMP/fd" -maxdepth 1 -type f -links 0 -printf '%m\n' | sort -u)" 600
  change_table 1
  crash_and_start p1
  change_table 2
  finish_dump
  grep 'the dump continues' dump.log
  partc dump t | cmp - out
}

# bats test_tags=full
@test "a dump that cannot continue starts again" {
  table_up --keyspace range
  local flags round=0
  for flags in '' --reverse '--prefix k0' '--limit 11000' --consistent; do
    # shellcheck disable=SC2086
    start_dump 1 t $flags
    await_stop
    change_table $((++round))
    crash_and_start p1
    finish_dump
    grep 'the dump starts again' dump.log
    # shellcheck disable=SC2086
    partc dump t $flags | cmp - out
  done
}

# bats test_tags=full
@test "a dump with a slow reader holds no snapshot, and one without temporary space is printed directly" {
  table_up --keyspace hash --buckets 4
  partc dump t expected
  partc dump t | { IFS= read -r line && echo "$line" && crash_and_start p1 >&2 </dev/null && cat; } | cmp - expected

  TMPDIR=$PWD/missing partc dump t 2>err | cmp - expected
  grep "does not fit in $PWD/missing" err
  { TMPDIR=$PWD/missing partc dump t 2>err || echo "status $?" >>err; } |
    { IFS= read -r line && crash_and_start p1 >&2 </dev/null && cat; } >out
  grep 'could not continue.*TMPDIR' err
  grep -x 'status 1' err
  run -1 partc load t out
  assert_output --partial 'the input is incomplete'
}

# The disk becomes full after the dump has continued, so it merges the changes into a part of the table.
# bats test_tags=full
@test "a dump that fills its disk after a crash still shows one instant" {
  table_up --keyspace hash --buckets 4
  start_dump 1 t
  await_stop
  change_table 1
  crash_and_start p1
  # A process can have only one tracer.
  kill -KILL "$(awk '$1 == "TracerPid:" { print $2 }' "/proc/$DUMP/status")"
  wait_for 10 grep -qP '^TracerPid:\t0$' "/proc/$DUMP/status"
  # Write 110 is past everything that the dump can have read ahead.
  background full.log strace -p "$DUMP" -e trace=pwrite64 -e inject=pwrite64:error=ENOSPC:when=110
  wait_for 10 grep -q attached full.log
  finish_dump
  grep -A1 'the dump continues' dump.log | grep 'does not fit'
  partc dump t | cmp - out
}

transfers_reached() { (($(wc -c <transfers) >= $1)); }
more_transfers() { wait_for 120 transfers_reached $(($(wc -c <transfers) + 20)); }

# bats test_tags=full
@test "a dump of a million records beside transfers is whole through a rolling restart and a kill" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create bank --keyspace hash --buckets 8 --replicas 3
  records input 1000000 100
  partc load bank input --format tsv --timeout 120s
  background bank.log /usr/bin/python3 "$TEST_LIB/transfers.py" bank=bank "$CLUSTER_DIR"/run/p?.sock
  local bank=$SPAWN_PID server
  wait_for 60 test -s transfers
  start_dump 1..601+200 bank --format tsv
  for server in p1 p2 p3; do
    await_stop
    server stop "$server"
    more_transfers
    server start "$server"
    wait_for 120 zkctl status -x
    kill -CONT "$DUMP"
  done
  await_stop
  server kill p1
  more_transfers
  finish_dump
  touch stop
  wait "$bank"
  cat dump.log
  (($(grep -c 'the dump continues' dump.log) >= 2))
  assert_equal "$(awk '/^a/ { n++; sum += $2 } END { print n, sum }' out)" '100 100000'
  grep -v ^a out | LC_ALL=C sort | cmp - input
}

# Each reader finishes a read, unless one has failed.
more_reads() {
  rm -f reads.*
  wait_for 120 all_have_read
  kill -0 "$READERS"
}
all_have_read() { ! kill -0 "$READERS" || (($(find . -maxdepth 1 -name 'reads.*' | wc -l) == 7)); }

# read_through_crashes SERVER...: of a cluster that is up.
read_through_crashes() {
  local server
  use_python_package
  zkctl table create resp --keyspace hash --buckets 8 --option redis_format=4
  records input 60000
  partc load resp input --format tsv --timeout 60s
  resp_up --timeout 60s
  background readers.log /usr/bin/python3 -B "$TEST_LIB/../library/restarted_reads.py" 60000
  READERS=$SPAWN_PID
  more_reads
  for server in "$@"; do
    crash_and_start "$server"
    more_reads
  done
  touch stop
  wait "$READERS"
}

@test "counts, KEYS and scans before their first record start again after a crash" {
  cluster_up --servers 1 --mdservers 1 --http
  read_through_crashes p1 p1
}

# bats test_tags=full
@test "they also start again after each failover" {
  cluster_up --servers 3 --mdservers 1 --http
  read_through_crashes p1 p2 p3 p1 p2 p3
}
