#!/usr/bin/env bats
# More writes, connections, memory or disk space than a server has by default.
load ../lib/cluster
load ../lib/resp
load ../lib/slow_disks

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() {
  kill_jobs TERM
  own_cluster_down
  if [ -n "${MOUNTED:-}" ]; then umount -l "$MOUNTED"; fi
}

LIB=$BATS_TEST_DIRNAME/../lib
count_of() { "$LIB/rpc.py" "$CLUSTER_DIR/run/$1.sock" status | jq -e ".counts[] | select(.name == \"$2\").value"; }
# peak_is_below_mib SERVER LIMIT: without the pages of files, which the kernel can reclaim.
peak_is_below_mib() {
  local pid kib
  pid=$(cut -d' ' -f1 "$CLUSTER_DIR/run/$1.pid")
  kib=$(awk '/^VmHWM/ { n += $2 } /^RssFile/ { n -= $2 } END { print n }' "/proc/$pid/status")
  echo "peak: $kib KiB"
  ((kib < $2 << 10))
}
# hold SERVER CONNECTIONS: sets SERVED.
hold() {
  local address log=$BATS_TEST_TMPDIR/hold-$1
  address=$("$LIB/rpc.py" "$CLUSTER_DIR/run/$1.sock" servers | jq -er ".servers[] | select(.server == \"$1\").tcp")
  spawn "$log" "$LIB/flood.py" "$address" --hold "$2"
  wait_for 120 grep served "$log"
  read -r SERVED _ <"$log"
}

@test "a full memtable delays quorum writes instead of failing them" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --overlay-mib=1
  zkctl table create q --replication quorum --replicas 1
  partc put q k0 first
  run -0 "$BATS_TEST_DIRNAME/../lib/flood.py" "$CLUSTER_DIR/run/p1.sock" q 400 50000
  assert_output "400 ok"
  run -0 partc count q
  assert_output 400
}

@test "a server that is short of CPU waits for syncs, but not for a stalled disk" {
  [ -r /proc/self/schedstat ] || skip "needs the kernel's scheduler statistics"
  [ -e /proc/self/syscall ] || skip "needs /proc/self/syscall"
  timeout 1 dd if=/dev/zero of="$BATS_TEST_TMPDIR/probe" bs=4k count=200 oflag=dsync || skip "needs a fast disk"
  with_slow_disks cluster_up --servers 1 --mdservers 1
  zkctl table create q --replication quorum --replicas 1
  partc put q k before
  cpu=$(awk -F '[\t,-]' '/^Cpus_allowed_list/ { print $2 }' /proc/self/status)
  taskset -apc "$cpu" "$(cut -d' ' -f1 "$CLUSTER_DIR/run/p1.pid")"
  for i in 1 2 3; do
    spawn "$BATS_TEST_TMPDIR/load$i" taskset -c "$cpu" partc bench put q --duration 10m --connections 16 --keep-going
  done
  awaited() { (($(count_of p1 journal_syncs_awaited) > 20)); }
  wait_for 60 awaited
  sync_delay -6000 p1 # only a sync that the event loop waits for
  stalled() { ! partc put q other v --timeout 1s; }
  wait_for 60 stalled
  run -0 partc get q k --timeout 3s
  assert_output before
  sync_delay 0 p1
  partc put q k after --timeout 30s
}

@test "clients at the connection limit lock out neither peers nor zkctl" {
  cluster_up --servers 2 --mdservers 1 --tcp-only --partd-arg --max-connections=20
  zkctl table create q --replication push --replicas 2
  zkctl table create only --replicas 1 --servers p1
  server stop p2
  hold p1 30
  assert_equal "$SERVED" 20
  server start p2
  wait_for 30 "$LIB/rpc.py" "$CLUSTER_DIR/run/p2.sock" put '{"table": "q", "key": "k", "value": "v", "level": 3}'
  wait_for 30 fails_with 'too many connections \(limit 20\)' partc put only k v --timeout 300ms
  run -2 zkctl status -x
  assert_output --partial 'p1: connections-full'
  kill "$SPAWN_PID"
  partc put only k v
}

@test "a server near its memory budget refuses requests, says so, and serves again" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --memory-mib=256
  zkctl table create q --replication quorum --replicas 1
  head -c 1000000 /dev/zero | partc put q large -
  assert_equal "$(count_of p1 memory_budget_bytes)" $((256 << 20))
  # The replies would take at least 400 MB.
  spawn "$BATS_TEST_TMPDIR/unread" "$LIB/flood.py" "$CLUSTER_DIR/run/p1.sock" --unread get \
    '{"table": "q", "key": "large"}' 400 3
  wait_for 30 fails_with 'short of memory \([0-9]+ MiB in use, budget 256 MiB\)' partc put q k v --timeout 300ms
  (($(count_of p1 memory_refusals) > 0))
  (($(count_of p1 memory_used_bytes) < 256 << 20))
  run -2 zkctl status
  assert_output --partial 'p1: memory-short'
  kill "$SPAWN_PID"
  partc put q k v --timeout 30s
}

# bats test_tags=full
@test "reads in progress stay within the memory budget" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --memory-mib=256 --partd-arg --cache-mib=1
  zkctl table create q --replication quorum --replicas 1
  for key in a b c d; do head -c 1000000 /dev/urandom | partc put q $key -; done
  partc hash q # flushes the memtable
  gets=$(jq -nc '{ops: ["a", "b", "c", "d"] | map({op: 6, table: "q", key: .})}')
  for request in 'get {"table":"q","key":"a"}' 'scan {"table":"q"}' "txn $gets" 'txn.get {"table":"q","keys":["a"]}'; do
    server stop p1 # so that the index is not in memory
    server start p1
    partc get q absent || (($? == 3))
    spawn "$BATS_TEST_TMPDIR/unread" "$LIB/flood.py" "$CLUSTER_DIR/run/p1.sock" --unread "${request%% *}" \
      "${request#* }" 100 30
    refused() { (($(count_of p1 memory_refusals) > 0)); }
    wait_for 60 refused
    sleep 2
    echo "${request%% *}"
    peak_is_below_mib p1 256
    kill "$SPAWN_PID"
  done
}

@test "replies that pile up on a few connections stay within the memory budget" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --memory-mib=256
  zkctl table create q --replication quorum --replicas 1
  for key in a b c d; do head -c 1000000 /dev/urandom | partc put q $key -; done
  gets=$(jq -nc '{ops: ["a", "b", "c", "d"] | map({op: 6, table: "q", key: .})}')
  for connections in 2 3 4; do
    spawn "$BATS_TEST_TMPDIR/unread" "$LIB/flood.py" "$CLUSTER_DIR/run/p1.sock" --unread txn "$gets" $connections 30
    sleep 2
    kill "$SPAWN_PID"
  done
  wait_for 10 grep -E 'slow-reader|memory-short' "$CLUSTER_DIR/run/p1.log"
  peak_is_below_mib p1 256
}

@test "a backlog of replies over TLS arrives within the memory budget" {
  cluster_up --servers 1 --mdservers 1 --tls --partd-arg --memory-mib=256
  zkctl table create q --replication quorum --replicas 1
  for key in a b c d; do head -c 1000000 /dev/urandom | partc put q $key -; done
  gets=$(jq -nc '{ops: ["a", "b", "c", "d"] | map({op: 6, table: "q", key: .})}')
  address=127.0.0.1:$(awk '$1 == "p1" { print $2 }' "$CLUSTER_DIR/ports")
  # A stalled server can shed a burst, so repeat it until the replies pile up.
  read_late() { (($("$LIB/flood.py" "$address" --read-late txn "$gets" "$1" 15) >= 15)); }
  for connections in 3 2 3 3; do wait_for 60 read_late $connections; done
  peak_is_below_mib p1 256
}

@test "unread Redis replies take little more memory than the gateway's buffer limit" {
  cluster_up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=120s
  resp_python resp/late_readers.py "$CANTLE_RESP"
  peak_is_below_mib respgate 448
}

# bats test_tags=full
@test "the locks of large transactions get a quarter of the memory budget" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --memory-mib=256
  zkctl table create q --replication quorum --replicas 1
  puts() { seq -f '{"put": {"table": "q", "key": "k%07.0f", "value": "v"}}' "$1"; }
  run ! partc txn - < <(puts 250000)
  assert_output --partial "the transaction's locks need more than 64 MiB; split it, or raise partd's --memory-mib"
  assert_equal "$(partc count q)" 0
  partc txn - < <(puts 200000)
  assert_equal "$(partc count q)" 200000
}

# bats test_tags=full
@test "a follower of several leaders keeps their locks within its own budget" {
  cluster_up --servers 6 --mdservers 1 --partd-arg --memory-mib=256
  leads() { routegen table "q$1" --json | jq -e ".leader == \"p$1\""; }
  for n in 1 2 3 4; do
    zkctl node set "p$n" rack "r$n"
    zkctl table create "q$n" --replication quorum --servers "p$n,p5,p6" --option "leader_racks=r$n"
    wait_for 60 leads "$n"
    seq -f "{\"put\": {\"table\": \"q$n\", \"key\": \"k%07.0f\", \"value\": \"v\"}}" 120000 >"$BATS_TEST_TMPDIR/q$n"
  done
  clients=() most=0
  for n in 1 2 3 4; do
    spawn "$BATS_TEST_TMPDIR/out$n" partc txn "$BATS_TEST_TMPDIR/q$n" --timeout 3m
    clients+=("$SPAWN_PID")
  done
  for pid in "${clients[@]}"; do
    while kill -0 "$pid" 2>/dev/null; do
      locks=$(count_of p5 txn_locks)
      most=$((locks > most ? locks : most))
    done
    wait "$pid"
  done
  echo "most locks: $most"
  ((most > 100000))
  ((most < 260000)) # 64 MiB hold about 220,000, and more are in flight
  for n in 1 2 3 4; do assert_equal "$(partc count "q$n")" 120000; done
}

# bats test_tags=full
@test "a server serves 10,000 clients by default" {
  [ "$(ulimit -Hn)" -ge 14000 ] || skip "needs a hard limit of 14,000 open files"
  cluster_up --servers 1 --mdservers 1
  hold p1 10010
  assert_equal "$SERVED" 10000
  server stop p1
}

# bats test_tags=full
@test "writes that cannot start in time are refused and never applied" {
  with_slow_disks cluster_up --servers 1 --mdservers 1
  zkctl table create q --replication quorum --replicas 1
  partc put q k0 v
  sync_delay 1000 p1
  "$LIB/flood.py" "$CLUSTER_DIR/run/p1.sock" q 20000 10 600 >"$BATS_TEST_TMPDIR/outcomes"
  sync_delay 0 p1
  partc put q k0 v --timeout 60s
  shed=$(awk '/OVERLOADED.*too busy.*retry_after_ms/ { n += $1 } END { print n + 0 }' "$BATS_TEST_TMPDIR/outcomes")
  ((shed > 0))
  assert_equal "$(count_of p1 requests_shed)" "$shed"
  assert_equal "$(count_of p1 requests_queued)" 0
  (($(partc count q --timeout 60s) <= 20001 - shed))
}

# bats test_tags=full
@test "moves and expiry continue at a lower rate during an overload" {
  with_slow_disks cluster_up --servers 4 --mdservers 1
  zkctl table create busy --replication quorum --replicas 1 --servers p1
  # The others have no clients. They learn of the overload because they share partitions with p1.
  # A server asks only after it has handled the first part of a copy, so each copy must outlast the reply.
  for kind in quorum push; do
    zkctl table create "$kind" --replication "$kind" --servers p1,p2,p3
    partc bench put "$kind" --count 2000 --value-size 50000 --in-flight 8
  done
  sync_delay 80 p1
  sync_delay 40 p4
  spawn "$BATS_TEST_TMPDIR/load" partc bench put busy --duration 10m --connections 8 --in-flight 1000 --keep-going
  counted() { (($(count_of "$1" "$2") > 0)); }
  wait_for 60 counted p1 requests_queued
  partc put busy brief v --ttl 1s
  zkctl node replace p3 p4 --timeout 120s
  counted p1 move_parts_delayed || counted p2 move_parts_delayed || counted p3 move_parts_delayed
  counted p4 move_parts_delayed
  wait_for 60 counted p1 records_expired
  for kind in quorum push; do assert_equal "$(partc count "$kind")" 2000; done
}

# bats test_tags=full
@test "the index may grow to the size of a disk above 1 TiB" {
  mkdir "$BATS_TEST_TMPDIR/disk"
  mount -t tmpfs -o size=3T tmpfs "$BATS_TEST_TMPDIR/disk" || skip "needs to mount a tmpfs"
  MOUNTED=$BATS_TEST_TMPDIR/disk
  cluster_up --servers 1 --mdservers 1 --partd-arg "--index-dir=$MOUNTED/i" --replpush-arg "--index-dir=$MOUNTED/i"
  assert_equal "$(count_of p1 index_map_bytes)" $((3 << 40))
}
