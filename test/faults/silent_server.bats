#!/usr/bin/env bats
# A server that stops without resetting its connections.
# bats file_tags=full,san
load ../lib/cluster
load ../lib/resp

setup() { cd "$BATS_TEST_TMPDIR" && export CLUSTER_DIR=$PWD/c; }
teardown() {
  if [ -n "${FROZEN:-}" ]; then server kill "$FROZEN"; fi
  own_cluster_down
}
http_status() { curl -s --noproxy '*' -o /dev/null -w '%{http_code}' "$CANTLE_HTTP/v1/tables/resp/records/$1"; }
freeze_leader_of() {
  FROZEN=$(zkctl explain resp "$1" --json | jq -er .leader)
  server kill "$FROZEN" --signal STOP
}

@test "a read that is retried after a failover reports a missing key as missing" {
  cluster_up --mdservers 1 --tcp-only --resp --http
  assert_equal "$(cli get absent)$(http_status absent)" 404
  run ! partc get resp absent
  missing=$status
  freeze_leader_of absent
  cli get absent >redis 3>&- &
  redis=$!
  http_status absent >http 3>&- &
  http=$!
  run "-$missing" partc get resp absent
  wait "$redis" "$http"
  assert_equal "$(<redis)$(<http)" 404
}

# bats test_tags=timed
@test "a client waits for a silent server once, and uses it again when it returns" {
  cluster_up --mdservers 1 --tcp-only --resp
  writes() { seq -f 'SET k%g v' 150 | cli | grep -cx OK; }
  assert_equal "$(writes)" 150
  freeze_leader_of k1
  began=$SECONDS
  assert_equal "$(writes)" 150
  ((SECONDS - began < 7))
  server kill "$FROZEN" --signal CONT
  zkctl wait "node:$FROZEN:ready" --timeout 60s
  server stop "p$((${FROZEN#p} % 3 + 1))"
  assert_equal "$(writes)" 150
}
