#!/usr/bin/env bats
# Job queues on two sites, east and west, each with two gateways. QUEUE_JOBS sets the number of jobs per queue.
# bats file_tags=full,early,san
load ../../lib/cluster
load ../../lib/recovery
load ../../lib/resp

export BATS_TEST_TIMEOUT=900
# The smaller count limits only the duration.
[[ $CANTLE_BIN != */thread/bin ]] || QUEUE_JOBS=${QUEUE_JOBS:-10000}
QUEUE_JOBS=${QUEUE_JOBS:-100000}

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/west
  cluster_up --servers 1 --mdservers 1
  WEST=$CANTLE_COORD
  CLUSTER_DIR=$PWD/east
  cluster_up --servers 3 --mdservers 1
  EAST=$CANTLE_COORD
  PORT=$(free_port 4)
}
teardown() {
  stop_background
  west cluster_down
  own_cluster_down
}

west() { CANTLE_COORD=$WEST CLUSTER_DIR=$BATS_TEST_TMPDIR/west "$@"; }
mirrored() { partc mirror status mirror --json | jq -e '.tables == 1 and .instant'; }

# Gateways 0 and 1 serve east, and 2 and 3 west.
url() { echo "redis://127.0.0.1:$((PORT + $1))"; }
start_gateway() {
  local sites=("$EAST" "$WEST")
  background "gateway$1.${#STARTED[@]}.log" respgate run --listen "127.0.0.1:$((PORT + $1))" \
    --coord "${sites[$1 / 2]}" --sweep-interval 5s
  GATEWAYS[$1]=$SPAWN_PID
  URL=$(url "$1") wait_for 60 cli -e ping
}

# Waits until both queues have delivered another sixteenth of the jobs.
progress() {
  wait_for 240 reached_or_failed $(($(<progress) + QUEUE_JOBS / 16))
  kill -0 "$CLIENTS"
}
reached_or_failed() { (($(<progress) > $1)) || ! kill -0 "$CLIENTS"; }

kill_gateway() {
  crash "${GATEWAYS[$1]}"
  start_gateway "$1"
  progress
}

@test "no accepted job is lost or in two lists, across kills of servers and gateways, splits and a switchover" {
  local n
  wait_for 30 zkctl table create resp --replication quorum --keyspace hash --option redis_format=4
  west background mirror.log partc mirror run mirror --from "$EAST"
  wait_for 60 mirrored
  for n in 0 1 2 3; do start_gateway "$n"; done
  URL=$(url 0) cli -e xgroup create stream group 0 mkstream
  background clients.log env PYTHONPATH="$TEST_LIB" /usr/bin/python3 "$TEST_LIB/resp/jobs.py" "$QUEUE_JOBS" \
    "$(url 0),$(url 2)" "$(url 1),$(url 3)"
  CLIENTS=$SPAWN_PID
  wait_for 60 test -s progress
  progress

  kill_gateway 0
  server kill p1
  progress
  server start p1
  # The fifth split of one of 16 buckets separates a collection's head from half of its pages.
  for n in {1..5}; do
    wait_for 60 splitter split resp key:jobs
    wait_for 60 splitter split resp key:stream
  done
  for n in 2 3; do
    server kill "p$n"
    progress
    server start "p$n"
    kill_gateway $((n % 2))
  done

  partc mirror switchover mirror --timeout 120s
  progress
  kill_gateway 2
  west server kill p1
  west server start p1
  progress
  kill_gateway 3

  touch stop
  wait "$CLIENTS"
  sed 's/^/# /' clients.log >&3
}

@test "after a switchover, a missing page is damage only on the new primary" {
  wait_for 30 zkctl table create resp --replication quorum --keyspace hash --option redis_format=4
  west partc mirror run mirror --from "$EAST" --once
  start_gateway 0
  start_gateway 1
  start_gateway 2
  URL=$(url 1) cli -e rpush list {1..9000}
  partc delete resp --stored --escaped "$(partc scan resp -o name --escaped | grep -m1 RESPp)"
  # Open connections keep the gateways' sessions, and with them the partition maps from before the switchover.
  background east.log redis-cli -u "$(url 0)" -r -1 -i 0.2 llen list
  background west.log redis-cli -u "$(url 2)" -r -1 -i 0.2 llen list
  partc mirror switchover mirror --timeout 120s
  URL=$(url 0) run cli lrange list 0 -1
  assert_output --regexp '^TRYAGAIN'
  URL=$(url 2) run cli lrange list 0 -1
  assert_output --partial 'missing or damaged'
}
