#!/bin/bash
# Measures scattered loads and gets on an index that is not in memory.
#
#   [CANTLE_BIN=build/release/bin] [RECORDS=10000000] test/bench/beyond_memory.sh [load] [cold] [small] [huge]
#
# `cold` and `small` report medians of five alternating rounds.
# * `load` fills a hash table and counts the device's writes until merges end, so nothing else may write to that disk.
#   The baseline is three concurrent `db_bench filluniquerandom`, with synced batches and no compression.
# * `cold` gets random records for 5 s, 64 at a time, from one server with `--cache-mib=16`, while another client
#   briefly gets 1,000 cached ones. fio makes direct 4 KiB reads of the index at depth 32. The gets are CPU-bound, so a
#   faster disk lowers the ratio.
# * `small` uses 100,000 records.
# * `huge` loads 1,000-byte values into one server until its index exceeds memory, which needs that much disk space. It
#   then runs YCSB A and C with uniform keys, a restart and a split.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
. "$(dirname "$0")/lib.bash"
records=${RECORDS:-10000000}
pid_of_p1() { cluster status | awk '$1 == "p1" { print $3 }'; }
# The device's own count. A process's count includes whole large folios of the page cache for each small write.
device_kib() {
  sync -f "$work"
  awk '{ printf "%.0f", $7 / 2 }' "/sys/dev/block/$(findmnt -nro MAJ:MIN -T "$work")/stat"
}
# rocksdb_fill RECORDS: three at once, as for three replicas. Prints the rate.
rocksdb_fill() {
  local began=$EPOCHREALTIME n
  for n in 1 2 3; do
    db_bench --benchmarks=filluniquerandom --num="$1" --key_size=16 --value_size=100 \
      --batch_size=1000 --sync --compression_type=none --db="$work/rocksdb$n" >/dev/null 2>&1 &
  done
  wait
  rate_since "$1" "$began"
}

measure_load() {
  up --servers 3
  small=$(fill t $((records / 10)) --keyspace hash)
  down
  up --servers 3
  while sleep 0.5; do awk '$1 == "RssAnon:" { print $2 }' "/proc/${pid:=$(pid_of_p1)}/status"; done >"$work/rss" &
  before=$(device_kib)
  large=$(fill t "$records" --keyspace hash)
  settle t p1 p2 p3
  kill $!
  report "load rate, large / a tenth of it" "$large" "$small" min 0.7
  report "KiB written / KiB of records" $((($(device_kib) - before) / 3)) $((records * 116 / 1024)) max 8
  report "KiB of index / KiB of records" "$(du -k "$work/cluster/p1/index/data.mdb" | cut -f1)" \
    $((records * 116 / 1024)) max 1.5
  report "peak RssAnon in KiB / 200 MiB" "$(sort -n "$work/rss" | tail -n 1)" 204800 max 1
  down
  before=$(device_kib)
  report "load rate / RocksDB's" "$large" "$(rocksdb_fill "$records")"
  report "RocksDB: KiB written / KiB of records" $((($(device_kib) - before) / 3)) $((records * 116 / 1024))
  rm -r "$work"/rocksdb?
}

hot_p50() { partc bench get hot --json --records 1000 --duration "$1" | jq .latency_us_p50; }

measure_cold() {
  up --servers 1 --partd-arg --cache-mib=16
  fill cold "$records" --replicas 1 --keyspace hash >/dev/null
  fill hot 1000 --replicas 1 >/dev/null
  settle cold p1
  for _ in 1 2 3 4 5; do
    # partd drops its index from the page cache when it starts.
    { cluster stop p1 && cluster start p1 && partc get hot k000000000000000; } >/dev/null
    hot_p50 1s >>"$work/alone"
    partc bench get cold --json --records "$records" --connections 4 --in-flight 16 --duration 5s |
      jq '.operations_per_second | round' >>"$work/gets" &
    sleep 2
    hot_p50 500ms >>"$work/beside"
    wait $!
    fio --name cold --filename "$work/cluster/p1/index/data.mdb" --readonly --rw randread --bs 4k --direct 1 \
      --ioengine libaio --iodepth 32 --size $((records * 100)) --runtime 2 --time_based --output-format json |
      jq '.jobs[0].read.iops | round' >>"$work/fio"
  done
  report "uncached gets / fio at depth 32" "$(median "$work/gets")" "$(median "$work/fio")" min 0.8
  report "p50 of cached gets in us, beside / alone" "$(median "$work/beside")" "$(median "$work/alone")" max 3
  down
}

# Two clusters take turns, and each is driven by today's partc.
measure_small() {
  local old round side workload
  old=$("$here/../compat/run.sh" --print-bin)
  "$old/cantle-local" --dir "$work/other" up --servers 3 --mdservers 1 >/dev/null
  eval "$("$old/cantle-local" --dir "$work/other" env)"
  PATH=$old:$PATH fill t 100000 >/dev/null
  local -A coord=([old]=$CANTLE_COORD)
  up --servers 3
  fill t 100000 >/dev/null
  coord[new]=$CANTLE_COORD
  for workload in get put; do
    for ((round = 0; round < 5; round++)); do
      for side in old new; do
        partc bench $workload t --coord "${coord[$side]}" --connections 16 --in-flight 16 --duration 2s --json |
          jq '.operations_per_second | round' >>"$work/$side.$workload"
      done
    done
    report "small table: ${workload}s / the last release" "$(median "$work/new.$workload")" "$(median "$work/old.$workload")" min 0.9
  done
  "$old/cantle-local" --dir "$work/other" down --purge >/dev/null
  down
}

# mix NAME READ_SHARE RECORDS: fails if any request does.
mix() {
  partc bench mixed t --read-share "$2" --records "$3" --value-size 1000 --connections 4 --in-flight 16 --duration 15s --json |
    jq -r --arg name "$1" '"\($name): \(.operations_per_second | round) per second, p99 \(.latency_us_p99) us"'
}
no_election_since() { report "elections, after / before" "$(count p1 elections_won)" "$1" max 1; }

measure_huge() {
  local kib n elections began
  kib=$(awk '$1 == "MemTotal:" { print $2 }' /proc/meminfo)
  n=$((kib * 4 / 5)) # a page holds three records
  up --servers 1 --partd-arg --retention-mib=1024
  echo "load of $n records: $(VALUE_BYTES=1000 fill t $n --replicas 1 --keyspace hash --buckets 16) per second"
  report "KiB of index in use / KiB of memory" $((($(count p1 index_bytes) - $(count p1 index_free_bytes)) / 1024)) "$kib" min 1
  mix "50% updates" 0.5 $n
  mix "reads only" 1 $n
  no_election_since 16
  began=$SECONDS
  { cluster stop p1 && cluster start p1 && zkctl wait table:t:settled --timeout 5m; } >/dev/null
  echo "restart: $((SECONDS - began)) s"
  began=$SECONDS
  splitter split t "$(partc route t -o name | sed -n 1p)" --timeout 10m >/dev/null
  echo "split: $((SECONDS - began)) s"
  mix "reads only, after the split" 1 $n
  elections=$(count p1 elections_won)
  partc verify t --quick --timeout 30m >/dev/null # counts the records of both halves
  report "records / loaded" "$(zkctl table size t --json | jq -s 'map(.records) | add')" $n min 1
  no_election_since "$elections"
  down
}

[ $# -gt 0 ] || set -- load cold small huge
for name; do
  case $name in
    load) measure_load ;;
    cold) measure_cold ;;
    small) measure_small ;;
    huge) measure_huge ;;
    *) echo "unknown measurement '$name'; use load, cold, small or huge" >&2 && exit 64 ;;
  esac
done
exit "$missed"
