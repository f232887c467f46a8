#!/bin/bash
# Overload, a small table beside a bulk load, and many connections.
#
#   [DURATION=15] test/bench/overload.sh [goodput] [bulk] [connections] [etcd]     default: all
#
# Memory is the highest RssAnon of one server.
# * `goodput` counts logged puts for 15 s (`DURATION`) at 128x800, which is 100 times 64x16, with the default 10 s
#   timeout. The peak is the better of 64x16 and 64x64.
# * `bulk` sends 200 puts per second to a small table, alone and while `partc load` fills another table.
# * `connections` holds 10,000 plaintext connections, each after one request.
# * `etcd` uses wrk and the JSON gateway, with one request per connection. Its overload is 12,800 connections against
#   128. Its load is 32 connections of 64-put transactions, beside one connection of unpaced puts.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/lib.bash"
# shellcheck source=test/bench/etcd.bash
source "$here/etcd.bash"
here=$(realpath "$here")
seconds=${DURATION:-15}
short=$(((seconds + 2) / 3))
parts=" ${*:-goodput bulk connections etcd} "
cd "$work"
ulimit -n "$(ulimit -Hn)"

# bench TABLE SECONDS CONNECTIONS IN_FLIGHT [FLAGS]: writes result.json. Refused requests make partc exit with status 1.
bench() {
  partc bench put "$1" --duration "$2s" --connections "$3" --in-flight "$4" "${@:5}" --keep-going --json >result.json ||
    [ $? = 1 ]
}
result() { jq "$1 | floor" result.json; }
# The largest RssAnon of these processes, in MiB.
memory() { for pid; do cat "/proc/$pid/status"; done | awk '/^RssAnon/ && $2 > n { n = $2 } END { print int(n / 1024) }'; }
# with_peak_memory COMMAND...: samples `pids` meanwhile, and sets `peak_mib`.
with_peak_memory() {
  while sleep 0.5; do memory "${pids[@]}"; done >memory.log &
  local sampler=$!
  "$@"
  kill "$sampler"
  peak_mib=$(sort -n memory.log | tail -n 1)
}
log_end() { "$here/../lib/rpc.py" "$work/cluster/run/p1.sock" status | jq -e '.tables[0].partitions[0].end.lsn'; }
# goodput SECONDS CONNECTIONS IN_FLIGHT: sets `rate`. It leaves out the end, when only delayed retries are left.
goodput() {
  local first began
  first=$(log_end) began=$EPOCHREALTIME
  bench t "$@" &
  sleep "$1"
  rate=$(rate_since $(($(log_end) - first)) "$began")
  wait $!
}
start() {
  up --tcp-only "$@"
  mapfile -t pids < <(cut -d' ' -f1 cluster/run/p?.pid)
}

if [[ $parts == *' goodput '* ]]; then
  start
  fill t 100000 >/dev/null
  peak=0
  for depth in 16 64; do
    goodput "$short" 64 "$depth"
    peak=$((rate > peak ? rate : peak))
  done
  with_peak_memory goodput "$seconds" 128 800
  report 'goodput at 128x800 / peak' $((rate - $(result .unknown) / seconds)) "$peak" min 0.8
  report 'the same until the last reply' "$(result '.acknowledged / .seconds')" "$peak"
  report 'unknown outcomes / requests' "$(result .unknown)" "$(result .operations)" max 0
  report 'failures / requests' "$(result .failed)" "$(result .operations)"
  report 'retries / requests' "$(result .retries)" "$(result .operations)"
  report 'partd memory, MiB' "$peak_mib" 300 max 1
  down
fi

if [[ $parts == *' bulk '* ]]; then
  start
  fill small 1000 >/dev/null
  bench small "$short" 1 1 --records 1000 --rate 200
  p50=$(result .latency_us_p50) p99=$(result .latency_us_p99)
  alone=$(fill first $((short * 60000)))
  partc bench put small --duration 1h --records 1000 --rate 200 --json >result.json &
  beside=$(fill second $((short * 60000)))
  kill $! && wait $!
  report 'put p50 in µs, beside a load / alone' "$(result .latency_us_p50)" "$p50" max 3
  report 'put p99 in µs, beside a load / alone' "$(result .latency_us_p99)" "$p99"
  report 'load rate, beside the puts / alone' "$beside" "$alone"
  down
fi

if [[ $parts == *' connections '* ]]; then
  start --servers 1
  before=$(memory "${pids[@]}")
  address=$("$here/../lib/rpc.py" "$work/cluster/run/p1.sock" servers | jq -r '.servers[0].tcp')
  read -r served _ < <(exec "$here/../lib/flood.py" "$address" --hold 10000)
  report 'connections served' "$served" 10000 min 1
  report 'partd memory in MiB, with them / without' "$(memory "${pids[@]}")" "$before"
  kill $!
  down
fi

# etcd_load SECONDS CONNECTIONS RECORDS: writes "RATE P50 ERRORS" to wrk.RECORDS.
etcd_load() { wrk -t 1 -c "$2" -d "$1s" --timeout 10s -s "$here/overload.lua" "$url" -- "$3" | tail -n 1 >"wrk.$3"; }
if [[ $parts == *' etcd '* ]]; then
  etcd_up
  etcdctl --endpoints "${urls[0]}" --dial-timeout 30s --command-timeout 60s put k v >/dev/null
  url=${urls[$(etcd_leader)]} pids=("${etcd_pids[@]}")
  etcd_load "$short" 1 1 && read -r _ p50 _ <wrk.1
  etcd_load "$short" 32 64 &
  etcd_load "$short" 1 1 && read -r _ beside _ <wrk.1
  wait $!
  report 'etcd: put p50 in µs, beside a load / alone' "$beside" "$p50"
  etcd_load "$short" 128 1 && read -r peak _ <wrk.1
  with_peak_memory etcd_load "$seconds" 12800 1
  read -r rate _ errors <wrk.1
  report 'etcd: goodput at 12,800x1 / 128x1' "$rate" "$peak"
  echo "etcd: $errors errors, $peak_mib MiB"
  etcd_down
fi
exit "$missed"
