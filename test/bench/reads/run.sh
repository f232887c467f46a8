#!/bin/bash
# Compares the cost of reading one instant with the weaker default reads of release 0.9.0.
#
#   [ROUNDS=3] [RECORDS=200000] test/bench/reads/run.sh BASELINE_BIN_DIR [BIN_DIR]
#
# Each round starts a cluster of each build in turn, and loads a range table of four partitions. Every build uses its
# own partc and httpgate, with no flags. Results are medians, with the range of the rounds' ratios in parentheses.
# * curl keeps 8 HTTP requests in flight: 4,000 pages of 20 records, each at another key, and 1,000 gets of the same
#   100 keys from all partitions.
# * partc scans the table three times, and counts it five times.
# * Puts run for 3 s at 4x4, while partc scans the table again and again, into a reader that takes 20 MB/s.
# shellcheck disable=SC2317  # measure calls its arguments
set -euo pipefail
builds=("$(realpath "${1:?usage: run.sh BASELINE_BIN_DIR [BIN_DIR]}")" "$(realpath "${2:-build/release/bin}")")
CANTLE_BIN=${builds[1]}
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../lib.bash"
here=$here/..
records=${RECORDS:-200000}
system='' # baseline or new

key() { printf 'k%015d' "$1"; }

# measure TEST COMMAND...: the command prints its rate.
measure() {
  local rate
  rate=$("${@:2}")
  jq -nc --arg test "$1" --arg system "$system" --argjson rate "$rate" '{$test, $system, values: [$rate]}' >>"$work/results"
}

# timed OPERATIONS COMMAND...
timed() {
  local began=$EPOCHREALTIME
  "${@:2}"
  rate_since "$1" "$began"
}

# http REQUESTS PATH [CURL_ARG...]: the path is a curl pattern for that many requests. All must succeed.
http() {
  curl -s --noproxy '*' --parallel --parallel-immediate --parallel-max 8 -H 'Accept: application/json' \
    -w '%{stderr}%{http_code}\n' "$CANTLE_HTTP/v1/tables/t/$2" "${@:3}" >/dev/null 2>"$work/statuses"
  [ "$(grep -c '200$' "$work/statuses")" = "$1" ] || { echo "some requests for $2 failed" >&2 && exit 1; }
}

scans() { for _ in 1 2 3; do [ "$(partc scan t -o tsv | wc -l)" = "$records" ] || exit 1; done; }
counts() { for _ in 1 2 3 4 5; do [ "$(partc count t)" = "$records" ] || exit 1; done; }

read_slowly() { while [ "$(head -c 2000000 | wc -c)" != 0 ] && [ ! -e "$work/stop" ]; do sleep 0.1; done; }
puts_beside_scans() {
  rm -f "$work/stop"
  while [ ! -e "$work/stop" ]; do partc scan t -o tsv | read_slowly || [ -e "$work/stop" ] || exit 1; done &
  partc bench put t --records "$records" --connections 4 --in-flight 4 --duration 3s --json |
    jq -e .operations_per_second || exit 1
  touch "$work/stop"
  wait $!
}

measure_build() {
  local PATH=$1:$PATH n step=$((records / 4000))
  CANTLE_LOCAL_PROFILE=1 up --servers 3 --http # gives 0.9.0 the defaults of later releases
  zkctl table create t >/dev/null
  for n in 1 2 3; do splitter split t "key:$(key $((records * n / 4)))" --at "$(key $((records * n / 4)))" >/dev/null; done
  seq -f "k%015.0f"$'\t'"$(printf %0100d 0)" 0 $((records - 1)) | partc load t - --format tsv --timeout 60s >/dev/null
  settle t p1 p2 p3
  seq -f '"k%015.0f"' 0 $((records / 100)) $((records - 1)) >"$work/keys"
  measure 'page of 20' timed 4000 http 4000 "scan?limit=20&begin=k[000000000000000-$((step * 3999)):$step]"
  measure 'get of 100 keys' timed 1000 http 1000 'get#[1-1000]' --data-binary "@$work/keys"
  measure 'scan, records' timed $((3 * records)) scans
  measure 'count, records' timed $((5 * records)) counts
  measure 'puts beside a scan' puts_beside_scans
  down
}

for ((round = 0; round < ${ROUNDS:-3}; round++)); do
  system=baseline measure_build "${builds[0]}"
  system=new measure_build "${builds[1]}"
done
compare_rates 'page of 20' new baseline 0.9
compare_rates 'get of 100 keys' new baseline 0.9
compare_rates 'scan, records' new baseline 0.95
compare_rates 'count, records' new baseline 0.95
compare_rates 'puts beside a scan' new baseline 0.9
exit "$missed"
