#!/bin/bash
# Measures scattered loads and gets on an index that is not in memory. See README.md.
#
#   [CANTLE_BIN=build/release/bin] [RECORDS=10000000] test/bench/beyond_memory.sh [load] [cold]
set -euo pipefail
PATH=$(realpath "${CANTLE_BIN:-build/release/bin}"):$PATH
records=${RECORDS:-10000000}
work=$(mktemp -d)
cluster() { cantle-local --dir "$work/cluster" "$@"; }
trap 'cluster down --purge >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
missed=0

up() {
  cluster up --mdservers 1 "$@" >"$work/log" 2>&1 || { cat "$work/log" >&2; exit 1; }
  eval "$(cluster env)"
}
down() { cluster down --purge >/dev/null 2>&1; }
pid_of_p1() { cluster status | awk '$1 == "p1" { print $3 }'; }
# fill TABLE RECORDS [FLAGS OF TABLE CREATE]: prints the rate.
fill() {
  zkctl table create "$1" --replication quorum "${@:3}" >/dev/null
  local began=$EPOCHREALTIME
  seq -f "k%015.0f"$'\t'"$(printf '%0100d' 0)" 0 $(($2 - 1)) | partc load "$1" - --format tsv >/dev/null
  awk -v n="$2" -v began="$began" -v now="$EPOCHREALTIME" 'BEGIN { printf "%d", n / (now - began) }'
}
# report NAME VALUE BASELINE min|max TARGET
report() {
  awk 'BEGIN {
    ratio = ARGV[2] / ARGV[3]; met = ARGV[4] == "min" ? ratio >= ARGV[5] : ratio <= ARGV[5]
    printf "%-42s %10d / %8d = %5.2f (%s %s)%s\n", ARGV[1], ARGV[2], ARGV[3], ratio, ARGV[4], ARGV[5], met ? "" : " missed"
    exit !met
  }' "$@" || missed=2
}

measure_load() {
  up --servers 3
  small=$(fill t $((records / 10)) --keyspace hash)
  down
  up --servers 3
  large=$(fill t "$records" --keyspace hash)
  partc verify t --timeout 10m >/dev/null # flushes every replica
  report "load rate, large / a tenth of it" "$large" "$small" min 0.7
  report "KiB written / KiB of records" "$(awk '$1 == "write_bytes:" { printf "%d", $2 / 1024 }' "/proc/$(pid_of_p1)/io")" \
    $((records * 116 / 1024)) max 8
  report "KiB of index / KiB of records" "$(du -k "$work/cluster/p1/index/data.mdb" | cut -f1)" \
    $((records * 116 / 1024)) max 1.5
  report "RssAnon in KiB / 200 MiB" "$(awk '$1 == "RssAnon:" { print $2 }' "/proc/$(pid_of_p1)/status")" 204800 max 1
  down
}

hot_p50() { partc bench get hot --json --records 1000 --duration "$1" | jq .latency_us_p50; }

measure_cold() {
  up --servers 1 --partd-arg --cache-mib=16
  fill cold "$records" --replicas 1 >/dev/null
  fill hot 1000 --replicas 1 >/dev/null
  # partd drops its index from the page cache when it starts.
  { cluster stop p1 && cluster start p1 && partc get hot k000000000000000; } >/dev/null
  alone=$(hot_p50 2s)
  # Few enough that most of them still miss.
  partc bench get cold --json --records "$records" --connections 4 --in-flight 16 --count $((records / 100)) >"$work/gets" &
  beside=$(hot_p50 1s)
  wait $!
  disk=$(fio --name cold --filename "$work/cluster/p1/index/data.mdb" --readonly --rw randread --bs 4k --direct 1 \
    --ioengine libaio --iodepth 32 --size $((records * 100)) --runtime 3 --time_based --output-format json |
    jq '.jobs[0].read.iops | round')
  report "uncached gets / fio at depth 32" "$(jq '.operations_per_second | round' "$work/gets")" "$disk" min 0.5
  report "p50 of cached gets in us, beside / alone" "$beside" "$alone" max 3
  down
}

[ $# -gt 0 ] || set -- load cold
for name; do
  case $name in
    load) measure_load ;;
    cold) measure_cold ;;
    *) echo "unknown measurement '$name'; use load or cold" >&2 && exit 64 ;;
  esac
done
exit "$missed"
