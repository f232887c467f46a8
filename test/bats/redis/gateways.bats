#!/usr/bin/env bats
# Several gateways as one Redis: discovery, shared state, keyspace notifications and client tracking.
load ../../lib/cluster
load ../../lib/recovery
load ../../lib/resp

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  stop_background
  resp_down
  if [ -d west ]; then CLUSTER_DIR=$PWD/west own_cluster_down; fi
  CLUSTER_DIR=$PWD/c own_cluster_down
}

small_cluster() { cluster_up --servers 1 --mdservers 1 --respgate-arg --timeout=120s "$@"; }
# The tests of resp/gateways.py start three gateways, which must be the only ones that clients find.
NOT_A_NODE=()
for kind in cluster sentinel replica; do NOT_A_NODE+=(--respgate-arg "--$kind-listen" --respgate-arg ''); done
tls_cli() { cli --cacert "$CANTLE_TLS_CA" --no-auth-warning "$@"; }
as() { printf '%s\n' "auth $(<"$1")" "${@:2}" | tls_cli --raw | grep .; }
primary_port() { cli sentinel get-master-addr-by-name mymaster | tail -n 1; }
names_itself() { [ "$(URL=${2:-$1} primary_port)" = "${1##*:}" ]; } # DATA_URL [SENTINEL_URL]

@test "Sentinel and Cluster clients find the gateways" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Discovery
}

@test "a local cluster's gateway starts without a Cluster replica" {
  small_cluster --resp --respgate-arg --no-cluster-replica
  run -0 redis-cli -u "$CANTLE_RESP_CLUSTER" cluster nodes
  assert_output --partial master
  refute_output --partial slave
}

@test "Sentinel has its own port, and a gateway stays listed while it is down" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Ports
}

@test "keyspace events and invalidations reach the clients of other gateways" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Changes
}

@test "tracking tells a client once of its own writes, or with NOLOOP not at all" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Tracking
}

@test "a Cluster replica stands in for a gateway that restarts" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Shards
}

# bats test_tags=full
@test "--cluster-listen alone opens a replica port, so a restart moves no slot to another shard" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py DefaultShards
}

# bats test_tags=full
@test "stopped gateways and unused service names are forgotten" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Forgetting
}

@test "Jedis, Lettuce, Redisson and StackExchange.Redis get the replies that they rely on" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/handshakes.py
}

# bats test_tags=full
@test "clients are sent away before a gateway stops" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Moving
}

# bats test_tags=full
@test "an observer sees the same as with Redis Sentinel" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/topologies.py Sentinels
}

# bats test_tags=full
@test "an observer sees the same as with Redis Cluster" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/topologies.py Clusters
}

# bats test_tags=full
@test "counts follow a crashed or paused gateway, and large commands keep their events and scans" {
  small_cluster "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Counts Large
}

# bats test_tags=full
@test "redis-py keeps writing through a rolling restart, a killed gateway and a silent one" {
  cluster_up --servers 3 --mdservers 1 --resp --tls "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Failover
}

@test "discovery needs a token unless it is open, and only readers learn keys and scripts" {
  small_cluster --tls --resp-cluster
  zkctl token create ops --operator >ops.token
  server reload
  URL=$CANTLE_RESP_CLUSTER run -0 as "$CANTLE_TOKEN_FILE" 'cluster info'
  assert_output --partial cluster_state:ok
  run -0 as "$CANTLE_TOKEN_FILE" 'script load "return 7"'
  local digest=${lines[1]}
  URL=$CANTLE_RESP_SENTINEL run -1 tls_cli -e sentinel masters
  assert_output --regexp '^NOAUTH.*--open-discovery'

  resp_up --open-discovery --tls-cert "$CLUSTER_DIR/tls/respgate.pem" --tls-key "$CLUSTER_DIR/tls/respgate.key"
  URL=${RESP_URL/redis/rediss}
  run -0 tls_cli <<<$'sentinel get-master-addr-by-name any\nping\nget a\npsubscribe __key*\ncluster slots'
  assert_equal "$(grep . <<<"$output" | cut -d' ' -f1 | xargs)" "127.0.0.1 ${CANTLE_RESP##*:} PONG NOAUTH NOAUTH NOAUTH"
  assert_equal "$(tls_cli -3 client setinfo lib-name x 2>&1)" OK
  run -0 as ops.token "script exists $digest" "evalsha $digest 0" 'client tracking on bcast' 'psubscribe __key*' \
    'pubsub channels' 'config set notify-keyspace-events KEA'
  assert_equal "$(cut -d' ' -f1 <<<"$output" | xargs)" 'OK NOPERM NOPERM NOPERM NOPERM NOPERM NOPERM'
  run -0 as "$CANTLE_TOKEN_FILE" "evalsha $digest 0"
  assert_line 7

  resp_down
  local port
  port=$(free_port)
  resp_up --open-discovery --sentinel-listen "127.0.0.1:$port" \
    --tls-cert "$CLUSTER_DIR/tls/respgate.pem" --tls-key "$CLUSTER_DIR/tls/respgate.key"
  URL=rediss://127.0.0.1:$port
  tls_cli info | grep redis_mode:sentinel
  run -0 tls_cli <<<$'role\nclient list\nsentinel reset *'
  assert_equal "$(grep . <<<"$output" | cut -d' ' -f1 | xargs)" 'sentinel mymaster NOAUTH NOAUTH'
  run -0 as ops.token 'sentinel reset *'
  assert_line --regexp '^NOPERM'
}

# bats test_tags=full
@test "a gateway without rights of its own, or with a full table, still answers" {
  small_cluster --roles
  export REDISCLI_AUTH
  REDISCLI_AUTH=$(<"$CANTLE_TOKEN_FILE")
  CANTLE_TOKEN_FILE='' resp_up
  names_itself "$RESP_URL"
  grep gateway_not_listed "$RESP_LOG"
  resp_down

  head -c 100000 /dev/zero | cli -x set large
  zkctl table set resp max_bytes 1000
  is_full() { cli set a 1 | grep OOM; }
  wait_for 60 is_full
  names_itself "$CANTLE_RESP" "$CANTLE_RESP_SENTINEL"
  resp_up
  assert_equal "$(URL=$RESP_URL primary_port)" "${CANTLE_RESP##*:}"
  assert_equal "$(cli evalsha "$(cli script load 'return 7')" 0)" 7
}

# bats test_tags=full
@test "a table in which only gateways have listed themselves takes a restore or a mirror" {
  small_cluster --resp-cluster
  background subscriber.log redis-cli -u "$CANTLE_RESP" subscribe news
  wait_for 60 grep news subscriber.log
  zkctl table create old --replication quorum --replicas 1
  partc put old k v
  partc backup old backup
  partc restore backup --as resp --verify
  assert_equal "$(cli get k)" v
  run -4 partc restore backup --as resp
  partc get --escaped --stored resp %FF%FERESPngateways
  partc backup resp listed
  run -0 partc restore listed --as copy --verify
  refute_output --partial 'not verified'

  local east=$CANTLE_COORD
  CLUSTER_DIR=$PWD/west small_cluster --resp-cluster
  wait_for 60 partc get --escaped --stored resp %FF%FERESPngateways
  background mirror.log partc mirror run dir --from "$east" resp
  wait_for 60 partc get resp k
}

# bats test_tags=full
@test "a standby has the scripts, but neither counts nor names the gateways of the other site" {
  small_cluster --resp-cluster
  local east=$CANTLE_COORD east_url=$CANTLE_RESP east_sentinel=$CANTLE_RESP_SENTINEL digest
  background subscriber.log redis-cli -u "$east_url" subscribe news
  names_itself "$east_url" "$east_sentinel"
  digest=$(cli script load 'return 7')
  cli -e set k v
  CLUSTER_DIR=$PWD/west cluster_up --servers 1 --mdservers 1
  background mirror.log partc mirror run dir --from "$east" resp
  wait_for 60 partc get resp k
  resp_up --timeout 120s --announce 127.0.0.1
  # shellcheck disable=SC2034  # cli reads it
  URL=$RESP_URL
  wait_for 60 partc get --escaped --stored resp %FF%FERESPngateways
  names_itself "$RESP_URL"
  assert_equal "$(cli evalsha "$digest" 0)/$(cli pubsub numsub news | xargs)" '7/news 0'

  partc mirror switchover dir
  wait_for 60 grep ' gateway_listed' "$RESP_LOG"
  names_itself "$RESP_URL"
  names_itself "$east_url" "$east_sentinel"
  assert_equal "$(cli publish news m)" 0
}

# bats test_tags=full
@test "tracking and keyspace events outlast a failover and a split, and end with the table" {
  cluster_up --servers 3 --mdservers 1 --resp --respgate-arg --timeout=120s "${NOT_A_NODE[@]}"
  resp_python resp/gateways.py Faults
}
