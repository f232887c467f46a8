# shellcheck shell=bash
# Shared by benchmarks that measure several systems in alternating rounds.
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/lib.bash"
system=''                 # the name of the system under test
servers=("$work/cluster") # its processes, as arguments of costs.py

# measure TEST COMMAND...: the command prints its number of operations and their rate as a JSON array.
measure() {
  local before result
  before=$("$here/costs/costs.py" "${servers[@]}")
  result=$("${@:2}")
  "$here/costs/costs.py" "${servers[@]}" | jq -c --arg test "$1" --arg system "$system" --argjson before "$before" \
    --argjson result "$result" '{$test, $system, values: [$result[1], (keys[] as $i | (.[$i] - $before[$i]) / $result[0])]}' \
    >>"$work/results"
}

# redis_load URL REQUESTS ARGUMENT...: fails at the first error reply.
redis_load() {
  redis-benchmark -u "$1" -n "$2" -c 64 -r 20000 -d 100 --csv "${@:3}" >"$work/load" 2>&1 ||
    { cat "$work/load" >&2 && return 1; }
  echo "[$2, $(tail -n 1 "$work/load" | cut -d'"' -f4)]"
}

# measure_redis URL REQUESTS [TEST_PREFIX]
measure_redis() {
  measure "${3:-}SET" redis_load "$1" "$2" -t set
  measure "${3:-}SET -P 16" redis_load "$1" $(($2 * 2)) -t set -P 16
  measure "${3:-}GET" redis_load "$1" "$2" -t get
  measure "${3:-}GET -P 16" redis_load "$1" $(($2 * 5)) -t get -P 16
  measure "${3:-}HSET" redis_load "$1" $(($2 / 2)) hset hash:__rand_int__ field value
}

# up_resp BUCKETS [FLAGS OF UP]: a cluster with a gateway. Only the number of buckets differs from the default table.
up_resp() {
  local format=()
  if grep -q redis_format "$(command -v cantle-local)"; then format=(--option redis_format=2); fi # not in 0.5.0
  if grep -q 'format=3' "$(command -v cantle-local)"; then format=(--option redis_format=3); fi
  up --tcp-only
  zkctl table create resp --keyspace hash --buckets "$1" --replication quorum "${format[@]}" >/dev/null
  cluster up --resp "${@:2}" >"$work/log" 2>&1 || { cat "$work/log" >&2 && exit 1; }
  eval "$(cluster env)"
}

# print_medians SYSTEM: ratios are relative to that system, and costs are per operation.
print_medians() {
  jq -rs --arg base "$1" '
    def medians: map(.values) | transpose | map(sort | .[length / 2 | floor]);
    def shown($scale): if . > 0 then (. * $scale | round) / $scale else "-" end;
    ["TEST", "PER SECOND", "RATIO", "CPU US", "ALLOCATIONS", "MESSAGES", "SYSTEM"],
    (group_by(.test)[] | (map(select(.system == $base)) | medians[0]) as $rate | group_by(.system)[] |
      [.[0].test, (medians | (.[0] | round), (.[0] / $rate | shown(100)), (.[1, 2] | shown(10)), (.[3] | shown(100))), .[0].system]) |
    @tsv' "$work/results" | expand -t 30,42,50,58,71,81
}
