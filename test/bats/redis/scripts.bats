#!/usr/bin/env bats
# Scripts and functions on real gateways.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/resp

setup_file() {
  cluster_up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=120s
  cli -e dbsize
}
teardown_file() { cluster_down; }
setup() { resp_up --timeout 120s; }
teardown() {
  resp_down
  cluster_diagnose
}

load_library() {
  cli -e function load replace "#!lua name=shared
    redis.register_function('f', function(keys) return $1 end)"
}

@test "every gateway calls the latest library, also after FLUSHALL" {
  for version in 1 2; do
    load_library "$version"
    cli -e flushall
    URL=$RESP_URL run -0 cli fcall f 0
    assert_output "$version"
  done
  cli -e function delete shared
  URL=$RESP_URL run cli fcall f 0
  assert_output --partial 'Function not found'
}

@test "functions that wait for computed keys at the same time lose no update" {
  load_library "redis.call('set', 'total', redis.call('get', 'total') + redis.call('get', redis.call('get', 'name')))"
  cli -e mset total 0 name step step 3
  local url clients=()
  for url in "$CANTLE_RESP" "$RESP_URL" "$CANTLE_RESP" "$RESP_URL"; do
    URL=$url cli -e -r 10 fcall f 0 &
    clients+=($!)
  done
  wait "${clients[@]}"
  run -0 cli get total
  assert_output 120
}

# With Lua's own hash they would all collide, and the script would reach its time limit.
@test "a script handles many strings that differ only in an ID" {
  run -0 cli eval "local text, jobs = ('x'):rep(400), {}
    for id = 100001, 200000 do jobs[#jobs + 1] = text .. id .. '}' end
    return #jobs" 0
  assert_output 100000
}

# bats test_tags=full
@test "a script that runs out of memory in cjson.decode leaks nothing" {
  exhaust() {
    URL=$RESP_URL run cli -r "$1" eval "cjson.decode('[\"' .. ('x'):rep(1e3):rep(2e4) .. '\",' .. ('{},'):rep(2e6))" 0
    assert_output --partial '64 MiB of memory'
  }
  resident_mib() { awk '$1 == "RssAnon:" { print int($2 / 1024) }' "/proc/$RESP_PID/status"; }
  exhaust 3
  # The sanitizers hold on to freed memory, and report a leak themselves.
  [ -z "${SAN_REPORTS:-}" ] || return 0
  local before
  before=$(resident_mib)
  exhaust 10
  assert [ $(($(resident_mib) - before)) -lt 100 ]
}

# bats test_tags=full
@test "scripts that need 600 MB together take turns, and each has its effect once" {
  resp_python resp/large_replies.py "$RESP_URL"
  [ -n "${SAN_REPORTS:-}" ] || assert [ "$(peak_mib "$RESP_PID")" -lt 256 ]
}
