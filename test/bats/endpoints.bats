#!/usr/bin/env bats
# partc --endpoints: a client without a coordination session.
load ../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() { own_cluster_down; }

tcp_address() { zkctl cat "nodes/active/$1" | sed -n 's/^tcp: //p'; }
direct() { env -u CANTLE_COORD partc --endpoints "$@"; }
socket_of() { echo "unix:$CLUSTER_DIR/run/$1.sock"; }
lines_exceed() { [ "$(wc -l <history)" -gt "$1" ]; }
writer_advances() { wait_for 60 lines_exceed $(($(wc -l <history) + 20)); }

@test "subcommands work past dead, hung and wrong endpoints" {
  quorum_up
  local endpoints p3
  p3=$(tcp_address p3)
  endpoints="unix:$PWD/none, $(tcp_address m1),$(tcp_address p1)"
  records input 100
  direct "$endpoints" load q input --format tsv
  direct "$endpoints" verify q --against input --format tsv
  direct "$endpoints" repair q
  direct "$endpoints" hash q
  direct "$endpoints" route q
  run -0 direct "$endpoints" count q
  assert_output 100
  run -0 direct "$endpoints" status -o name
  assert_output $'p1\np2\np3'
  run -3 direct "$endpoints" get missing k
  assert_output --partial NO_SUCH_TABLE

  server kill p3 --signal STOP
  run direct "$p3,$endpoints" incr q n --timeout 60s
  server kill p3
  assert_output 1
  # A server that has never seen p3 still knows that it holds a replica.
  server stop p1
  server start p1
  run -3 direct "$endpoints" status
  assert_line --regexp '^p3 +down'
}

# bats test_tags=full
@test "endpoint errors say what to do, and settings follow their precedence" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication push --replicas 1
  run -64 direct , get t k
  assert_output --partial 'partd addresses'
  run -64 direct http://127.0.0.1:7480 get t k
  assert_output --partial 'is a URL; give partd addresses as host:port'
  run -69 direct "unix:$PWD/none" get t k
  assert_output --regexp 'no endpoint is available.*/none'
  run ! direct "$(socket_of m1)" get t k
  assert_output --partial 'use the addresses of partd servers'
  run -78 direct "$(socket_of p1)" get t k --cluster staging
  assert_output --partial 'not staging'
  run -64 direct "$(socket_of p1)" backup t saved
  assert_output --partial 'backup needs the coordination service'
  partc --endpoints "$(socket_of p1)" backup t saved
  run -64 direct "$(socket_of p1)" restore saved --as copy
  zkctl init --coord "file://$PWD/foreign"
  run -78 partc --endpoints "$(socket_of p1)" --coord "file://$PWD/foreign" backup t saved
  assert_output --partial 'different clusters'

  printf 'coord = "file://%s/none"\nendpoints = ["unix:%s/none", "%s"]\n' "$PWD" "$PWD" "$(socket_of p1)" >conf
  env -u CANTLE_COORD partc -c conf put t k v
  run -69 env CANTLE_ENDPOINTS="unix:$PWD/none" partc get t k
  run -0 env CANTLE_ENDPOINTS="unix:$PWD/none" partc get t k --coord "$CANTLE_COORD"
  assert_output v
}

# bats test_tags=full
@test "a running client follows a split and a move to a new server, and outlives its only endpoint" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create q --replication quorum --replicas 1
  touch history
  spawn bench.log env -u CANTLE_COORD partc --endpoints "$(socket_of p1)" bench incr q --records 20 --rate 200 \
    --duration 10m --timeout 60s --history history
  WRITER=$SPAWN_PID
  writer_advances
  splitter split q 1
  server add server
  zkctl node replace p1 p2
  writer_advances
  server kill p1
  splitter split q "$(partc route q -o name | head -n 1)"
  writer_advances
  kill -INT "$WRITER"
  wait "$WRITER"
  WRITER=''
  assert_equal "$(partc scan q --json | jq -s 'map(.value | tonumber) | add')" "$(wc -l <history)"
}

# bats test_tags=full
@test "a new client reads and writes while ZooKeeper is down" {
  # shellcheck source=test/lib/zk.sh
  source "$BATS_TEST_DIRNAME/../lib/zk.sh"
  zk_have || skip "needs Java and ZooKeeper"
  COORD=zk cluster_up --servers 3 --mdservers 1
  local table endpoint
  for table in push quorum; do
    zkctl table create "$table" --replication "$table" --replicas 3
    partc put "$table" k before --timeout 60s
  done
  endpoint=$(tcp_address p1)
  server kill zk1 zk2 zk3 m1
  noticed() { partc --endpoints "$endpoint" status | grep -q 'coordination service: disconnected'; }
  wait_for 30 noticed
  for table in push quorum; do
    partc --endpoints "$endpoint" put "$table" k during --timeout 60s
    run -0 partc --endpoints "$endpoint" get "$table" k --timeout 60s
    assert_output during
  done
}

# bats test_tags=full
@test "without endpoints, a dump retries until its timeout while every server is down" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication push --replicas 1
  server stop p1 m1
  run -124 timeout 5 partc dump t --timeout 1m
}
