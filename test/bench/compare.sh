#!/bin/bash
# Compares the put and get throughput of several builds in one run.
#
#   [ROUNDS=3] [DURATION=3s] test/bench/compare.sh BASELINE_BIN_DIR BIN_DIR...
#
# Each round starts a fresh three-server cluster per build. The baseline's partc drives all of them. Prints the median
# requests per second and the ratio to the baseline.
set -euo pipefail
partc=$(realpath "${1:?usage: compare.sh BASELINE_BIN_DIR BIN_DIR...}")/partc
work=$(mktemp -d)
cluster() { "$bin/cantle-local" --dir "$work/cluster" "$@"; }
trap 'cluster down --purge >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

for _ in $(seq "${ROUNDS:-3}"); do
  for bin in "$@"; do
    cluster up --servers 3 >"$work/log" 2>&1 || { cat "$work/log" >&2; exit 1; }
    eval "$(cluster env)"
    for kind in quorum push; do
      "$bin/zkctl" table create "$kind" --replication "$kind" >/dev/null
      "$partc" put "$kind" ready 1 >/dev/null
      for workload in put get; do
        "$partc" bench "$workload" "$kind" --connections 16 --in-flight 16 --duration "${DURATION:-3s}" --json |
          jq -c --arg bin "$bin" --arg test "$kind $workload" '{$bin, $test, rate: .operations_per_second}' >>"$work/rates"
      done
    done
    cluster down --purge >/dev/null
  done
done

jq -rs --arg baseline "$1" '
  def median: map(.rate) | sort | .[length / 2 | floor];
  group_by(.test)[] | (map(select(.bin == $baseline)) | median) as $base | group_by(.bin)[] |
  "\(.[0].test)\t\(median | round)/s\t\(median / $base * 100 | round / 100) x\t\(.[0].bin)"' "$work/rates"
