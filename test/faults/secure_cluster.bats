#!/usr/bin/env bats
# A cluster as it is deployed: each server in its own network namespace, with host names, ZooKeeper, TLS and roles.
# Skipped where namespaces cannot be created.
# shellcheck disable=SC2030,SC2031  # each test runs in its own process
# bats file_tags=full

load ../lib/cluster
load ../lib/netns
load ../lib/tls

# The certificate rotation alone can take over five minutes on a busy machine.
setup_file() { export BATS_TEST_TIMEOUT=1800; }

setup() {
  net_have || skip "$(net_why)"
  export NET_SESSION_MS=6000
  PKI=$BATS_TEST_TMPDIR/pki
  RPC=$BATS_TEST_DIRNAME/../lib/rpc.py
}

teardown() {
  load_abort
  if [ -n "${WRITER:-}" ]; then : >"$WORK/stop"; { wait "$WRITER" || true; }; fi
  if [ -n "${WORK:-}" ]; then tail "$WORK/commands.log" || true; fi
  net_diagnose
  net_down
}

routegen() { on c "$CANTLE_BIN/routegen" "$@"; }
splitter() { on c "$CANTLE_BIN/splitter" "$@"; }
logged() { grep -qE -- "$2" "$NET_DIR/run/$1".*.log; }

# configure MACHINE CERTIFICATE: CANTLE_CONFIG is the same path everywhere, on a file system of each machine's own.
configure() {
  printf '%s = "%s"\n' tls-ca "$PKI/trusted.pem" tls-cert "$2.pem" tls-key "$2.key" roles-file "$PKI/roles.conf" \
    coord-auth-file "$PKI/zk.auth" | on "$1" tee "$CANTLE_CONFIG" >/dev/null
}

certify_all() { # CA
  local name
  for name in m1 p1 p2 p3 p4 p5; do
    issue "$PKI/$1" "$PKI/by-$1/$name" "DNS:$name.test"
    configure "$name" "$PKI/by-$1/$name"
  done
  issue "$PKI/$1" "$PKI/by-$1/admin"
  configure c "$PKI/by-$1/admin"
}

secure_up() {
  net_machines c m1 zk1 zk2 zk3 p1 p2 p3 p4 p5
  unset CANTLE_TRUSTED_NETWORK
  net_names
  net_start zk1 zk2 zk3
  export CANTLE_COORD=zk://zk1.test,zk2.test,zk3.test CANTLE_CLUSTER=cantle CANTLE_CONFIG=$NET_DIR/sock/cantle.conf
  make_ca "$PKI/ca"
  cp "$PKI/ca.pem" "$PKI/trusted.pem"
  (umask 077 && echo "cantle:$(openssl rand -hex 16)" >"$PKI/zk.auth")
  cat >"$PKI/roles.conf" <<END
[servers]
certificate = m1, p1, p2, p3, p4, p5
user = $UID
server = true

[admin]
certificate = admin
operator = true
writer = "*"

[report]
certificate = report
reader = quorum
END
  certify_all ca
  wait_for 90 zkctl init --if-missing
  net_start m1 p1 p2 p3 r1 r2 r3
  net_ready p1 p2 p3
  zkctl wait node:m1:active --timeout 60s
}

# The subcommands that the demo uses, on these machines.
cantle-local() {
  case $1 in
    add) SERVERS=$((${SERVERS:-3} + 1)) && net_start "p$SERVERS" "r$SERVERS" && net_ready "p$SERVERS" ;;
    kill) net_kill KILL "$2" ;;
    start) net_start "$2" && net_ready "$2" ;;
    stop) net_kill TERM "${@:2}" ;;
    *) return 64 ;;
  esac
}

run_demo() { # REPLICATION
  export RATE=50 TMPDIR=$BATS_TEST_TMPDIR
  # shellcheck source=/dev/null
  source "$BATS_TEST_DIRNAME/../demo/demo.sh"
  set +u +o pipefail
  zkctl table create pkgs --keyspace hash --buckets "${DEMO_BUCKETS:-256}" --replication "$1"
  seq 2000 | sed 's/.*/\nPackage: package-&\nVersion: &/' >"$INPUT"
  partc load pkgs "$INPUT" --format deb822 --timeout 120s
  rebalance_under_load
  [ "$RECORDS" -gt 2000 ]
  zkctl acl check
  run -1 grep -E 'tls-failed|plaintext-listener|"denied"' "$NET_DIR"/run/[mpr]*.log
}

# bats test_tags=slow
@test "the demo's steps pass with a quorum table" {
  secure_up
  run_demo quorum
}

# bats test_tags=slow
@test "the demo's steps pass with a push table" {
  secure_up
  run_demo push
}

as() { CANTLE_TLS_CA=$PKI/trusted.pem CANTLE_TLS_CERT=$1.pem CANTLE_TLS_KEY=$1.key "${@:2}"; } # CERTIFICATE COMMAND...

# refusal_logged CERTIFICATE TEXT: for wait_for, because a server logs only one refusal a second.
refusal_logged() { ! as "$1" on c "$RPC" p1.test:7410 status && logged p1 "tls-failed.*$2"; }

bad_client_certificates_are_refused() {
  issue "$PKI/ca" "$PKI/report"
  issue "$PKI/ca" "$PKI/stranger"
  ISSUED=-9d issue "$PKI/ca" "$PKI/expired/admin"
  issue "$PKI/other" "$PKI/foreign/admin"
  as "$PKI/by-ca/admin" on c "$RPC" p1.test:7410 status >/dev/null
  as "$PKI/report" partc count quorum
  run -77 as "$PKI/report" partc put quorum k v
  run -77 as "$PKI/stranger" partc count quorum
  assert_output --partial "not authenticated"

  run -77 as "$PKI/foreign/admin" partc put quorum k v
  assert_output --partial "refused our certificate because it is not signed by a CA in the peer's --tls-ca"
  wait_for 30 refusal_logged "$PKI/foreign/admin" "'admin' is not signed by a trusted CA .issuer: 'other'"
  run -78 as "$PKI/expired/admin" partc put quorum k v
  assert_output --partial "certificate 'admin' expired on"
  run -1 as "$PKI/expired/admin" on c "$RPC" p1.test:7410 status
  assert_output --partial 'certificate expired'
  wait_for 30 refusal_logged "$PKI/expired/admin" "'admin' expired on"
}

# server_refused CERTIFICATE TEXT: partd does not start with it, and a client refuses another server that presents it.
server_refused() {
  run -78 as "$1" on p4 timeout 60 "$CANTLE_BIN/partd" run --id p4 --data-dir "$NET_DIR/p4" --listen p4.test:7410 \
    --socket "$NET_DIR/sock/p4.sock"
  assert_output --partial "$2"
  net_run p4 openssl s_server -4 -accept 7410 -www -cert "$1.pem" -key "$1.key"
  wait_for 30 on c nc -z p4.test 7410
  run -69 partc status --at p4.test:7410
  assert_output --partial "TLS with p4.test:7410: the peer's $2"
  net_kill TERM p4
}

bad_server_certificates_are_refused() {
  ISSUED=-9d issue "$PKI/ca" "$PKI/expired/p4" DNS:p4.test
  issue "$PKI/other" "$PKI/foreign/p4" DNS:p4.test
  server_refused "$PKI/expired/p4" "certificate 'p4' expired on"
  server_refused "$PKI/foreign/p4" "certificate 'p4' is not signed by a trusted CA (issuer: 'other')"
  server_refused "$PKI/by-ca/p5" "certificate 'p5' is not valid for p4.test (subject alternative names: p5.test)"
}

reloads() { cat "$NET_DIR/run/$1".*.log | grep -c ' reloaded ' || true; }
reloaded_since() { [ "$(reloads "$1")" -gt "$2" ]; }

# After each reload, a new client makes new connections.
reload_all() {
  local name before
  for name in m1 p1 r1 p2 r2 p3 r3; do
    before=$(reloads "$name")
    net_kill HUP "$name"
    wait_for 30 reloaded_since "$name" "$before"
    if [[ $name != r* ]]; then partc status --server "$name" >/dev/null; fi
  done
  load_continues
}

@test "bad certificates are refused, and the CA and all certificates rotate under load with no failed request" {
  secure_up
  make_ca "$PKI/other"
  make_ca "$PKI/next"
  for kind in push quorum; do zkctl table create "$kind" --keyspace range --replication "$kind"; done
  bad_client_certificates_are_refused
  bad_server_certificates_are_refused

  for kind in push quorum; do load_start "$kind" client; done
  cat "$PKI/next.pem" >>"$PKI/trusted.pem"
  reload_all
  # partc cannot reload, so these clients are replaced by ones with the new CA.
  certify_all next
  for kind in push quorum; do
    zkctl table create "new-$kind" --keyspace range --replication "$kind"
    load_start "new-$kind" client
    load_stop "$kind"
  done
  reload_all
  cp "$PKI/next.pem" "$PKI/trusted.pem"
  reload_all
  for at in m1.test:7400 p{1,2,3}.test:7410; do run -77 as "$PKI/by-ca/admin" partc status --at "$at"; done

  # The links between servers work with the new certificates too.
  net_kill TERM p2
  load_continues
  net_start p2
  net_ready p2
  splitter split new-quorum 1 --timeout 60s
  for kind in push quorum; do load_stop "new-$kind"; done
}

plaintext_up() {
  net_machines c m1 p1 p2
  net_names
  export CANTLE_COORD=file://$NET_DIR/coord CANTLE_CLUSTER=cantle
  zkctl init
}

set_addresses() { # MACHINE IP...
  local others
  others=$(grep -v " $1.test" "$NET_DIR/hosts")
  { echo "$others" && printf "%s $1.test\n" "${@:2}"; } >"$NET_DIR/hosts"
}

@test "running clients and servers follow a host name to a new address" {
  plaintext_up
  net_start m1 p1 p2 r1 r2
  net_ready p1 p2
  zkctl wait node:m1:active --timeout 60s
  zkctl table create t --keyspace range --replication push --replicas 2
  load_start t client
  net_kill TERM p1 p2
  # The first address of each name is dead: one is silent, and the other refuses connections.
  set_addresses p1 "$NET_SUBNET.200" "$NET_SUBNET.121"
  set_addresses p2 "$(net_ip m1)" "$NET_SUBNET.122"
  for n in 1 2; do on "p$n" ip addr add "$NET_SUBNET.12$n/24" dev eth0; done
  net_start p1 p2
  net_ready p1 p2
  logged p1 "listening at=$NET_SUBNET.121:7410"
  load_continues
  load_stop t
}

@test "an unknown name is reported, and a resolver that hangs does not block the event loop" {
  plaintext_up
  run -69 partc status --at nowhere.test:7410
  assert_output --partial 'cannot resolve host name nowhere.test'
  mkfifo "$NET_DIR/hanging"
  on c mount --bind "$NET_DIR/hanging" /etc/hosts
  run -69 on c timeout 60 "$CANTLE_BIN/partc" status --at p1.test:7410 --timeout 300ms
  assert_output --partial 'timed out connecting to p1.test:7410'
}

@test "a wildcard is never advertised, and listening beyond loopback without TLS warns" {
  plaintext_up
  local -A flags=([p1]='--listen :7410' [p2]='--listen p2.test:7410 --advertise 0.0.0.0:7410')
  for name in p1 p2; do
    # shellcheck disable=SC2086  # several flags
    net_run "$name" partd run --id "$name" --data-dir "$NET_DIR/$name" --socket "$NET_DIR/sock/s" ${flags[$name]}
    net_ready "$name"
    run -0 zkctl node show "$name"
    assert_output --partial "$(net_ip "$name"):7410"
    partc status --server "$name"
    logged "$name" advertise-guessed
    logged "$name" plaintext-listener
  done
}

@test "servers start and clients connect although every lookup waits for a silent name server" {
  plaintext_up
  cd "$BATS_TEST_TMPDIR"
  gcc -shared -fPIC -o slow.so -x c - <<'END'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <unistd.h>
int getaddrinfo(const char* host, void* service, void* hints, void* list) {
  if (host && strstr(host, ".test")) sleep(5);
  return ((typeof(&getaddrinfo))dlsym(RTLD_NEXT, "getaddrinfo"))(host, service, hints, list);
}
END
  net_start m1
  LD_PRELOAD=$PWD/slow.so net_start p1
  net_ready p1
  LD_PRELOAD=$PWD/slow.so zkctl wait node:m1:active --timeout 60s
  zkctl table create t --replication quorum --replicas 1
  LD_PRELOAD=$PWD/slow.so partc --endpoints p1.test:7410 put t k v
  assert_equal "$(partc get t k)" v
}
