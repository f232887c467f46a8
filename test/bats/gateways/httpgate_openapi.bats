#!/usr/bin/env bats
# The OpenAPI description that httpgate serves.
load ../../lib/cluster
load ../../lib/http

setup_file() { cluster_up --servers 1 --mdservers 1 --http; }
teardown_file() { cluster_down; }
teardown() {
  cluster_diagnose
  gateway_down
}

@test "the gateway and its description have the same routes, methods, parameters and statuses" {
  zkctl table create t --replication quorum --replicas 1 --keyspace range
  spawn "$BATS_TEST_TMPDIR/events" curl -sN "$CANTLE_HTTP/v1/tables/t/watch?prefix=k"
  wait_for 30 grep -q cursor "$BATS_TEST_TMPDIR/events"
  kill "$SPAWN_PID"
  stale=$(head -n 1 "$BATS_TEST_TMPDIR/events" | jq -er .cursor)
  zkctl table drop t --accept-loss
  wait_for 30 zkctl table create t --replication quorum --replicas 1 --keyspace range
  wait_for 30 partc put t k 1
  gateway_up --read-timeout 2s --max-connections 40
  read -r server _ <"$CLUSTER_DIR/run/p1.pid"
  run -0 /usr/bin/python3 "$BATS_TEST_DIRNAME/../../lib/openapi_check.py" "$GATEWAY_PORT" \
    "$BATS_TEST_DIRNAME/../../../man/httpgate.8" "$server" "$stale"
  assert_output '28 operations agree'
}
