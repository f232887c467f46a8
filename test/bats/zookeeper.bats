#!/usr/bin/env bats
# Credentials and limits of a real, standalone ZooKeeper.
# shellcheck disable=SC2030,SC2031  # setup assigns PIDS for each test
load ../lib/cluster
load ../lib/zk.sh

setup_file() {
  zk_have || return 0
  cd "$BATS_FILE_TMPDIR" || return
  PORT=$(zk_free_ports 1)
  export PORT
  zk_configure "$PWD/zk1" 1 "$PORT" 1
  sed -i /maxClientCnxns/d zk1/zoo.cfg
  zk_start_one "$PWD" 1
  zk_wait "$PWD" 1
  printf '%s\n' 'create /apps' 'setAcl / world:anyone:r' quit |
    java -XX:TieredStopAtLevel=1 -cp "$ZK_JARS" org.apache.zookeeper.ZooKeeperMain -server "127.0.0.1:$PORT" >shell.log 2>&1
}
teardown_file() { zk_stop "$BATS_FILE_TMPDIR"; }

setup() {
  zk_have || skip "needs Java and ZooKeeper"
  cd "$BATS_TEST_TMPDIR" || return
  export CANTLE_COORD=zk://127.0.0.1:$PORT/apps/test$BATS_TEST_NUMBER/db
  PIDS=()
}
stop_all() {
  for pid in "${PIDS[@]}"; do { kill "$pid" && wait "$pid"; } 2>/dev/null || true; done
  PIDS=()
}
teardown() { stop_all; }

start() { # PROGRAM ID FLAG...
  spawn "$2.log" "$1" run --id "$2" --data-dir "$PWD/$2" --listen 127.0.0.1:0 --socket "$PWD/$2.sock" "${@:3}"
  PIDS+=("$SPAWN_PID")
}

@test "a chroot is created below a read-only root" {
  zkctl init
  start mdserver m1 --coord "zk://127.0.0.1:$PORT/forbidden/db"
  wait_for 30 grep 'cannot create the chroot /forbidden/db: its parent is not writable' m1.log
}

# bats test_tags=full
@test "a new cluster is secured from the start, and its password can be changed" {
  echo cantle:old >old
  echo cantle:new >new
  cat old new >both
  zkctl init --coord-auth-file old
  run -0 zkctl acl check
  run -77 zkctl acl open
  run -77 zkctl acl secure --coord-auth-file new
  start mdserver m1 --coord-auth-file old
  zkctl wait node:m1:active
  start partd p1 --coord-auth-file new
  wait_for 30 grep 'coord.denied.*--coord-auth-file' p1.log

  zkctl acl secure --coord-auth-file both
  zkctl wait node:p1:ready
  run -5 zkctl acl secure --coord-auth-file new
  assert_output --partial "m1 would be locked out"
  kill "${PIDS[0]}"
  unset "PIDS[0]"
  zkctl wait node:m1:gone
  zkctl acl secure --coord-auth-file new
  run -77 zkctl node set p1 weight 5 --coord-auth-file old
  zkctl acl open --coord-auth-file new
  zkctl node set p1 weight 5
}

@test "split keys need credentials in a secured cluster, and clients do not" {
  echo cantle:secret >auth
  trusted() { CANTLE_COORD_AUTH_FILE=auth "$@"; }
  zkctl init
  trusted start mdserver m1
  trusted start partd p1
  zkctl wait node:m1:active node:p1:ready
  zkctl table create before --replication quorum --replicas 1
  splitter split before 1 --at alice
  trusted zkctl acl secure
  trusted zkctl table create after --replication quorum --replicas 1
  trusted splitter split after 1 --at alice
  trusted zkctl acl check
  for table in before after; do
    run -77 zkctl cat "distribution/1_$table/regions/1"
    trusted zkctl cat "distribution/1_$table/regions/1" | grep alice
    partc put "$table" k v --timeout 60s
  done
  zkctl table list
  trusted zkctl acl open
  zkctl cat distribution/1_after/regions/1 | grep alice
}

# bats test_tags=full
@test "a malformed credentials file is refused without showing it" {
  echo hunter2 >auth
  run -78 zkctl init --coord-auth-file auth
  assert_output --regexp 'line 1.*expected user:password'
  refute_output --partial hunter2
}

# bats test_tags=full
@test "a notification queue is recreated before its counter overflows" {
  zkctl init
  start mdserver m1
  start partd p1
  zkctl wait node:m1:active node:p1:ready
  zkctl table create q --replication quorum --replicas 1
  partc put q k v
  stop_all
  created() { zkctl cat distribution/1_q/bell --json | jq -e ".created $1"; }
  before=$(created '')
  zkctl set distribution/1_q/bell/ring-1073741824 '' --create --force
  start mdserver m1
  start partd p1
  wait_for 30 created "> $before"
  partc put q k w --timeout 60s
}

# bats test_tags=full
@test "a client reaches a distant server while a near one runs but does not serve" {
  zkctl init
  for reply in 'This ZooKeeper instance is not currently serving requests' 'Mode: read-only'; do
    rm -f members
    spawn members "$TEST_LIB/zookeeper/zk_members.py" "$PORT" "$reply"
    PIDS+=("$SPAWN_PID")
    wait_for 20 test -s members
    run -0 zkctl cat format --log-level notice --coord "${CANTLE_COORD/127.0.0.1:$PORT/$(head -n 1 members)}"
    refute_output --partial coord.silent
  done
}

@test "a session that comes back with another ID has expired" {
  local proxy registered
  registration() { zkctl cat nodes/active/m1 --json | jq -e .created; }
  registered_again() { [ "$(registration)" -gt "$registered" ]; }
  sessions_are() { [ "$(grep -c ^session sessions)" = "$1" ]; }
  zkctl init
  spawn sessions "$TEST_LIB/zookeeper/forgetful_proxy.py" "$PORT"
  proxy=$SPAWN_PID
  PIDS+=("$proxy")
  wait_for 20 test -s sessions
  start mdserver m1 --coord "${CANTLE_COORD/:$PORT/:$(head -n 1 sessions)}" --session-ms 3000
  wait_for 30 registration
  registered=$(registration)
  # Each outage costs two sessions: the one that is not adopted, and a new one.
  kill -HUP "$proxy"
  wait_for 30 sessions_are 3
  wait_for 30 registered_again
  # In a long outage, the session is resumed through a new handle of the client library.
  registered=$(registration)
  kill -USR1 "$proxy"
  wait_for 30 grep coord.reconnect m1.log
  kill -USR2 "$proxy"
  wait_for 30 sessions_are 5
  wait_for 30 registered_again
}

@test "the connection limit is named" {
  spawn hold.log /usr/bin/python3 -uc '
import socket, struct, sys, time
held = []
for _ in range(60):
    held.append(socket.create_connection(("127.0.0.1", int(sys.argv[1]))))
    held[-1].sendall(struct.pack(">iiqiqi16x", 44, 0, 0, 60000, 0, 16))  # opens a session of 60 s
    held[-1].recv(100)
print("held")
time.sleep(60)' "$PORT"
  PIDS+=("$SPAWN_PID")
  wait_for 30 grep held hold.log
  start mdserver m1 --session-ms 500
  wait_for 30 grep 'coord.reconnect.*maxClientCnxns' m1.log
}
