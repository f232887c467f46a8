#!/usr/bin/env bats
# A daemon listens beyond loopback only with TLS and credentials, or with --trusted-network.
load ../../lib/cluster
load ../../lib/tls

AT=192.0.2.1

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CANTLE_CONFIG=/dev/null CANTLE_COORD=file://$PWD/coord no_proxy='*'
  echo the-shared-secret >token
  TLS=(--tls-ca ca.pem --tls-cert host.pem --tls-key host.key)
}
teardown() {
  kill_jobs TERM
  if [ "${BATS_TEST_COMPLETED:-}" != 1 ]; then tail -n 10 ./*.log || true; fi
}

# Sets INSIDE to a command prefix for a new network namespace, which has the address AT.
private_network() {
  if ! type -P ip nsenter >/dev/null || ! unshare --net true; then skip "needs root, ip and network namespaces"; fi
  spawn net.log unshare --net sh -c "ip link set lo up && ip address add $AT/32 dev lo && echo ready && exec sleep 600"
  wait_for 10 grep ready net.log
  INSIDE=(nsenter --net --target "$SPAWN_PID")
  make_ca ca
  issue ca host "IP:$AT,IP:127.0.0.1"
  zkctl init
}
inside() { timeout 60 "${INSIDE[@]}" "$@"; }
start() { # PROGRAM FLAG...
  spawn "$1.log" "${INSIDE[@]}" "$1" run "${@:2}"
  wait_for 60 grep -q ' ready' "$1.log"
}
start_partd() {
  start partd --id p1 --data-dir p1 --socket "$PWD/p1.sock" "$@"
  PARTD=$SPAWN_PID
}
refused() { # TEXT COMMAND...
  run -78 "${@:2}"
  assert_output --partial "$1"
  assert_output --partial --trusted-network
}

@test "the configuration check refuses every unprotected port beyond loopback" {
  local program flag
  for program in partd mdserver replpush httpgate respgate; do
    refused "--listen $AT:1 would let other hosts connect without TLS" "$program" config --listen "127.0.0.1:1,$AT:1"
    "$program" config --listen '127.0.0.2:1,[::1]:1,localhost:1'
    "$program" config --listen "$AT:1" "${TLS[@]}"
  done
  for flag in cluster cluster-replica sentinel replica; do
    refused "--$flag-listen" respgate config "--$flag-listen" '[::]:1'
  done
  respgate config --cluster-listen :1 --resp-cert host.pem --resp-key host.key

  refused 'without TLS' partd config --listen :1 --token-file token
  refused 'without TLS' partd config --listen :1 "${TLS[@]}" --tls-mode prefer
  refused 'without credentials' partd config --listen :1 "${TLS[@]}" --tls-client-auth optional
  partd config --listen :1 "${TLS[@]}" --tls-client-auth optional --token-file token
  partd config --listen :1 "${TLS[@]}" --tls-client-auth optional --roles-file roles.conf

  for program in partd mdserver replpush httpgate respgate routegen splitter; do
    refused 'a client certificate' "$program" config --metrics-listen :1 "${TLS[@]}" --tls-client-auth optional
    "$program" config --metrics-listen :1 "${TLS[@]}"
  done

  partd config --listen :1 --trusted-network
  CANTLE_TRUSTED_NETWORK=true partd config --listen :1
  echo 'trusted-network = true' >conf
  partd config --listen :1 --config conf
  CANTLE_TRUSTED_NETWORK=false refused 'without TLS' partd config --listen :1 --config conf
}

@test "daemons do not start unprotected beyond loopback, unless the network is trusted" {
  private_network
  local program
  for program in partd mdserver replpush; do
    refused 'without TLS' inside "$program" run --id p1 --data-dir p1 --socket "$PWD/s" --listen "$AT:7410"
  done
  refused --https-cert inside httpgate run --listen 0.0.0.0:7480
  refused --resp-cert inside respgate run --listen 0.0.0.0:6379
  refused --metrics-listen inside routegen watch --metrics-listen "$AT:7540"
  refused --metrics-listen inside splitter auto --metrics-listen "$AT:7530"
  start_partd --listen "$AT:7410" --trusted-network
  inside partc status --at "$AT:7410"
}

# bats test_tags=full
@test "a socket from the service manager follows the rule too" {
  type -P systemd-socket-activate >/dev/null || skip "needs systemd-socket-activate"
  private_network
  spawn partd.log "${INSIDE[@]}" systemd-socket-activate -l "$AT:7410" "$CANTLE_BIN/partd" run --id p1 --data-dir p1 \
    --coord "$CANTLE_COORD" --config /dev/null
  wait_for 10 grep Listening partd.log
  run ! inside partc status --at "$AT:7410" --timeout 2s
  wait_for 30 grep -- --trusted-network partd.log
}

@test "a gateway with TLS does not open a cluster that requires no token" {
  private_network
  local https=(--listen "$AT:7480" --https-cert host.pem --https-key host.key)
  status_of_tables() { inside curl -s --cacert ca.pem -o /dev/null -w '%{http_code}' "$@" "https://$AT:7480/v1/tables"; }
  answers() { [ "$(status_of_tables "${@:2}")" = "$1" ]; }
  start_partd
  refused 'the cluster requires none' inside httpgate run "${https[@]}"
  refused 'the cluster requires none' inside respgate run --listen "$AT:6379" --resp-cert host.pem --resp-key host.key \
    --endpoints 127.0.0.1:7410

  # It starts while the cluster is down, and must then refuse every caller.
  kill "$PARTD"
  wait "$PARTD"
  start httpgate "${https[@]}" --endpoints 127.0.0.1:7410
  start_partd
  wait_for 30 answers 403
  wait_for 30 answers 403 -H 'Authorization: Bearer any'

  kill "$PARTD"
  wait "$PARTD"
  start_partd --token-file token
  wait_for 30 answers 401
  wait_for 30 answers 200 -H 'Authorization: Bearer the-shared-secret'
  start respgate --listen "$AT:6379" --resp-cert host.pem --resp-key host.key
}

@test "a client without TLS settings keeps its token from a port that requires TLS" {
  private_network
  relay() { # PORT TO: records what clients send in the file PORT
    spawn "relay$1.log" "${INSIDE[@]}" socat -d -d -r "$1" "TCP-LISTEN:$1,fork" "TCP:$2"
    wait_for 10 grep listening "relay$1.log"
  }
  start_partd --listen "$AT:7410" --token-file token "${TLS[@]}"
  start respgate --token-file token "${TLS[@]}"
  relay 7000 "$AT:7410"
  relay 7001 127.0.0.1:6379
  run ! inside partc status --at "$AT:7000" --token-file token
  assert_output --partial 'requires TLS'
  run ! inside respgate export dump.rdb --gateway "redis://$AT:7001" --token-file token
  grep -a hello 7000
  run -1 grep -a the-shared-secret 7000 7001

  kill "$PARTD"
  wait "$PARTD"
  start_partd --listen "$AT:7410" --token-file token --trusted-network
  inside partc status --at "$AT:7000" --token-file token
  run -77 inside partc status --at "$AT:7000"
}

@test "a web page cannot read the metrics on loopback through a name of its own" {
  zkctl init
  local port
  port=$(free_port)
  spawn routegen.log routegen watch --metrics-listen "127.0.0.1:$port"
  wait_for 30 curl -sf "http://localhost:$port/metrics"
  run -0 curl -s -w '%{http_code}' -H 'Host: page.example' "http://127.0.0.1:$port/metrics"
  assert_output --partial 403
  refute_output --partial cantle_build_info
}
