#!/usr/bin/env bats
# The other users of a machine get nothing from a local cluster, or from daemons without credentials.
load ../../lib/cluster
load ../../lib/zk.sh

setup() {
  setpriv --reuid 65534 true || skip "needs root, for setpriv"
  # Bats' own directories are closed to other users, which would hide a fault.
  TOP=$(mktemp -d)
  chmod 755 "$TOP"
  cd "$TOP" || return
  umask 022
  cp "$CANTLE_BIN/partc" .
  export CLUSTER_DIR=$TOP/c
  SMALL=(--servers 1 --mdservers 1)
}
teardown() {
  kill_jobs TERM
  if [ -f run.log ]; then cat run.log; fi
  own_cluster_down
  rm -rf -- "${TOP:-}"
}

STRANGER=(setpriv --reuid 65534 --regid 65534 --clear-groups env -i CANTLE_CONFIG=/dev/null)
stranger() { "${STRANGER[@]}" timeout 20 "$@"; }
port() { awk -v name="$1" -v column="${2:-2}" '$1 == name { print $column }' c/ports; }
readable_files() { stranger find c -type f -readable 2>/dev/null || true; }
# is_hung_up_on PORT [PREFIX...]: a server that has admitted a silent client waits for it.
is_hung_up_on() { "${@:2}" timeout 2 socat -u "TCP:127.0.0.1:$1" /dev/null; }

# by_hand PROGRAM FLAG...: starts a daemon without security flags. Sets PORT and SPAWN_PID.
by_hand() {
  spawn "$1.log" "${OWNER[@]}" "$1" run --listen 127.0.0.1:0 "${@:2}"
  wait_for 60 grep -q ' ready' "$1.log"
  PORT=$(grep -m1 -oP '127\.0\.0\.1:\K[1-9]\d*' "$1.log")
}
# servers_by_hand: as in the tutorial, as user 54321, and with the table t. Sets PARTD and PARTD_PORT.
servers_by_hand() {
  unset "${!CANTLE_LOCAL@}" CANTLE_OWNER_ONLY
  mkdir bin
  cp "$CANTLE_BIN"/{mdserver,partd,httpgate,zkctl} bin
  install -d -o 54321 -g 65534 -m 770 home home/coord
  OWNER=(setpriv --reuid 54321 --regid 65534 --clear-groups env -i PATH="$TOP/bin:/usr/bin:/bin"
    CANTLE_CONFIG="$TOP/conf" CANTLE_COORD="file://$TOP/home/coord")
  touch conf
  "${OWNER[@]}" zkctl init
  by_hand mdserver --id m1 --data-dir home/m1 --socket "$TOP/home/m1.sock"
  MDSERVER=$SPAWN_PID MDSERVER_PORT=$PORT
  by_hand partd --id p1 --data-dir home/p1 --socket "$TOP/home/p1.sock"
  PARTD=$SPAWN_PID PARTD_PORT=$PORT
  "${OWNER[@]}" zkctl table create t
  ./partc -c /dev/null --endpoints "127.0.0.1:$PARTD_PORT" put t card 4111
}
kernel_keeps_owner_after_close() {
  setpriv --reuid 54321 /usr/bin/python3 - <<'END'
import socket, sys
listener = socket.create_server(("127.0.0.1", 0))
client = socket.create_connection(listener.getsockname())
client.setblocking(False)
try:
    while True:  # unsent data keeps the closed socket in its state
        client.send(b"x" * 65536)
except BlockingIOError:
    address = "0100007F:%04X" % client.getsockname()[1]
client.close()
sys.exit(not any(row[1] == address and row[7] == "54321" for row in map(str.split, open("/proc/net/tcp"))))
END
}
# stranger_reads PORT CURL_ARG...: through httpgate.
stranger_reads() { [ "$(stranger curl -s "http://127.0.0.1:$1/v1/tables/t/records/card" "${@:2}")" = 4111 ]; }

@test "daemons that are started by hand serve other users only with credentials or --all-users" {
  servers_by_hand
  run ! stranger ./partc --endpoints "127.0.0.1:$PARTD_PORT" get t card --timeout 1s
  assert_output --partial --all-users
  run ! stranger ./partc --endpoints "unix:$TOP/home/p1.sock" get t card --timeout 1s # although it has the group
  grep 'other-user-refused.*user=65534' partd.log
  is_hung_up_on "$MDSERVER_PORT" stranger

  by_hand httpgate --all-users
  stranger_reads "$PORT"
  by_hand httpgate
  run ! stranger_reads "$PORT"
  assert_equal "$("${OWNER[@]}" curl -s "http://127.0.0.1:$PORT/v1/tables/t/records/card")" 4111

  # With roles, the servers tell the users apart, and the gateway needs no setting to learn that.
  printf '[servers]\nuser = "54321"\nserver = true\n[app]\ntoken-sha256 = "%s"\nreader = "t"\n' \
    "$(printf secret | sha256sum | cut -c1-64)" >roles.conf
  echo "roles-file = \"$TOP/roles.conf\"" >conf
  kill -HUP "$MDSERVER" "$PARTD"
  wait_for 30 stranger_reads "$PORT" -H 'Authorization: Bearer secret'
  run ! stranger_reads "$PORT"
}

# bats test_tags=full
@test "--trusted-network does not admit the other users of this host" {
  unshare --net true || skip "needs a network namespace"
  cluster_up "${SMALL[@]}"
  # shellcheck disable=SC2016  # for the inner shell
  run -0 env -u CANTLE_OWNER_ONLY unshare --net bash -ec 'ip link set lo up && ip address add 192.0.2.1/32 dev lo
    httpgate run --listen 0.0.0.0:7480 --trusted-network --endpoints "unix:$CLUSTER_DIR/run/p1.sock" 2>gateway.log &
    trap "kill $!" EXIT
    curl -sf --noproxy "*" --retry 30 --retry-delay 1 --retry-all-errors http://192.0.2.1:7480/v1/health >/dev/null
    for host in 127.0.0.1 192.0.2.1; do "$@" curl -s "http://$host:7480/v1/health" || echo refused; done' - "${STRANGER[@]}"
  assert_output $'refused\nrefused'
}

@test "the owner's request runs even if its sender closes at once, or else the refusal is logged" {
  cluster_up "${SMALL[@]}" --http
  zkctl table create t
  curl -sf --noproxy '*' -X POST "$CANTLE_HTTP/v1/tables/t/incr/visits?by=0"
  local send
  send="printf 'POST /v1/tables/t/incr/visits?by=%d HTTP/1.0\r\n\r\n' \$0 >/dev/tcp/127.0.0.1/$(port httpgate)"
  server kill httpgate --signal STOP
  stranger bash -c "$send" 100
  bash -c "$send" 1
  server kill httpgate --signal CONT
  wait_for 30 grep other-user-refused c/run/httpgate.log
  if ! kernel_keeps_owner_after_close; then
    grep 'other-user-refused.*user=unknown' c/run/httpgate.log
    return
  fi
  grep 'other-user-refused.*user=65534' c/run/httpgate.log
  has_one_visit() { [ "$(partc get t visits)" = 1 ]; }
  wait_for 30 has_one_visit
}

@test "libcantle sends nothing to another user's server if CANTLE_OWNER_ONLY is set" {
  use_python_package
  servers_by_hand
  local put="import cantle; cantle.Client('127.0.0.1:$PARTD_PORT', timeout=1).put('t', 'card', 'changed')"
  CANTLE_OWNER_ONLY=true run -1 "$PYTHON" -c "$put"
  assert_output --partial 'belongs to user 54321'
  assert_equal "$(./partc -c /dev/null --endpoints "127.0.0.1:$PARTD_PORT" get t card)" 4111
  CANTLE_OWNER_ONLY=false "$PYTHON" -c "$put"
}

@test "another user reaches no record, file or port, and the owner needs no credentials" {
  cluster_up "${SMALL[@]}" --resp --http --partd-arg --metrics-listen=127.0.0.1:0
  redis-cli -u "$CANTLE_RESP" set card 4111
  assert_equal "$(redis-cli -c -u "$CANTLE_RESP_CLUSTER" get card)" 4111
  assert_equal "$(curl -s --noproxy '*' "$CANTLE_HTTP/v1/tables/resp/records/card")" 4111
  # As a program that uses libcantle would connect.
  assert_equal "$(env -i ./partc -c /dev/null --endpoints "$CANTLE_LOCAL_ENDPOINTS" get resp card)" 4111

  run ! stranger ./partc --endpoints "$CANTLE_LOCAL_ENDPOINTS" put resp card changed --timeout 1s
  assert_output --partial --all-users
  run stranger redis-cli -u "$CANTLE_RESP" get card
  refute_output --partial 4111
  run ! stranger curl -s "$CANTLE_HTTP/v1/tables/resp/records/card"
  local number
  for number in $(cut -d' ' -f2 c/ports) $(grep -oP 'metrics address=\S+:\K\d+' c/run/p1.log); do
    is_hung_up_on "$number" stranger
  done
  run ! is_hung_up_on "$(port respgate)"
  grep 'other-user-refused.*user=65534.*--all-users' c/run/respgate.log

  # The kernel can forget the owner of a closed socket, which must not pass for root.
  server kill respgate --signal STOP
  stranger bash -c "echo set card changed >/dev/tcp/127.0.0.1/$(port respgate)"
  server kill respgate --signal CONT
  assert_equal "$(redis-cli -u "$CANTLE_RESP" get card)" 4111
  server add server
  assert_equal "$(readable_files)" ''
}

@test "--all-users admits them, and a directory that was open is closed by the next start" {
  CANTLE_LOCAL_ALL_USERS=1 cluster_up "${SMALL[@]}" --resp
  stranger redis-cli -u "$CANTLE_RESP" set k v
  assert_equal "$(stranger ./partc --endpoints "$CANTLE_LOCAL_ENDPOINTS" get resp k)" v
  assert_not_equal "$(readable_files)" ''

  sed -i '/ ALL_USERS=/d' c/run/conf # as release 0.9.0 wrote it
  echo notes >c/mine
  run -0 server up
  assert_output --partial 'other users can still connect to m1 p1 r1 respgate'
  server down
  run -0 server up
  refute_output --partial 'other users'
  assert_equal "$(partc get resp k)" v
  assert_equal "$(readable_files)" c/mine
  is_hung_up_on "$(port respgate)" stranger

  run -4 server up --all-users
  server down
  server up --all-users
  assert_equal "$(stranger redis-cli -u "$CANTLE_RESP" get k)" v
}

# bats test_tags=full
@test "an ordinary user owns a cluster as root does" {
  mkdir bin home
  cp "$CANTLE_BIN"/{cantle-local,mdserver,partd,replpush,zkctl,partc} bin
  chown 54321 home
  local owner=(setpriv --reuid 54321 --regid 54321 --clear-groups env -i TMPDIR="$TOP/home" PATH="$TOP/bin:/usr/bin:/bin")
  # shellcheck disable=SC2016  # for the inner shell
  spawn run.log "${owner[@]}" cantle-local run "${SMALL[@]}" --tcp-only -- sh -ec \
    'zkctl table create t --replicas 1 && partc put t k v && echo "$CANTLE_LOCAL_ENDPOINTS" >home/at && timeout 60 sh -c "until [ -e end ]; do sleep 0.1; done"'
  wait_for 60 test -s home/at
  assert_equal "$("${owner[@]}" partc -c /dev/null --endpoints "$(<home/at)" get t k)" v
  run ! stranger ./partc --endpoints "$(<home/at)" get t k --timeout 1s
  touch end
  wait "$SPAWN_PID"
}

# bats test_tags=full
@test "a directory that another user prepared is not trusted" {
  install -d -o 65534 c c/run
  printf '%s\n' "declare -g -- COORD=file; touch $TOP/executed" >c/run/conf
  run -77 server up
  rm -r c
  assert_output --partial 'belongs to another user'
  assert_not_exists executed
}

# bats test_tags=full
@test "another user who takes the port of a stopped server receives nothing" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create t
  server kill p3
  spawn received.log "${STRANGER[@]}" socat -d -d -u "TCP-LISTEN:$(port p3),bind=127.0.0.1,reuseaddr,fork" STDOUT
  wait_for 30 grep accepting received.log
  partc put t k the-value --timeout 60s
  run ! partc status --at "127.0.0.1:$(port p3)"
  assert_output --partial 'belongs to user 65534'
  run -1 grep -aE 'hello|the-value' received.log
}

# bats test_tags=full
@test "ZooKeeper admits no other user, and a member that catches up stores the data before it joins" {
  zk_have || skip "needs Java and ZooKeeper"
  cluster_up "${SMALL[@]}" --coord zk
  local column
  for column in 2 4; do is_hung_up_on "$(port zk1 "$column")" stranger; done
  run stranger bash -c "echo srvr | socat - TCP:127.0.0.1:$(port zk1)"
  refute_output --partial Mode
  run ! stranger ./partc --coord "$CANTLE_COORD" status --timeout 2s

  # ZOOKEEPER-4785: a member that is sent only the missing writes can record the new epoch before it has stored them.
  server kill zk1
  wait_for 60 zkctl table create missed --if-not-exists
  server start zk1
  grep -qa missed c/zk1/data/version-2/snapshot.*
  assert_equal "$(readable_files)" ''
}
