#!/bin/bash
# Compares the throughput and costs of several builds in one run.
#
#   [ROUNDS=5] [DURATION=5s] [TESTS='quorum push quorum:16 quorum:256 resp:1 resp:16 cold json random'] \
#     test/bench/compare.sh BASELINE_BIN_DIR BIN_DIR...
#
# A number is the count of buckets; without one, the table has one range. The baseline's partc drives all builds;
# with OWN_CLIENT=1, each build's own does.
#
# Results are medians of alternating rounds.
# * Puts and gets run for 5 s each at 16x16, on a new cluster that has just loaded 100,000 records. A shorter run can
#   miss the memtable flush. Use DURATION=10s for 16 and 256 buckets.
# * `json` and `random` put and get such 2,048-byte values in a quorum table, with the last build's partc. Its 50,000
#   keys exceed the record cache. They also print the size of one compacted index, relative to its records.
# * The Redis commands are those of `resp.sh`, on one bucket and on 16. They run for 2 s each, and ROWS selects them.
# * Two tests run only if named, both on 16 buckets. `jobs` runs the 2,000 BullMQ jobs of ../peers/jobs.sh, with 1 and 8
#   workers, and needs `make queue-deps`. `64x1` runs puts without pipelining.
# * Cold gets run at 16x4 on 5 million records, on one restarted server with `--cache-mib=16`. A second client reads
#   1,000 cached records throughout, and its costs count as theirs. The clients and the kernel take most of the CPU.
#   With five rounds the ratio varies by about 0.1, so use ROUNDS=21.
# * To measure the cost of index checksums, use a baseline whose zkctl predates format 3, which creates a cluster
#   without them. The cost is smaller than the noise, so confirm it with a profile.
set -euo pipefail
CANTLE_BIN=${1:?usage: compare.sh BASELINE_BIN_DIR BIN_DIR...}
# shellcheck source=test/bench/rounds.bash
source "$(dirname "$0")/rounds.bash"
client=$(command -v partc)
newest_client=$(realpath "${*: -1}")/partc
cold_records=${RECORDS:-5000000}

load() { "$client" bench "$@" --duration "${DURATION:-5s}" --json | jq -c '[.operations, .operations_per_second]'; }

compare_table() {
  local flags=() workload
  if [[ $1 == *:* ]]; then flags=(--keyspace hash --buckets "${1#*:}"); fi
  up --servers 3
  REPLICATION=${1%:*} fill t 100000 "${flags[@]}" >/dev/null
  for workload in put get; do measure "$1 $workload" load $workload t --connections 16 --in-flight 16; done
  down
}

compare_values() {
  local client=$newest_client workload
  local flags=(t --records 50000 --value-size 2048 --value-fill "$1" --connections 16 --in-flight 16)
  up --servers 3
  zkctl table create t --replication quorum >/dev/null
  "$client" bench put "${flags[@]}" --count 150000 --duration 10m >/dev/null
  for workload in put get; do
    measure "$1 $workload" load $workload "${flags[@]}"
    settle t p1 p2 p3
  done
  zkctl node compact p1 >/dev/null
  report "$1, index / records, $system" "$(du -B1 "$work/cluster/p1/index/data.mdb" | cut -f1)" \
    "$(zkctl table size t --json | jq -s 'map(.bytes) | max')"
  down
}

compare_resp() {
  up_resp "${1#*:}"
  measure_redis "$CANTLE_RESP" "${DURATION:-2s}" "$1 "
  down
}

run_jobs() {
  NODE_PATH=${NODE_PATH:-$here/../../build/node/node_modules} node "$here/../peers/jobs.js" 2000 "$1" "$CANTLE_RESP" |
    jq -c '[2000, .]'
}

compare_jobs() {
  local workers
  up_resp 16
  for workers in 1 8; do measure "jobs, $workers workers" run_jobs $workers; done
  down
}

compare_unpipelined() {
  up --tcp-only
  fill t 100000 --keyspace hash --buckets 16 >/dev/null
  measure 'quorum:16 put 64x1' load put t --connections 64 --in-flight 1
  down
}

# All builds read the same files, which the baseline writes. partd drops its index from the page cache when it starts.
compare_cold() {
  if [ -d "$work/cold" ]; then
    mv "$work/cold" "$work/cluster"
  else
    up --servers 1 --partd-arg --cache-mib=16
    fill cold "$cold_records" --replicas 1 --keyspace hash >/dev/null
    fill hot 1000 --replicas 1 >/dev/null
    settle cold p1
    cluster down >/dev/null 2>&1
  fi
  cluster up >"$work/log" 2>&1 || { cat "$work/log" >&2 && exit 1; }
  eval "$(cluster env)"
  zkctl wait table:cold:settled table:hot:settled >/dev/null
  DURATION=1s measure 'cached get, alone' load get hot --records 1000
  (servers=() && measure 'cached get, beside cold' load get hot --records 1000) & # its costs count as the cold gets'
  measure 'cold get' load get cold --records "$cold_records" --connections 16 --in-flight 4
  wait $!
  cluster down >/dev/null 2>&1
  mv "$work/cluster" "$work/cold"
}

path=$PATH
for test in ${TESTS:-quorum push quorum:16 quorum:256 resp:1 resp:16 cold json random}; do
  for _ in $(seq "${ROUNDS:-5}"); do
    for system; do
      PATH=$(realpath "$system"):$path
      [ -z "${OWN_CLIENT:-}" ] || client=$(command -v partc)
      case $test in
        cold) compare_cold ;;
        jobs) compare_jobs ;;
        64x1) compare_unpipelined ;;
        json | random) compare_values "$test" ;;
        resp:*) compare_resp "$test" ;;
        *) compare_table "$test" ;;
      esac
    done
  done
done
print_medians "$1"
