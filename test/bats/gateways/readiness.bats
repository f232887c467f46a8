#!/usr/bin/env bats
# Readiness checks of both gateways, and restarts behind the shipped HAProxy configuration.
load ../../lib/cluster
load ../../lib/http
load ../../lib/resp

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  kill_jobs KILL
  [ "${BATS_TEST_COMPLETED:-}" = 1 ] || tail -n 25 ./*.log
  own_cluster_down
}

# both_answer HTTP_STATUS REDIS_REPLY_PREFIX
both_answer() { request "$1" GET "$GATEWAY_URL/v1/ready" && [[ $(URL=$RESP_URL cli ready) == "$2"* ]]; }
both_up() {
  gateway_up "$@"
  resp_up "$@"
}

# bats test_tags=full
@test "gateways are ready while they reach a server, and delay their shutdown only if they are checked" {
  cluster_up --servers 1 --mdservers 1
  both_up
  request 200 GET "$GATEWAY_URL/v1/health"
  gateway_down
  resp_down
  run -1 grep drain_delayed ./*.log

  both_up --drain-delay 5m --drain-seconds 600
  wait_for 30 both_answer 200 OK
  server kill p1
  both_answer 503 'TRYAGAIN the gateway cannot reach'
  request 200 GET "$GATEWAY_URL/v1/health"
  server start p1
  wait_for 30 both_answer 200 OK
  kill "$GATEWAY_PID" "$RESP_PID"
  wait_for 30 both_answer 503 'TRYAGAIN the gateway is shutting down'
  request 200 GET "$GATEWAY_URL/v1/tables"
  assert_equal "$(header Connection)" close
}

# bats test_tags=full
@test "gateways are ready with one silent server, but not if they reach only a server that is cut off" {
  cluster_up --servers 3 --mdservers 1 --partd-arg --session-ms=60000
  both_up --endpoints "$(partd_endpoints)"
  server kill --signal STOP p1
  wait_for 10 both_answer 200 OK
  server kill --signal STOP p2
  wait_for 30 both_answer 503 TRYAGAIN
  server kill --signal CONT p1 p2
  wait_for 30 both_answer 200 OK
}

# start_gateway httpgate|respgate HOST
start_gateway() {
  rm -f "$1.$2.log"
  spawn "$1.$2.log" "$1" run --listen "127.0.0.1:${PORTS[$1.$2]}" --timeout 60s \
    --tls-cert "c/tls/$1.pem" --tls-key "c/tls/$1.key"
  PIDS[$1.$2]=$SPAWN_PID
  wait_for 60 grep ' ready' "$1.$2.log"
}
# backends_are STATUS: in HAProxy's view, all six are.
backends_are() { [ "$(nc -U admin.sock <<<'show stat' | grep -c ",db[123],.*,$1,.*L7")" = 6 ]; }

# bats test_tags=full
@test "behind HAProxy with TLS and roles, a rolling restart fails no request" {
  local -A PORTS PIDS
  local program host port load
  cluster_up --servers 3 --mdservers 1 --http --resp --tls
  zkctl table create t --replication quorum
  zkctl token create app --writer t --writer resp >app.token
  server reload
  sed -e "s|/etc/haproxy/cantle-ca.pem|$CANTLE_TLS_CA|; s|/dev/log|stderr|" \
    -e "s|user haproxy|stats socket unix@admin.sock|; s|group haproxy|maxconn 100|" \
    "$BATS_TEST_DIRNAME/../../../etc/haproxy/haproxy.cfg" >haproxy.cfg
  for program in httpgate:7480 respgate:6379; do
    port=${program#*:} program=${program%:*}
    for host in db1 db2 db3 ''; do
      PORTS[$program.$host]=$(free_port)
      sed -i "s/ $host:$port\b/ 127.0.0.1:${PORTS[$program.$host]}/" haproxy.cfg
      [ -z "$host" ] || start_gateway "$program" "$host"
    done
  done
  spawn haproxy.log /usr/sbin/haproxy -dW -db -f haproxy.cfg
  wait_for 60 backends_are UP
  spawn load.log /usr/bin/python3 "$BATS_TEST_DIRNAME/balanced_load.py" "${PORTS[httpgate.]}" \
    "${PORTS[respgate.]}" "$CANTLE_TLS_CA" app.token
  load=$SPAWN_PID
  wait_for 60 ls {http,redis}_client-{False,True}.started

  for host in db1 db2 db3; do
    kill "${PIDS[httpgate.$host]}" "${PIDS[respgate.$host]}"
    server stop "p${host#db}"
    for program in httpgate respgate; do
      wait "${PIDS[$program.$host]}"
      grep ' stopped' "$program.$host.log"
      start_gateway "$program" "$host"
    done
    server start "p${host#db}"
  done
  touch stop
  wait "$load"
  assert_file_contains haproxy.log "respgate/db. is DOWN.*did not match"
  run -1 grep -E 'denied|hello-refused' c/run/p?.log
  server kill p1 p2 p3
  wait_for 60 backends_are DOWN
}
