#!/usr/bin/env bats
# HTTP writes while gateways and servers fail and the table is repartitioned.
# bats file_tags=full
load ../lib/cluster
load ../lib/http

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  cluster_up --servers 3 --mdservers 1 --http
  wait_for 30 zkctl table create q --keyspace range --replication quorum --replicas 3
  T=$CANTLE_HTTP/v1/tables/q
  wait_for 30 curl -sf "$T/scan"
}
teardown() {
  if [ -n "${WRITERS:-}" ]; then kill "$WRITERS" 2>/dev/null || true; fi
  cat writers.log 2>/dev/null || true
  gateway_down
  own_cluster_down
}

written() { partc scan q -o tsv | wc -c; }
written_over() { (($(written) > $1)); }
writers_progress() { wait_for 60 written_over $(($(written) + 100)); }

@test "retried writes are applied once across gateway crashes, failover, a split, a merge and a move" {
  gateway_up --endpoints "$(partd_endpoints)"
  first=(POST "$T/incr/n" -H 'Cantle-Client: early' -H 'Cantle-Series: 1')
  request 200 "${first[@]}"
  spawn writers.log /usr/bin/python3 "$BATS_TEST_DIRNAME/../lib/http_writers.py" q stop "$CANTLE_HTTP" "$GATEWAY_URL"
  WRITERS=$SPAWN_PID
  writers_progress

  wait_for 30 leads
  old=$(leader)
  server kill "$old" httpgate
  writers_progress
  server start "$old" httpgate
  splitter split q 1 --at m
  writers_progress
  server kill httpgate
  server start httpgate
  wait_for 60 splitter merge q key:a key:z
  writers_progress
  server add server
  zkctl node replace p1 p4
  server kill p2
  writers_progress

  touch stop
  wait "$WRITERS"
  WRITERS=
  request 200 "${first[@]}"
  assert_json '.value, .repeat' '1 true'
}

@test "a write of unknown outcome gets 504, and an outage 503 with Retry-After" {
  request 200 PUT "$T/records/n" -d 0
  write=(POST "$T/incr/n?timeout=300ms" -H 'Cantle-Client: c' -H 'Cantle-Series: 1')
  server kill p1 p2 p3 --signal STOP
  request 504 "${write[@]}"
  request 503 GET "$T/records/n?timeout=300ms"
  server kill p1 p2 p3 --signal CONT
  wait_for 60 request 200 "${write[@]}"
  assert_json .value 1

  server kill p1 p2 p3
  wait_for 30 request 503 POST "$T/incr/n?timeout=100ms"
  (($(header Retry-After) >= 1))
  server start p1 p2 p3
  wait_for 60 request 200 GET "$T/records/n"
  assert_output 1
}
