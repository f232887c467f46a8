#!/usr/bin/env bats
# Scripts and MULTI blocks that exceed one request to the cluster.
load ../../lib/cluster
load ../../lib/resp

export BATS_TEST_TIMEOUT=$((BATS_TEST_TIMEOUT > 600 ? BATS_TEST_TIMEOUT : 600))

setup() {
  scale_time
  cluster_up --mdservers 1 --resp
}
teardown() {
  resp_down
  cluster_diagnose
  cluster_down
  rm -rf "$CLUSTER_DIR"
}

# write_and_delete script|multi KEYS
write_and_delete() {
  local name pid peak
  resp_up --timeout 60s --metrics-listen 127.0.0.1:0
  resp_python resp/large_runs.py "$1" "$2" >&3
  resp_python resp/large_runs.py busy "$2" "$RESP_URL" >&3
  for name in respgate p1 p2 p3; do
    read -r pid _ <"$CLUSTER_DIR/run/$name.pid"
    peak=$(peak_mib "$pid")
    echo "# peak memory of $name: $peak MiB" >&3
    assert [ "$peak" -lt 1024 ]
  done
}

# bats test_tags=full,timed,san
@test "a large MULTI block commits, and refusals apply nothing and are reported" {
  write_and_delete multi 50000
  for _ in 1 2 3; do
    URL=$RESP_URL run cli eval "local s = ('x'):rep(1e6) while true do redis.call('set', 'never', s) end" 0
    assert_output --partial '512 MiB'
  done
  assert_equal "$(cli exists never)" 0
  run -0 grep command_refused "$RESP_LOG"
  assert_line --regexp 'command="eval [0-9a-f]{40}" .*512 MiB.* total=1'
  assert [ "${#lines[@]}" -lt 3 ]
  run -0 curl -sS "http://$(grep -oP 'metrics.*\K127\.0\.0\.1:\d+' "$RESP_LOG")/metrics"
  assert_line 'cantle_redis_refusals_total 3'
}

# bats test_tags=slow
@test "a script writes 500,000 keys and 64 MiB within a minute while other keys are served" {
  write_and_delete script 500000
  URL=$RESP_URL run cli eval "for i = 1, 2e6 do redis.call('set', i, 1) end" 0
  assert_output --partial 'more than 1000000 keys'
  assert_equal "$(cli exists 1)" 0
}
