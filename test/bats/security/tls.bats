#!/usr/bin/env bats
# TLS and host names on one machine. test/faults/secure_cluster.bats covers several hosts.
# shellcheck disable=SC2030,SC2031  # each test runs in its own process

load ../../lib/cluster
load ../../lib/man/examples
load ../../lib/tls

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  TLS=$CLUSTER_DIR/tls
  RPC=$BATS_TEST_DIRNAME/../../lib/rpc.py
  cd "$BATS_TEST_TMPDIR" || return
}

teardown() {
  load_abort
  own_cluster_down
}

port_of() { awk -v name="$1" '$1 == name { print $2 }' "$CLUSTER_DIR/ports"; }
address_of() { echo "127.0.0.1:$(port_of "$1")"; }

s_client() { # NAME ARG...
  openssl s_client -connect "$(address_of "$1")" -CAfile "$TLS/ca.pem" -cert "$TLS/admin.pem" -key "$TLS/admin.key" \
    -verify_return_error -verify_ip 127.0.0.1 "${@:2}" </dev/null
}
served_certificate() { s_client "$1" 2>/dev/null | openssl x509; }

@test "every program works in a local cluster with TLS and roles, and --purge removes the keys" {
  cluster_up --servers 3 --mdservers 1 --tls --tcp-only --roles --auto
  assert_equal "$(zkctl node show p1 --json | jq -r '.. | .unix? // empty')" ''
  records input 200 5000
  for kind in push quorum; do zkctl table create "$kind" --keyspace range --replication "$kind"; done
  server stop p3
  for kind in push quorum; do partc load "$kind" input --format tsv --timeout 60s; done
  server start p3
  for kind in push quorum; do
    splitter split "$kind" 1 --timeout 60s
    verified "$kind" --against input --format tsv
  done
  server reload
  run -1 grep -E 'tls-failed|plaintext-listener' "$CLUSTER_DIR"/run/*.log
  assert_equal "$(stat -c %a "$TLS"/*.key "$CLUSTER_DIR"/*.token | sort -u)" 600
  server down --purge
  assert_not_exists "$CLUSTER_DIR"

  cluster_up --servers 1 --mdservers 1
  assert_equal "${CANTLE_TLS_CA:-}${CANTLE_TOKEN_FILE:-}" ''
  partc status --at "$(address_of p1)"
}

# bats test_tags=full
@test "outside clients get TLS 1.3, and clients without it are told what is missing" {
  local metrics
  metrics=127.0.0.1:$(free_port)
  cluster_up --servers 1 --mdservers 1 --tls --tcp-only --partd-arg "--metrics-listen=$metrics"
  zkctl table create t --keyspace range --replication push --replicas 1
  for name in p1 m1; do
    run -0 s_client "$name" -brief
    assert_line 'Protocol version: TLSv1.3'
    run -1 s_client "$name" -tls1_2
    assert_output --partial 'alert protocol version'
    assert_equal "$("$RPC" "$(address_of "$name")" status | jq -r .server)" "$name"
  done
  run -77 timeout 60 partc put t k v --tls-mode off --timeout 10m # a refusal is not retried
  assert_output --partial 'requires TLS; set --tls-ca'
  run -77 env -u CANTLE_TLS_CERT -u CANTLE_TLS_KEY partc put t k v
  assert_output --partial 'requires a client certificate'
  run ! zkctl table create u --replicas 1 --tls-mode off
  assert_output --partial 'requires TLS; set --tls-ca'
  make_ca ./other
  run ! zkctl table create u --replicas 1 --tls-ca other.pem --timeout 2s
  assert_output --partial 'is not signed by a trusted CA'
  run -69 partc put t k v --tls-ca other.pem --timeout 2s
  assert_output --partial 'is not signed by a trusted CA'

  run -0 curl -sS --noproxy '*' --cacert "$TLS/ca.pem" --cert "$TLS/admin.pem" --key "$TLS/admin.key" "https://$metrics/metrics"
  assert_output --partial '# TYPE cantle_'
  run -0 curl -sS --noproxy '*' "http://$metrics/metrics"
  assert_output 'This port requires TLS; use https://'
}

# bats test_tags=full
@test "SIGHUP installs a new certificate, and keeps the old one if the new one is unusable" {
  cluster_up --servers 1 --mdservers 1 --tls
  for name in p1 m1; do issue "$TLS/ca" "$TLS/$name" IP:127.0.0.1; done
  server reload
  for name in p1 m1; do assert_equal "$(served_certificate "$name")" "$(<"$TLS/$name.pem")"; done
  cp "$TLS/p1.pem" good.pem
  truncate -s 200 "$TLS/p1.pem"
  run -1 server reload
  assert_output --partial "cannot load --tls-cert $TLS/p1.pem"
  ISSUED=-9d issue "$TLS/ca" "$TLS/p1" IP:127.0.0.1
  run -1 server reload
  assert_output --partial "certificate 'p1' expired on"
  assert_equal "$(served_certificate p1)" "$(<good.pem)"
}

# bats test_tags=full
@test "the certificates from the manual's example are accepted" {
  run_example cantle-security.7 Certificates db1.example.com localhost
  cluster_up --servers 1 --mdservers 1
  server stop p1
  server start p1 -- --tls-ca ca.pem --tls-cert db1.pem --tls-key db1.key --tls-mode allow \
    --advertise "localhost:$(port_of p1)"
  export CANTLE_TLS_CA=ca.pem CANTLE_TLS_CERT=admin.pem CANTLE_TLS_KEY=admin.key
  partc status --at "localhost:$(port_of p1)"
  run -69 partc status --at "$(address_of m1)"
  assert_output --partial 'the peer does not use TLS'
}

restart_with() { # MODE
  server up --tls-mode "$1"
  for name in m1 m2 m3 p1 r1 p2 r2 p3 r3; do
    server stop "$name"
    server start "$name"
  done
  load_continues
}

# bats test_tags=full
@test "TLS is turned on under load, and no request fails" {
  cluster_up --servers 3 --tcp-only
  for kind in push quorum; do
    for client in old new; do zkctl table create "$client-$kind" --keyspace range --replication "$kind"; done
    load_start "old-$kind"
  done
  restart_with allow
  restart_with prefer
  cluster_env
  for kind in push quorum; do
    load_start "new-$kind"
    load_stop "old-$kind"
  done
  restart_with require
  for kind in push quorum; do load_stop "new-$kind"; done
  run -1 grep tls-failed "$CLUSTER_DIR"/run/*.log
  for name in m1 m2 m3 p1 p2 p3; do run -77 partc status --at "$(address_of "$name")" --tls-mode off; done
}

# bats test_tags=full
@test "a server that advertises a host name is reached over TCP and catches up" {
  cluster_up --servers 3 --mdservers 1 --tcp-only
  zkctl table create t --keyspace range --replication push
  server stop p2
  partc put t k v
  run -1 server start p2 -- --advertise 'no port'
  assert_output --partial "--advertise: address 'no port'"
  server start p2 -- --advertise "localhost:$(port_of p2)"
  run -0 zkctl node show p2
  assert_output --partial "localhost:$(port_of p2)"
  partc status --server p2
  verified t
  run -0 env -u CANTLE_COORD partc get t k --endpoints "localhost:$(port_of p2)"
  assert_output v
}
