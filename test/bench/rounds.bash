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

# The arguments of redis-benchmark for each row. It replaces every __rand_int__ by its own 12 random digits.
# A write must change the value, because Kvrocks skips an HSET that does not.
redis_keys=20000
redis_value=$(printf '%088d' 0)__rand_int__
declare -A redis_arguments=(
  [SET]="-c 64 set key:__rand_int__ $redis_value"
  ['SET -P 16']="-c 64 -P 16 set key:__rand_int__ $redis_value"
  ['SET -c 1']="-c 1 set key:__rand_int__ $redis_value"
  [GET]='-c 64 get key:__rand_int__'
  ['GET -P 16']='-c 64 -P 16 get key:__rand_int__'
  ['GET -c 1']='-c 1 get key:__rand_int__'
  [MGET]="-c 64 mget$(printf ' key:__rand_int__%.0s' {1..10})"
  [HSET]="-c 64 hset hash:__rand_int__ field1 $redis_value"
  [HGETALL]='-c 64 hgetall object:__rand_int__'
)
all_redis_rows='SET,SET -P 16,SET -c 1,GET,GET -P 16,GET -c 1,MGET,HSET,HGETALL'
IFS=, read -ra redis_rows <<<"${ROWS:-$all_redis_rows}"
for row in "${redis_rows[@]}"; do
  [ -n "${redis_arguments[$row]:-}" ] ||
    { echo "unknown row '$row' in ROWS; use some of $all_redis_rows" >&2 && exit 64; }
done

# redis_fill URL PREFIX FIELDS: writes every key with that prefix, if a row uses it. With 0 fields, a key is a string.
redis_fill() {
  local row used='' found
  for row in "${redis_rows[@]}"; do used+=${redis_arguments[$row]}; done
  [[ $used == *" $2:"* ]] || return 0
  awk -v keys="$redis_keys" -v prefix="$2" -v fields="$3" 'BEGIN {
    for (n = 0; n < keys; n++) {
      if (n % 200 == 0) print "multi"  # one sync for many keys
      printf fields ? "hset %s:%012d" : "set %s:%012d", prefix, n
      if (!fields) printf " %0100d", n
      for (i = 1; i <= fields; i++) printf " field%d %0100d", i, n
      print (n % 200 == 199 || n == keys - 1 ? "\nexec" : "")
    }
  }' | redis-cli -u "$1" --pipe >"$work/load" 2>&1 || { tail "$work/load" >&2 && exit 1; }
  found=$(seq -f "$2:%012.0f" 0 $((redis_keys - 1)) | xargs -n 2000 redis-cli -e -u "$1" exists | jq -s add)
  [ "$found" = "$redis_keys" ] || { echo "$system has $found of $redis_keys keys after loading $2:*" >&2 && exit 1; }
}

# redis_load URL ROW REQUESTS: prints what `measure` needs, and fails at the first error reply.
redis_load() {
  # shellcheck disable=SC2086  # a list of arguments
  timeout 600 redis-benchmark -u "$1" -n "$3" -r "$redis_keys" --csv ${redis_arguments[$2]} >"$work/load" 2>&1 ||
    { cat "$work/load" >&2 && return 1; }
  echo "[$3, $(tail -n 1 "$work/load" | cut -d'"' -f4)]"
}

# redis_requests ROW SECONDS: the number of requests that take this long at the rate that redis_load prints to stdin.
# It is a multiple of those in flight, so that redis-benchmark counts all that it sends.
redis_requests() {
  local in_flight=64
  if [[ $1 == *'-P 16' ]]; then in_flight=1024; fi
  jq -e --argjson seconds "$2" --argjson step "$in_flight" '(.[1] * $seconds / $step | ceil) * $step'
}

# measure_redis URL SECONDS [TEST_PREFIX]: measures each of ROWS for about that long, after two short runs that warm up
# the servers and estimate the rate.
measure_redis() {
  local row requests seconds
  redis_fill "$1" key 0
  redis_fill "$1" hash 1
  redis_fill "$1" object 10
  for row in "${redis_rows[@]}"; do
    requests=$(redis_requests "$row" 1 <<<'[0, 256]')
    for seconds in 0.25 "${2%s}"; do
      requests=$(redis_load "$1" "$row" "$requests" | redis_requests "$row" "$seconds")
    done
    measure "${3:-}$row" redis_load "$1" "$row" "$requests"
  done
}

# up_resp BUCKETS [FLAGS OF UP]: a cluster with a gateway. Only the number of buckets differs from the default table.
up_resp() {
  up --tcp-only
  zkctl table create resp --redis --buckets "$1" >/dev/null
  cluster up --resp "${@:2}" >"$work/log" 2>&1 || { cat "$work/log" >&2 && exit 1; }
  eval "$(cluster env)"
}

# print_medians SYSTEM: ratios are relative to that system, and costs are per operation.
print_medians() {
  jq -rs --arg base "$1" '
    def medians: map(.values) | transpose | map(sort | .[length / 2 | floor]);
    def shown($scale): if . > 0 then (. * $scale | round) / $scale else "-" end;
    def range_of_rates: map(.values[0] | round) | "\(min)-\(max)";
    ["TEST", "PER SECOND", "RATIO", "RANGE", "CPU US", "ALLOCATIONS", "MESSAGES", "SYSTEM"],
    (group_by(.test)[] | (map(select(.system == $base)) | medians[0]) as $rate | group_by(.system)[] |
      [.[0].test, (medians[0] | round, (. / $rate | shown(100))), range_of_rates,
        (medians | (.[1, 2] | shown(10)), (.[3] | shown(100))), .[0].system]) |
    @tsv' "$work/results" | expand -t 30,42,50,66,74,87,97
}
