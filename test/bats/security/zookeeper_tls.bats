#!/usr/bin/env bats
# TLS to a ZooKeeper ensemble that runs from the files of zkctl setup, in a network namespace because its ports are fixed.
load ../../lib/cluster
load ../../lib/recovery
load ../../lib/zk.sh

setup() {
  zk_have || skip "needs Java and ZooKeeper"
  unshare -rn true || skip "needs user namespaces"
  cd "$BATS_TEST_TMPDIR" || return
  unset CANTLE_COORD CANTLE_CLUSTER
  background namespace.log unshare -rn sh -c 'ip link set lo up && echo ready && exec sleep infinity'
  wait_for 30 grep ready namespace.log
  INSIDE=(nsenter -t "$SPAWN_PID" -U -n --preserve-credentials)
}
teardown() { stop_background; }

inside() { "${INSIDE[@]}" "$@"; }
# write_site DIRECTORY HOST...: the members share one loopback interface here.
write_site() {
  env -u CANTLE_CONFIG zkctl setup "$@" --user 0 --config-dir "$PWD/$1/hosts/$2" --no-metrics
  sed -Ei 's/=([^:]+)(.*);127.0.0.1:/=\1\2;\1:/' "$1"/hosts/*/zoo.members
  export CANTLE_CONFIG=$PWD/$1/admin.conf
}
# start_member DIRECTORY ID HOST
start_member() {
  mkdir "$1/zk$2"
  background "$1-zk$2.log" "${INSIDE[@]}" env -C "$1/zk$2" RUNTIME_DIRECTORY= \
    JAVA_TOOL_OPTIONS='-Xmx128m -XX:TieredStopAtLevel=1' bash "$PWD/$1/hosts/$3/zoo.sh" start "$PWD/$1/hosts/$3" "$2" "$3"
}
has_mode() { printf srvr | inside nc -w 5 "$1" 2182 | grep "^Mode: $2"; }
# start_server DIRECTORY HOST PROGRAM [FLAG...]
start_server() {
  background "$1-$3.log" "${INSIDE[@]}" "$3" run -c "$1/hosts/$2/cantle.conf" --id "${3:0:1}1" --data-dir "$PWD/$1/$3" \
    --socket "$PWD/$1/${3:0:1}.sock" "${@:4}"
}
# refuses NAME FLAG...: each client waits for its whole timeout, so they run side by side.
refuses() {
  background "$1.log" "${INSIDE[@]}" bash -c 'zkctl cat format "$@"; echo "status $?"' bash "${@:2}"
}
ended() { wait_for 60 grep -x "status $2" "$1.log"; }

@test "a site's ZooKeeper serves only clients with TLS and a certificate, and still needs its password" {
  env -u CANTLE_CONFIG zkctl setup other localhost
  write_site site localhost
  # The form "EC PRIVATE KEY", which ZooKeeper itself cannot read.
  openssl ec -in site/certs/localhost.key >site/hosts/localhost/host.key
  start_member site 1 localhost
  wait_for 120 has_mode localhost leader
  inside zkctl init
  refuses plaintext --config /dev/null --coord zk://localhost
  refuses loopback --config /dev/null --coord zk://localhost:2182
  refuses stranger --tls-cert other/certs/admin.pem --tls-key other/certs/admin.key
  refuses impostor --tls-ca other/certs/ca.pem
  refuses misnamed --coord zks://127.0.0.1

  seq 20000 >large
  inside zkctl set large "$(<large)" --create
  inside zkctl cat large | diff large -
  run -77 inside zkctl set large small --coord-auth-file other/zk.auth
  run -64 inside zkctl cat format --config /dev/null --coord zks://localhost
  assert_output --partial 'set --tls-ca'
  # As a mirror does that has stored the URL.
  inside zkctl cat format --coord zk://localhost
  inside zkctl status --json | jq -e '.zookeeper[0].mode == "leader"'

  # A process that stops ends its session at once.
  start_server site localhost mdserver --session-ms 60000
  inside zkctl wait node:m1:active --timeout 2m
  kill "$SPAWN_PID"
  inside zkctl wait node:m1:gone --timeout 30s

  ended plaintext 69
  ended loopback 69
  ended stranger 77
  ended impostor 69
  ended misnamed 69
  grep "the peer's certificate" impostor.log
  grep "the peer's certificate" misnamed.log
  grep -x forceSnapshotSync=true site/zk1/zoo.cfg
}

@test "ZooKeeper keeps at most 16 handshakes waiting when it requires TLS" {
  write_site site localhost
  start_member site 1 localhost
  wait_for 120 has_mode localhost leader
  grep -x secureClientPort=2181 site/zk1/zoo.cfg
  inside zkctl init
  background silent.log "${INSIDE[@]}" /usr/bin/python3 -uc '
import select, socket
waiting = [socket.create_connection(("127.0.0.1", 2181)) for _ in range(40)]
while True:
    for closed in select.select(waiting, [], [])[0]:
        waiting.remove(closed)
        print(len(waiting), "waiting")'
  wait_for 8 grep -x '16 waiting' silent.log # before Netty's own limit of 10 seconds closes them
  crash "$SPAWN_PID"
  inside zkctl cat format
}

# bats test_tags=full
@test "ZooKeeper serves with every kind of host key that a deploy accepts" {
  local make_key file
  write_site site localhost
  printf '%s\n' subjectAltName=DNS:localhost extendedKeyUsage=serverAuth,clientAuth >extensions
  for make_key in 'genrsa -traditional' 'ecparam -name secp384r1 -genkey' 'genpkey -algorithm ed25519' \
    'ecparam -name secp521r1 -genkey' 'genpkey -algorithm rsa-pss'; do
    echo "$make_key"
    # shellcheck disable=SC2086  # several words
    printf %s "$(openssl $make_key)" >site/certs/localhost.key # without the last newline
    openssl req -new -key site/certs/localhost.key -subj /CN=localhost |
      openssl x509 -req -CA site/certs/ca.pem -CAkey site/certs/ca.key -extfile extensions >site/certs/localhost.pem
    for file in key pem; do cp "site/certs/localhost.$file" "site/hosts/localhost/host.$file"; done
    rm -rf site/zk1
    start_member site 1 localhost
    wait_for 120 has_mode localhost leader
    inside zkctl init --tls-cert site/certs/localhost.pem --tls-key site/certs/localhost.key
    crash "$SPAWN_PID"
  done
}

# bats test_tags=full
@test "a session with TLS leaves a silent or dead member long before the client library would" {
  local pids=() n signal
  write_site site 127.0.0.{1,2,3}
  for n in 1 2 3; do
    start_member site $n 127.0.0.$n
    pids[n]=$SPAWN_PID
  done
  wait_for 120 inside zkctl init --if-missing
  # The library would wait for 40 seconds.
  start_server site 127.0.0.1 mdserver --session-ms 60000
  local mdserver=$SPAWN_PID
  inside zkctl wait node:m1:active --timeout 2m
  member() { inside ss -Htnp state established 'dport = 2181' | grep "pid=$mdserver," | grep -oP '\d(?=:2181)' | sort -u; }
  uses_one_but() { [[ $(member) == [^$1] ]]; }
  for signal in STOP KILL; do
    for n in 1 2 3; do wait_for 120 has_mode 127.0.0.$n ''; done
    wait_for 60 uses_one_but 0
    n=$(member)
    kill -s $signal "${pids[n]}"
    wait_for 25 uses_one_but "$n"
    [ $signal = KILL ] || kill -s CONT "${pids[n]}"
  done
  grep coord.silent site-mdserver.log
  run -1 grep -i expired site-mdserver.log
}

# bats test_tags=full,timed
@test "members with TLS replace a silent leader after one syncLimit, not two" {
  local pids=() n leader
  write_site site 127.0.0.{1,2,3}
  sed -i 's/^syncLimit=.*/syncLimit=40/' site/hosts/*/zoo.cfg # 10 seconds
  for n in 1 2 3; do
    start_member site $n 127.0.0.$n
    pids[n]=$SPAWN_PID
  done
  for n in 1 2 3; do wait_for 120 has_mode 127.0.0.$n ''; done
  for n in 1 2 3; do if has_mode 127.0.0.$n leader; then leader=$n; fi; done
  has_new_leader() { has_mode 127.0.0.$((leader % 3 + 1)) leader || has_mode 127.0.0.$(((leader + 1) % 3 + 1)) leader; }
  kill -s STOP "${pids[leader]}"
  wait_for 18 has_new_leader
}

# bats test_tags=full
@test "a mirror reaches the ZooKeeper of a site with another CA" {
  local site n=0
  for site in east west; do
    n=$((n + 1))
    write_site $site 127.0.0.$n --mirror
    start_member $site 1 127.0.0.$n
    wait_for 120 inside zkctl init --if-missing
    for program in mdserver partd; do start_server $site 127.0.0.$n $program --tcp-only; done
    inside zkctl wait node:m1:active node:p1:ready --timeout 2m
  done
  inside zkctl -c east/admin.conf table create t --replicas 1
  for scheme in zks zk; do
    inside partc -c east/admin.conf put t k $scheme
    inside partc mirror run mirror --once --from $scheme://127.0.0.1 --from-token-file east/mirror/token \
      --from-tls-ca east/mirror/ca.pem --from-tls-cert east/mirror/mirror.pem --from-tls-key east/mirror/mirror.key
    assert_equal "$(inside partc get t k)" $scheme
  done
}
