#!/usr/bin/env bats
# cantle-local for containers and integration tests: run, --listen and long directories.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  SMALL=(--servers 1 --mdservers 1)
}
teardown() {
  kill_jobs TERM
  if [ "${BATS_TEST_COMPLETED:-}" != 1 ] && [ -f run.log ]; then tail -n 30 run.log; fi
  own_cluster_down
}

serve() {
  spawn run.log cantle-local --dir "$CLUSTER_DIR" run "${SMALL[@]}" "$@"
  wait_for 60 server status
  cluster_env
}
pid_in() { cut -d' ' -f1 "$CLUSTER_DIR/run/$1.pid"; }
has_exited() { ! grep -q '^State:.[^ZX]' "/proc/$1/status"; }
# await_exit PID STATUS
await_exit() {
  local status=0
  wait_for 60 has_exited "$1"
  wait "$1" || status=$?
  assert_equal "$status" "$2"
}
# Looks at command lines, because a process that was left behind may have no pid file.
assert_no_process_uses() {
  printf '%s\n' "$1" >pattern
  run grep -lsaFf pattern /proc/[0-9]*/cmdline
  assert_output ''
}
# crash NAME: kills it without cantle-local, and waits for its successor.
crash() {
  local old
  old=$(pid_in "$1")
  kill -KILL "$old"
  wait_for 30 bash -c "! grep -q '^$old ' '$CLUSTER_DIR/run/$1.pid'"
}

@test "run logs, restarts a crashed daemon but not a killed one, stops on a signal, and serves the same data again" {
  serve --resp
  assert_equal "$(redis-cli -u "$CANTLE_RESP" set k v)" OK
  wait_for 10 grep -E '^p1: <6>.* listening ' run.log
  server kill r1
  server stop respgate
  crash p1
  crash m1
  grep 'p1 has died' run.log
  not_running r1
  not_running respgate
  server start r1 respgate
  crash r1
  wait_for 60 server status
  kill -TERM "$SPAWN_PID"
  await_exit "$SPAWN_PID" 0
  assert_no_process_uses "$CLUSTER_DIR"

  serve --resp
  assert_equal "$(redis-cli -u "$CANTLE_RESP" get k)" v
  kill -INT "$SPAWN_PID"
  await_exit "$SPAWN_PID" 0
  assert_no_process_uses "$CLUSTER_DIR"
}

@test "run -- COMMAND gets a temporary cluster and the standard streams, and returns its status" {
  mkdir tmp
  # shellcheck disable=SC2016  # for the command's shell
  TMPDIR=$PWD/tmp CANTLE_LOCAL_DIR=$CLUSTER_DIR run -42 --separate-stderr cantle-local run "${SMALL[@]}" --resp -- \
    bash -c 'redis-cli -u "$CANTLE_RESP" set k "$(cat)" && partc get resp k && exit 42' <<<input
  assert_output $'OK\ninput'
  # shellcheck disable=SC2154  # set by run
  [[ $stderr != *'<6>'* ]]
  assert_equal "$(ls tmp)" ''
  assert_not_exists "$CLUSTER_DIR"
  assert_no_process_uses "$PWD/tmp"
}

@test "wrong arguments are refused before anything is created" {
  run -64 server run --keep
  run -64 server run --
  run -127 server run -- no-such-command
  run -64 server run --resp --listen 127.0.0.1:6379
  assert_output --partial --base-port
  run -64 server run --listen 127.0.0.2
  assert_output --partial 'add --http or --resp'
  run -64 server up --resp --no-auth
  run -64 server up --resp --listen 127.0.0.2 --no-auth --roles
  run -64 server up --token-file missing
  run -64 server up --token-file /dev/null
  CANTLE_LOCAL_TOKEN=short run -64 server up
  assert_not_exists "$CLUSTER_DIR"
}

use_long_directory() { printf -v CLUSTER_DIR '%s/my work, %0200d/c' "$PWD" 0; }

@test "a cluster works in a directory that is too long for a socket and has spaces" {
  use_long_directory
  cluster_up --servers 2 --mdservers 1
  zkctl table create t --replication push --replicas 2
  server stop p2
  partc put t k v --level one
  server start p2
  wait_for 60 partc get t k --direct "$CLUSTER_DIR/p2"
  local socket
  socket=$(server status --json | jq -r 'select(.name == "r1") | .address')
  [ "${socket#unix:}" -ef "$CLUSTER_DIR/run/r1.sock" ]
  server down --purge
  assert_not_exists "$CLUSTER_DIR"
  socket=${socket#unix:}
  [ ! -L "${socket%/*}" ]
}

# Sets INSIDE to a command prefix for a new network namespace, which has the address 192.0.2.1.
private_network() {
  if ! type -P ip nsenter >/dev/null || ! unshare --net true; then skip "needs root, ip and network namespaces"; fi
  spawn net.log unshare --net sh -c 'ip link set lo up && ip address add 192.0.2.1/32 dev lo && echo ready && exec sleep 600'
  wait_for 10 grep ready net.log
  INSIDE=(nsenter --net --target "$SPAWN_PID")
  BASE=$(free_port 64)
}
local_inside() { "${INSIDE[@]}" cantle-local --dir "$CLUSTER_DIR" "$@"; }
redis_inside() { "${INSIDE[@]}" redis-cli --no-auth-warning -h 192.0.2.1 -p $((BASE + 51)) "$@"; }

@test "--listen beyond loopback needs a token, which the user can supply and change" {
  private_network
  run -5 local_inside up --resp --listen 0.0.0.0
  assert_output --partial --no-auth
  run -5 local_inside up --resp --listen 0.0.0.0 --roles
  assert_output --partial --trusted-network
  assert_not_exists "$CLUSTER_DIR"

  CANTLE_LOCAL_TOKEN=the-first-token-123 local_inside up "${SMALL[@]}" --base-port "$BASE" --resp --http --listen 0.0.0.0 \
    --trusted-network
  run redis_inside set k v
  assert_output --partial NOAUTH
  assert_equal "$(redis_inside -a the-first-token-123 set k v)" OK
  local url=http://192.0.2.1:$((BASE + 50))/v1/tables/resp/records/k
  assert_equal "$("${INSIDE[@]}" curl -s --noproxy '*' -o /dev/null -w '%{http_code}' "$url")" 401
  assert_equal "$("${INSIDE[@]}" curl -s --noproxy '*' -H 'Authorization: Bearer the-first-token-123' "$url")" v
  run -1 "${INSIDE[@]}" bash -c ": </dev/tcp/192.0.2.1/$((BASE + 21))"

  echo the-second-token-456 >token
  run -4 local_inside up --token-file token
  local_inside down
  local_inside up --token-file token
  assert_equal "$(redis_inside -a the-second-token-456 get k)" v
  run redis_inside -a the-first-token-123 get k
  assert_output --partial WRONGPASS
}

# bats test_tags=full
@test "--no-auth serves other hosts without a token, and --tls certifies the address" {
  private_network
  local_inside up "${SMALL[@]}" --base-port "$BASE" --resp-cluster --listen 192.0.2.1 --no-auth
  assert_equal "$(redis_inside set k v)" OK
  assert_equal "$(redis_inside -c -p $((BASE + 52)) get k)" v
  run -4 local_inside up --listen 127.0.0.1
  local_inside down
  local_inside up --tls --http
  cluster_env
  assert_equal "$CANTLE_HTTP" "https://192.0.2.1:$((BASE + 50))"
  run -0 "${INSIDE[@]}" curl -sS --noproxy '*' --cacert c/tls/ca.pem -H "Authorization: Bearer $(<c/admin.token)" \
    "$CANTLE_HTTP/v1/tables/resp/records/k"
  assert_output v
}

# Starts run as PID 1, for a user without a name or home, with only a minimal system's programs in PATH.
# Sets INIT to its process ID outside the namespace.
start_container() {
  # shellcheck disable=SC2016  # for the inner shell
  spawn run.log unshare --pid --net --fork --kill-child --mount-proc sh -ec '
    ip link set lo up
    mount -t tmpfs tmp /mnt
    mkdir /mnt/bin /mnt/base /mnt/data
    ln -sf $(dpkg -L bash coreutils util-linux sed grep | grep /bin/.) /mnt/base
    ln -s /usr/bin/mawk /mnt/base/awk
    mount --bind "$0" /mnt/bin
    mount --bind c /mnt/data
    cd /
    exec setpriv --reuid 54321 --regid 54321 --clear-groups env -i PATH=/mnt/bin:/mnt/base "$@"' \
    "$CANTLE_BIN" cantle-local --dir /mnt/data run "${SMALL[@]}" --resp --listen 0.0.0.0 --roles --trusted-network --base-port 7400
  wait_for 60 grep 'up in' run.log
  INIT=$(tr -d ' ' <"/proc/$SPAWN_PID/task/$SPAWN_PID/children")
}
in_container() { nsenter --target "$INIT" --pid --net --mount "$@"; }
redis_in_container() { REDISCLI_AUTH=$(<c/admin.token) in_container redis-cli -p 7451 "$@"; }

# bats test_tags=full
@test "as PID 1, run reaps orphans, survives SIGKILL of its container, and stops on SIGTERM" {
  if ! type -P ip dpkg >/dev/null || ! unshare --pid --net --fork --mount-proc true; then skip "needs root, ip, dpkg and namespaces"; fi
  install -d -o 54321 c
  start_container
  assert_equal "$(redis_in_container set k v)" OK
  local orphan
  orphan=$(in_container sh -c 'sleep 0.1 & echo $!')
  wait_for 10 in_container test ! -e "/proc/$orphan"
  run -4 server run --all-users
  assert_output --partial 'another cantle-local run'
  kill -KILL "$INIT"
  wait_for 30 has_exited "$SPAWN_PID"

  start_container
  in_container /mnt/bin/cantle-local --dir /mnt/data status
  assert_equal "$(redis_in_container get k)" v
  kill -TERM "$INIT"
  await_exit "$SPAWN_PID" 0
  grep -E '^p1: .* stopped' run.log
  run -1 grep 'command not found' run.log
}

# bats test_tags=full
@test "a signal at any point of start-up leaves no process, and the next run works" {
  local file
  for file in run/lock run/conf run/initialised run/m1.pid run/r1.pid run/respgate.pid; do
    rm -rf c
    spawn run.log cantle-local --dir "$CLUSTER_DIR" run "${SMALL[@]}" --resp
    timeout 60 bash -c "until [ -e c/$file ]; do sleep 0.002; done"
    kill -TERM "$SPAWN_PID"
    await_exit "$SPAWN_PID" 0
    assert_no_process_uses "$CLUSTER_DIR"
    server run "${SMALL[@]}" --resp -- partc put resp k v
  done
}

# bats test_tags=full
@test "status fails under run while a daemon is starting, and down ends run" {
  serve
  server kill --signal STOP p1
  run -75 server status
  assert_line --regexp '^p1 +starting'
  server kill --signal CONT p1
  wait_for 30 server status
  crash p1
  server down
  await_exit "$SPAWN_PID" 0
  assert_no_process_uses "$CLUSTER_DIR"
}

# bats test_tags=full
@test "run takes over a cluster, accepts only matching flags, supervises added servers, and cleans up after SIGKILL" {
  cluster_up "${SMALL[@]}"
  server add server
  local p1
  p1=$(pid_in p1)
  run -4 server run --servers 3
  assert_output --partial 'has --servers 2, not 3'
  serve
  wait_for 60 grep 'up in' run.log
  assert_equal "$(pid_in p1)" "$p1"
  server add server
  crash p3
  kill -KILL "$SPAWN_PID"
  wait_for 60 not_running m1
  run -3 server status
  refute_output --regexp 'serving|starting'
}

# bats test_tags=full
@test "a daemon that keeps dying is restarted with a growing delay, and one that dies at start-up fails run" {
  serve
  echo --no-such-flag >c/run/r1.args
  crash r1
  wait_for 30 grep 'r1 has died; restarting it in 2 s' run.log
  assert_equal "$(grep -oP 'restarting it in \K\d+' run.log | head -n 3 | xargs)" '0 1 2'
  server down
  run -1 server run
  assert_output --partial no-such-flag
  assert_no_process_uses "$CLUSTER_DIR"
}

# bats test_tags=full
@test "run copies a large log completely and then empties it" {
  serve
  seq -f 'filler %0100.0f' 50000 >>c/run/r1.log
  wait_for 30 test ! -s c/run/r1.log
  echo afterwards >>c/run/r1.log
  wait_for 30 grep '^r1: afterwards' run.log
  assert_equal "$(grep -c '^r1: filler' run.log)" 50000
}

# bats test_tags=full
@test "run stops its daemons although nothing reads its standard error any more" {
  mkfifo pipe
  spawn /dev/null head -n 1 pipe
  spawn pipe cantle-local --dir "$CLUSTER_DIR" run "${SMALL[@]}"
  wait_for 60 server status
  crash p1
  kill -TERM "$SPAWN_PID"
  await_exit "$SPAWN_PID" 0
  assert_no_process_uses "$CLUSTER_DIR"
}

# bats test_tags=full
@test "run passes signals to its command, and keeps the data in --dir" {
  local signal
  for signal in INT TERM; do
    spawn run.log cantle-local --dir "$CLUSTER_DIR" run "${SMALL[@]}" --resp -- \
      sh -c "partc put resp $signal 1 && touch $signal && exec sleep 600"
    wait_for 60 test -e $signal
    kill -$signal "$SPAWN_PID"
    await_exit "$SPAWN_PID" $((128 + $(kill -l $signal)))
    assert_no_process_uses "$CLUSTER_DIR"
  done
  run -0 --separate-stderr server run -- partc get resp INT
  assert_output 1
}
