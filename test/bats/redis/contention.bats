#!/usr/bin/env bats
# Large commands beside a writer of one of their keys.
load ../../lib/cluster
load ../../lib/resp

setup() { cluster_up --mdservers 1 --servers 1 --resp; }
teardown() {
  resp_down
  kill_jobs TERM
  own_cluster_down
}

# bats test_tags=full
@test "one writer does not starve a script, MGET or DEL of 20,000 keys" {
  resp_up --timeout 60s
  spawn "$BATS_TEST_TMPDIR/writer.log" redis-cli -u "$RESP_URL" -r -1 -i .01 set k15000 1
  has_written() { [ "$(cli exists k15000)" = 1 ]; }
  wait_for 60 has_written
  all_keys() { seq -f k%.0f 20000 | xargs -s 500000 redis-cli -e -u "$CANTLE_RESP" "$1"; }
  cli -e eval "for i = 1, 20000 do redis.call('incr', 'k' .. i) end" 0
  assert_equal "$(all_keys mget | grep -c '^[12]$')" 20000
  assert_equal "$(all_keys del)" 20000
}
