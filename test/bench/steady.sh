#!/bin/bash
# Measures tail latency, a large table against a small one, and TLS against plaintext.
#
#   [CANTLE_BIN=build/release/bin] [RECORDS=10000000] test/bench/steady.sh [tail] [large] [tls]
#
# It runs `partc bench` at 16x16 on 100,000 and on 10 million records. The large table starts cold, after a restart. TLS
# figures are medians of three alternating rounds with every link on TCP. The shared disk causes part of the tail
# latency.
set -euo pipefail
PATH=$(realpath "${CANTLE_BIN:-build/release/bin}"):$PATH
records=${RECORDS:-10000000}
work=$(mktemp -d)
cluster() { cantle-local --dir "$work/cluster" "$@"; }
trap 'cluster down --purge >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

up() {
  cluster up --servers 3 --mdservers 1 "$@" >"$work/log" 2>&1 || { cat "$work/log" >&2; exit 1; }
  eval "$(cluster env)"
  fill small 100000
}
down() { cluster down --purge >/dev/null 2>&1; }
fill() {
  zkctl table create "$1" --replication quorum >/dev/null
  seq -f "k%015.0f"$'\t'"$(printf '%0100d' 0)" 0 $(($2 - 1)) | partc load "$1" - --format tsv >/dev/null
}
bench() { partc bench --json --connections 16 --in-flight 16 "$@"; }
rate() { bench "$@" | jq '.operations_per_second | round'; }
median() { sort -n "$1" | sed -n 2p; }
# report NAME VALUE BASELINE TARGET
report() { awk 'BEGIN { printf "%-32s %8d / %8d = %.2f (target %s)\n", ARGV[1], ARGV[2], ARGV[3], ARGV[2] / ARGV[3], ARGV[4] }' "$@"; }

measure_tail() {
  up
  bench put small --duration 40s >"$work/puts"
  report "put p99.9 / p50, us" "$(jq .latency_us_p999 "$work/puts")" "$(jq .latency_us_p50 "$work/puts")" "<= 5"
  down
}

measure_large() {
  up
  gets=$(rate get small --duration 10s)
  mixed=$(rate mixed small --duration 10s)
  fill large "$records"
  # partd drops its index from the page cache when it starts.
  { cluster stop p1 p2 p3 && cluster start p1 p2 p3 && partc get large k000000000000000; } >/dev/null
  for second in 0 2 4 6; do
    report "get from second $second, large / small" \
      "$(rate get large --records "$records" --duration 2s --seed $((second + 2)))" "$gets" ">= 0.7"
  done
  report "get, large / small" "$(rate get large --records "$records" --duration 10s)" "$gets" ">= 0.7"
  report "mixed, large / small" "$(rate mixed large --records "$records" --duration 20s)" "$mixed" ">= 0.7"
  for pid in $(cluster status | awk '/^p[0-9]/ { print $3 }'); do grep RssAnon "/proc/$pid/status"; done
  down
}

measure_tls() {
  for flag in "" --tls "" --tls "" --tls; do (
    up --tcp-only $flag
    for workload in put get; do rate "$workload" small --duration 3s >>"$work/$workload$flag"; done
    down
  ); done
  for workload in put get; do
    report "$workload, TLS / plaintext" "$(median "$work/$workload--tls")" "$(median "$work/$workload")" ">= 0.7"
  done
}

[ $# != 0 ] || set -- tail large tls
for part; do
  case $part in
    tail) measure_tail ;;
    large) measure_large ;;
    tls) measure_tls ;;
    *) echo "steady.sh: unknown part '$part'; use tail, large or tls" >&2 && exit 64 ;;
  esac
done
