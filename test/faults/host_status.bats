#!/usr/bin/env bats
# What zkctl status, zkctl wait --can-stop and the metrics say about hosts. Each host is a loopback address.
load ../lib/cluster
load ../lib/zk.sh

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CANTLE_COORD=file://$PWD/coord
  declare -gA PID=()
}
teardown() {
  { kill -KILL "${PID[@]}" && wait "${PID[@]}"; } 2>/dev/null || true
  if [ -d zk1 ]; then zk_stop "$PWD"; fi
  if [ -z "${BATS_TEST_COMPLETED:-}" ]; then tail -n 20 ./*.log; fi
  rm -rf p?/journal
}

# start ID...: the digit in the ID is the host, unless HOST_NUMBER is set.
start() {
  local id program
  for id in "$@"; do
    if [[ $id == m* ]]; then program=mdserver; else program=partd; fi
    spawn "$id.log" "$program" run --id "$id" --data-dir "$PWD/$id" --socket "$PWD/$id.sock" \
      --listen "127.0.0.${HOST_NUMBER:-${id:1}}:0" --metrics-listen 127.0.0.1:0
    PID[$id]=$SPAWN_PID
  done
  for id in "$@"; do zkctl wait "node:$id:ready"; done
}
stop() {
  kill -KILL "${PID[$1]}"
  unset "PID[$1]"
  zkctl wait "node:$1:gone"
}
three_hosts() {
  zkctl init
  start {m,p}{1,2,3}
  zkctl table create q --replication quorum
  wait_for 30 tolerates 1 1
}
three_zookeepers() {
  local -a ports peers
  mapfile -t ports < <(zk_free_ports 3)
  mapfile -t peers < <(zk_free_ports 6)
  PORT=${ports[0]}
  for i in 1 2 3; do
    zk_configure "$PWD/zk$i" "$i" "$PORT" 3 "${peers[@]}"
    sed -Ei "s/^(clientPortAddress=).*/\1127.0.0.$i/; s/^server\.(.)=127.0.0.1/server.\1=127.0.0.\1/" "zk$i/zoo.cfg"
    zk_start_one "$PWD" "$i"
  done
  CANTLE_COORD=zk://127.0.0.1:$PORT,127.0.0.2:$PORT,127.0.0.3:$PORT
  for i in 1 2 3; do wait_for 90 zkctl init --if-missing --cluster probe --coord "zk://127.0.0.$i:$PORT"; done
}
status_has() { zkctl status --json | jq -e "$1"; }
tolerates() { status_has ".host_failures_tolerated == $1 and .host_failures_designed == $2"; }
exports() {
  curl -sSf --noproxy '*' "http://$(grep -oP 'metrics address=\K\S+' m1.log)/metrics" | grep -Fx "cantle_host_failures_$1"
}
cannot_stop() {
  run -75 zkctl wait --can-stop "$1" --timeout 100ms
  assert_output --partial "$2"
}

@test "a cluster without servers is not well, and a misspelt host cannot be stopped" {
  zkctl init
  run -2 zkctl status -x
  assert_line 'the cluster has no partd'
  assert_line 'the cluster has no mdserver'
  start m1 p1
  zkctl table create q --replication quorum --replicas 1
  run -0 zkctl status -x
  assert_output 'all is well'
  tolerates 0 0
  cannot_stop 127.0.0.1 'region 1 of table q (placed only on 127.0.0.1)'
  for name in db1 ''; do
    run -3 zkctl wait --can-stop "$name"
    assert_output --partial 'use one of 127.0.0.1'
  done
  run -64 zkctl wait
}

# bats test_tags=full
@test "a dead host is one problem, and no other host can stop until it is back" {
  three_hosts
  zkctl wait --can-stop 127.0.0.1
  wait_for 30 exports 'tolerated{kind="partitions",table="q"} 1'
  stop m2
  cannot_stop 127.0.0.1 'the partition map of table q (m2 is down)'
  run -2 zkctl status -x
  assert_line 'on host 127.0.0.2:'
  stop p2
  zkctl wait --can-stop 127.0.0.2
  cannot_stop 127.0.0.3 'region 1 of table q (p2 is down)'
  run -2 zkctl status -x
  assert_line -n 0 --partial 'the cluster tolerates 0 host failures (designed for 1)'
  assert_line -n 1 'host 127.0.0.2 is down: no answer from m2, p2'
  assert_line -n 2 '  tables missing a replica: q'
  assert_line -n 3 '  partition maps missing a copy: q'
  assert_equal "${#lines[@]}" 5
  status_has '[.hosts[].state] == ["up", "down", "up"] and (.problems | index("p2 is down"))'
  run -0 "$BATS_TEST_DIRNAME/../lib/page_text.py" < <(zkctl status --html)
  assert_line 'cantle: 1 problem'
  assert_line 'host 127.0.0.2 is down: no answer from m2, p2'
  for kind in map partitions; do
    wait_for 30 exports "tolerated{kind=\"$kind\",table=\"q\"} 0"
    exports "designed{kind=\"$kind\",table=\"q\"} 1"
  done

  partc put q k v
  start m2 p2
  zkctl wait --can-stop 127.0.0.3
  stop m3
  stop p3
  partc put q k w
  zkctl table set q move_rate 1M
}

# bats test_tags=full
@test "replicas that share a host are reported, even beside a table with one replica" {
  three_hosts
  HOST_NUMBER=1 start p4
  zkctl table create single --replication quorum --replicas 1 --servers p3
  wait_for 30 zkctl status -x
  tolerates 0 0
  zkctl table create crowded --replication quorum --servers p1,p2,p4
  zkctl wait --can-stop 127.0.0.2
  run -2 zkctl status -x
  assert_line 'region 1 of table crowded tolerates 0 host failures (designed for 1): placed only on 127.0.0.1, 127.0.0.2'
  cannot_stop 127.0.0.1 'table crowded'
  cannot_stop 127.0.0.3 'table single'
}

# bats test_tags=full
@test "a push replica that has not caught up does not count" {
  three_hosts
  zkctl table create t --replication push
  zkctl wait --can-stop 127.0.0.1
  stop p2
  partc put t k v
  # Without replpush, nothing sends it the write.
  spawn p2.log partd run --id p2 --data-dir "$PWD/p2" --socket "$PWD/p2.sock" --listen 127.0.0.2:0
  PID[p2]=$SPAWN_PID
  zkctl wait node:p2:active
  wait_for 30 fails_with 'table t .p2 is catching up' zkctl wait --can-stop 127.0.0.1 --timeout 100ms
  zkctl wait node:p2:ready # it gives up waiting and serves
  wait_for 30 fails_with 'has not yet sent all its writes' zkctl wait --can-stop 127.0.0.1 --timeout 100ms
  for id in p1 p2 p3; do
    spawn "r$id.log" replpush run --id "$id" --data-dir "$PWD/$id" --partd "$PWD/$id.sock" --socket "$PWD/r$id.sock"
    PID[r$id]=$SPAWN_PID
  done
  spawn load.log partc bench put t --duration 2m --rate 500
  PID[load]=$SPAWN_PID
  is_loaded() { [ "$(partc count t)" -gt 10 ]; }
  wait_for 30 is_loaded
  zkctl wait --can-stop 127.0.0.1
}

# bats test_tags=full
@test "a silent or dead ZooKeeper server is named, and keeps the other hosts from stopping" {
  zk_have || skip "needs Java and ZooKeeper"
  three_zookeepers
  three_hosts
  wait_for 30 exports 'tolerated{kind="zookeeper",table=""} 1'
  zk_kill "$PWD" 2 STOP
  # The other servers are found through the ensemble's configuration.
  CANTLE_COORD=zk://127.0.0.1:$PORT wait_for 60 status_has \
    ".problems == [\"ZooKeeper 127.0.0.2:$PORT does not answer: timed out\"]"
  zk_kill "$PWD" 2
  wait_for 60 status_has '[.findings[] | .kind + " " + .host] == ["zookeeper-down 127.0.0.2"]'
  tolerates 0 1
  zkctl wait --can-stop 127.0.0.2
  cannot_stop 127.0.0.1 "the ZooKeeper ensemble (ZooKeeper 127.0.0.2:$PORT does not answer"
  CANTLE_COORD=${CANTLE_COORD/127.0.0.1/localhost} cannot_stop 127.0.0.1 'the ZooKeeper ensemble'
  wait_for 30 exports 'tolerated{kind="zookeeper",table=""} 0'
  zk_start_one "$PWD" 2
  zkctl wait --can-stop 127.0.0.1
  wait_for 30 zkctl status -x
}
