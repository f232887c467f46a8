#!/usr/bin/env bats
# Databases, blocking commands, publish/subscribe and statistics, on two gateways.
# shellcheck disable=SC2030,SC2031  # some tests start a cluster of their own
# bats file_tags=san
load ../../lib/cluster
load ../../lib/recovery
load ../../lib/resp

setup_file() {
  cluster_up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=120s
  cli -e dbsize
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  stop_background
  resp_down
  if [ -d own ]; then CLUSTER_DIR=$PWD/own own_cluster_down; fi
  cluster_diagnose
}

# on_two_gateways CLASS...
on_two_gateways() {
  resp_up --timeout 120s --slow-request-ms 1 --metrics-listen 127.0.0.1:0
  RESP_METRICS=http://$(grep -oP 'metrics.*\K127\.0\.0\.1:\d+' "$RESP_LOG")/metrics resp_python resp/connections.py "$@"
}
reports() { cli info | grep "^$1"; }
# Starts a blocked client and a subscriber on $URL.
start_listeners() {
  background waiter.log redis-cli -u "$URL" blpop empty 0
  background subscriber.log redis-cli -u "$URL" subscribe news
  wait_for 60 reports blocked_clients:1
  wait_for 60 reports pubsub_clients:1
}

@test "clients of two gateways block, publish and select as on one Redis server" {
  on_two_gateways AsInRedis Gateway
}

# bats test_tags=full
@test "redis-server passes the same checks" {
  background redis.log redis-server --port 0 --unixsocket "$PWD/redis.sock" --save ''
  wait_for 60 redis-cli -e -s redis.sock ping
  CANTLE_RESP=unix://$PWD/redis.sock RESP_URL=unix://$PWD/redis.sock resp_python resp/connections.py AsInRedis
}

# bats test_tags=full
@test "waiters and subscribers outlast the idle timeout, and do not delay a shutdown" {
  resp_up --timeout 120s --idle-timeout 1s --drain-seconds 3600
  URL=$RESP_URL
  start_listeners
  cat <"/dev/tcp/127.0.0.1/${URL##*:}" # returns when this idle connection is closed
  reports blocked_clients:1
  reports pubsub_clients:1
  resp_down
  wait_for 60 grep 'Server closed' waiter.log
  wait_for 60 grep 'Server closed' subscriber.log
}

# bats test_tags=full
@test "dropping the table ends every wait" {
  zkctl table create old --redis --replicas 1 --buckets 1
  resp_up --table old --timeout 120s
  URL=$RESP_URL
  cli -e set k 0
  start_listeners
  zkctl table drop old --accept-loss
  wait_for 60 grep '^ERR' waiter.log
  wait_for 60 grep 'Server closed' subscriber.log
}

# bats test_tags=full
@test "far expiry times survive dumps and backups of a Redis table, and other tables refuse them" {
  local far=9223372036854775807 format
  zkctl table create far --replication quorum --replicas 1 --keyspace hash --buckets 1 --option redis_format=4
  zkctl table create near --replication quorum --replicas 1
  resp_up --table far --timeout 120s
  URL=$RESP_URL
  cli -e set k v pxat $far
  for format in jsonl csv; do
    partc dump far --format $format >"far.$format"
    cli -e del k
    partc load far "far.$format"
    assert_equal "$(cli pexpiretime k)" $far
    run -1 partc load near "far.$format"
    assert_output --partial 'Unix time in milliseconds'
  done
  partc backup far saved
  partc restore saved --as again
  run -0 partc dump again
  assert_output --partial $far
}

@test "a standby's gateway is a read-only replica, and a switchover sends workers and subscribers away" {
  local east=$CANTLE_COORD east_url west_url
  zkctl table create jobs --replication quorum --replicas 1 --keyspace hash --buckets 2 --option redis_format=4
  resp_up --table jobs --timeout 120s
  east_url=$RESP_URL URL=$RESP_URL
  STARTED+=("$RESP_PID")
  cli -e set k v
  CLUSTER_DIR=$PWD/own cluster_up --servers 1 --mdservers 1
  background mirror.log partc mirror run dir --from "$east" jobs
  wait_for 60 partc get jobs k
  resp_up --table jobs --timeout 120s
  west_url=$RESP_URL
  URL=$west_url run cli <<<$'hello\nrole\nget k\nset k w\npublish c m\nblpop empty 0'
  assert_output --regexp 'replica.*slave.*v.READONLY.*READONLY.*READONLY'

  start_listeners
  background cache.log redis-cli -u "$URL" subscribe __redis__:invalidate
  wait_for 60 reports pubsub_clients:2
  reports role:master
  partc mirror switchover dir
  wait_for 60 grep ^READONLY waiter.log
  wait_for 60 reports pubsub_clients:1
  run -0 cli pubsub channels
  assert_output __redis__:invalidate
  URL=$east_url reports role:slave
  URL=$west_url reports role:master
  URL=$west_url cli -e set k w
}

# bats test_tags=full
@test "waiters and subscribers survive failovers, an outage and splits" {
  export CLUSTER_DIR=$PWD/own
  cluster_up --servers 3 --mdservers 1
  wait_for 30 zkctl table create resp --keyspace hash --buckets 1 --replication quorum --replicas 3 --option redis_format=4
  server up --resp --respgate-arg --timeout=200s
  cluster_env
  local tool="cantle-local --dir $CLUSTER_DIR"
  FAULTS="$tool kill p1
    $tool start p1; $tool kill p2
    $tool start p2; $tool kill p3
    $tool kill p2; sleep 5; $tool start p2; sleep 3
    $tool start p3; splitter split resp key:q" on_two_gateways Faults
}

# bats test_tags=full
@test "subscribers, waiters and INFO have limits" {
  # INFO samples a table of murmur3 hashes. With slots it keeps a count for each slot.
  export CLUSTER_DIR=$PWD/own
  cluster_up --servers 1 --mdservers 1
  zkctl table create resp --redis --hash murmur3
  server up --resp --respgate-arg --timeout=120s
  cluster_env
  on_two_gateways Limits
}
