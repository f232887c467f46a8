#!/usr/bin/env bats
# Daemons that start before their host has the address that they listen on.
load ../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  unshare -rn true || skip "needs user and network namespaces"
  spawn holder.log unshare -rn sh -c 'ip link set lo up && touch up && exec sleep 600'
  HOST=$SPAWN_PID
  wait_for 10 test -e up
  export CANTLE_COORD=file://$PWD/coord CANTLE_CONFIG=/dev/null CANTLE_TRUSTED_NETWORK=true
  zkctl init
}
teardown() { kill_jobs TERM; }

ON_HOST=(nsenter --user --net --preserve-credentials --target)
# unit NAME COMMAND...: starts it as systemd would. Its notifications go to NAME.status.
unit() {
  spawn "$1.socat" socat -u "UNIX-RECV:$PWD/$1.notify" "OPEN:$1.status,creat,append"
  wait_for 10 test -S "$1.notify"
  NOTIFY_SOCKET=$PWD/$1.notify spawn "$1.log" "${ON_HOST[@]}" "$HOST" "${@:2}"
}

@test "under a service manager, every daemon waits for its address and then serves" {
  local name at=192.0.2.1
  unit m1 mdserver run --id m1 --data-dir m1 --socket "$PWD/m1.sock" --listen $at:7400
  unit p1 partd run --id p1 --data-dir p1 --socket "$PWD/p1.sock" --listen $at:7410
  unit r1 replpush run --id p1 --data-dir p1 --socket "$PWD/r1.sock" --metrics-listen $at:9001
  unit http httpgate run --listen $at:7480
  unit resp respgate run --listen 127.0.0.1:6379 --cluster-listen $at:6380
  unit auto splitter auto --metrics-listen $at:9002
  unit watch routegen watch --metrics-listen $at:9003
  local units=(m1 p1 r1 http resp auto watch)
  for name in "${units[@]}"; do wait_for 30 grep -aq "STATUS=waiting for $at:" "$name.status"; done
  run -1 grep -a READY=1 ./*.status
  "${ON_HOST[@]}" "$HOST" ip address add $at/32 dev lo
  for name in "${units[@]}"; do wait_for 60 grep -aq READY=1 "$name.status"; done
}

@test "the wait for a name ends on SIGTERM, and from a shell a missing address is an error" {
  local command=(mdserver run --id m1 --data-dir m1 --socket "$PWD/m1.sock" --listen)
  unit m1 "${command[@]}" db1.invalid:7400
  wait_for 60 grep -q 'address-wait.*cannot resolve host name db1.invalid' m1.log
  kill "$SPAWN_PID"
  wait "$SPAWN_PID" || assert_equal $? 143
  run ! timeout 30 "${ON_HOST[@]}" "$HOST" "${command[@]}" 192.0.2.1:7400
  assert_output --partial '192.0.2.1:7400: bind'
}
