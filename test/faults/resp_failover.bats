#!/usr/bin/env bats
# Redis clients on two gateways while servers fail and the table is repartitioned.
# bats file_tags=full
load ../lib/cluster
load ../lib/resp

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  cluster_up --servers 3 --mdservers 1
  wait_for 30 zkctl table create resp --keyspace hash --buckets 2 --replication quorum --replicas 3 --option redis_format=4
  server up --resp --respgate-arg --timeout=200s
  cluster_env
}
teardown() {
  if [ -n "${WRITERS:-}" ]; then kill "$WRITERS" 2>/dev/null || true; fi
  cat writers.log 2>/dev/null || true
  resp_down
  own_cluster_down
}

moves_over() { (($(cli get moves) + 0 > $1)); }
writers_progress() { wait_for 120 moves_over $(($(cli get moves) + 10)); }

@test "no INCR is lost or repeated, and MGET never sees half of an MSET, across kills, a split and a move" {
  resp_up --timeout 200s --endpoints "$(awk '/^p/ { print "127.0.0.1:" $2 }' "$CLUSTER_DIR/ports" | paste -sd,)"
  spawn writers.log /usr/bin/python3 "$BATS_TEST_DIRNAME/../lib/resp_writers.py" stop "$CANTLE_RESP" "$RESP_URL"
  WRITERS=$SPAWN_PID
  writers_progress
  for name in p1 p2 p3; do
    server kill "$name"
    writers_progress
    server start "$name"
  done
  wait_for 60 splitter split resp key:counter
  writers_progress
  server add server
  zkctl node replace p1 p4
  server kill p2
  writers_progress

  touch stop
  wait "$WRITERS"
  WRITERS=
}

@test "an outage is reported as TRYAGAIN, or as OUTCOMEUNKNOWN if a write was sent" {
  resp_up --timeout 500ms
  URL=$RESP_URL wait_for 60 cli -e set k v
  server kill p1 p2 p3 --signal STOP
  run -0 redis-cli -u "$RESP_URL" <<<$'set k w\nincr n\nget k\nping'
  server kill p1 p2 p3 --signal CONT
  assert_equal "$(grep -oE '^\w+' <<<"$output" | paste -sd' ')" 'OUTCOMEUNKNOWN TRYAGAIN TRYAGAIN PONG'
  assert_equal "$(cli incr n)" 1
}

@test "a gateway whose first write is a MULTI in an outage answers its EXEC with TRYAGAIN" {
  resp_up --timeout 500ms
  URL=$RESP_URL wait_for 60 cli -e get k
  server kill p1 p2 p3 --signal STOP
  run -0 redis-cli -u "$RESP_URL" < <(printf '%s\n' multi 'set k v' exec multi 'eval return 0' 'set k v' exec \
    multi 'eval return 0' nonsense exec)
  server kill p1 p2 p3 --signal CONT
  assert_equal "$(grep -oE '^\w+' <<<"$output" | paste -sd' ')" \
    'OK QUEUED TRYAGAIN OK TRYAGAIN QUEUED TRYAGAIN OK TRYAGAIN ERR EXECABORT'
  assert_equal "$(cli exists k)" 0
}
