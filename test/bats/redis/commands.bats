#!/usr/bin/env bats
# respgate's commands, compared with those of redis-server.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/recovery
load ../../lib/resp

setup_file() {
  cluster_up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=120s
  cli -e dbsize
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  # SORT ALPHA depends on the locale, and the precision of timeouts on hz.
  spawn redis.log env LC_ALL=C redis-server --port 0 --unixsocket "$PWD/redis.sock" --save '' --hz 200
  REDIS_PID=$SPAWN_PID
  wait_for 60 redis-cli -e -s redis.sock ping
}
teardown() {
  kill "$REDIS_PID"
  wait "$REDIS_PID"
  stop_background
  resp_down
  cluster_diagnose
}

# [HASH=murmur3] differential MODE SEEDS COMMANDS [FLAG...]
# It uses a new table, because the pages of earlier runs would slow down its scans.
differential() {
  local table=$1_$3
  zkctl table create "$table" --replication quorum --keyspace hash --buckets 4 --replicas 1 --option redis_format=4 \
    --hash "${HASH:-murmur3}"
  resp_up --table "$table" --timeout 120s "${@:4}"
  resp_python resp/differential.py "$RESP_URL" "unix://$PWD/redis.sock" --modes "$1" --seed "${SEED:-1}" \
    --seeds "${SEEDS:-$2}" --commands "$3"
  resp_down
}

@test "each command of Redis is implemented and in the manual, or listed as unsupported" {
  resp_python resp/command_table.py "$CANTLE_RESP" "unix://$PWD/redis.sock" "$BATS_TEST_DIRNAME/../../../man"
}

@test "random commands get the same replies as from redis-server" {
  differential small 4 3000
}

@test "random commands get the same replies on values that span many pages" {
  differential large 2 400
}

@test "random commands get the same replies with hash slots and divided pipelines" {
  HASH=slots differential small 2 2000 --pipeline-order slot
  HASH=slots differential large 1 300 --pipeline-order slot
}

@test "replies, keyspace events and shared state match with each connection on one of three gateways" {
  local urls=$CANTLE_RESP
  for name in second third; do
    background "$name.log" respgate run --listen "unix:$PWD/$name.sock" --timeout 120s
    wait_for 60 redis-cli -e -s "$name.sock" ping
    urls+=,unix://$PWD/$name.sock
  done
  resp_python resp/differential.py "$urls" "unix://$PWD/redis.sock" --modes events --seed "${SEED:-1}" \
    --seeds "${SEEDS:-2}" --commands 1500
}

# bats test_tags=full
@test "DELEX, INCREX, XACKDEL, XDELEX and SET IFNE get the same replies and events as from Redis 8.8" {
  background redis8.log "${REDIS8_SERVER:-redis-server}" --port 0 --unixsocket "$PWD/redis8.sock" --save ''
  wait_for 60 redis-cli -e -s redis8.sock ping
  local name lacks=
  for name in delex increx xackdel xdelex; do
    redis-cli -s redis8.sock command list | grep -x "$name" || lacks+=" $name"
  done
  [ -z "$lacks" ] || skip "the server lacks$lacks; name Redis 8.8 or later in REDIS8_SERVER"
  resp_python resp/differential.py "$CANTLE_RESP" "unix://$PWD/redis8.sock" --only redis8_commands \
    --modes small large events --seed "${SEED:-1}" --seeds "${SEEDS:-2}" --commands 1500
}

# bats test_tags=full
@test "longer runs of random commands get the same replies" {
  SEED=${SEED:-11}
  differential large 2 3000
  differential small 4 5000
}
