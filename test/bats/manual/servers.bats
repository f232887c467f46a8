#!/usr/bin/env bats
# The manual's examples that start, configure or remove servers.
# bats file_tags=full
# shellcheck disable=SC2030,SC2031  # each test runs in its own process
load ../../lib/cluster
load ../../lib/man/examples
load ../../lib/recovery

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  unset CANTLE_COORD CANTLE_CLUSTER CANTLE_LOCAL_DIR
  export CLUSTER_DIR=$PWD/cantle-local.d
}
teardown() {
  stop_background
  own_cluster_down
}

# start_example PAGE HEADING [OLD NEW]...: runs an example whose last command is a daemon, which goes to the background.
start_example() {
  example "$@" >example.sh
  sed '$d' example.sh | bash -eu
  background "$1.log" bash -c "exec $(tail -n 1 example.sh)"
}
setting() { "$1" config -c cantle.conf --json | jq -r --arg name "$2" 'select(.setting == $name) | .value'; }
port_of() { awk -v name="$1" '$1 == name { print $2 }' "$CLUSTER_DIR/ports"; }

@test "partd(8): the server starts and registers" {
  mkdir coord
  zkctl init --coord "file://$PWD/coord"
  CANTLE_LISTEN=127.0.0.1:0 CANTLE_SOCKET=$PWD/p1.sock \
    start_example partd.8 DESCRIPTION /var/lib/cantle "$PWD" zk://db1:2181 "file://$PWD/coord"
  zkctl wait node:p1:ready --coord "file://$PWD/coord" --timeout 60s
}

@test "zkctl(8): servers stop and leave" {
  cluster_up --servers 5 --mdservers 1
  server stop p2
  server start p2 -- --advertise "127.0.0.2:$(port_of p2)"
  zkctl table create orders --servers p1,p2,p3
  partc put orders k v
  # The lines are alternatives, so the last one gets another server.
  example zkctl.8 Servers db2 127.0.0.2 'dead p2' 'dead p3' >steps
  head -n 2 steps | timeout 120 bash -e
  server stop p3 r3
  tail -n +3 steps | timeout 120 bash -e
  assert_equal "$(routegen table orders --json | jq -r '.servers[]' | sort -u | xargs)" 'p1 p4 p5'
  assert_equal "$(partc get orders k)" v
}

@test "cantle-redis(7): a lock and a job queue" {
  run_example cantle-redis.7 DESCRIPTION
  assert_equal "${lines[*]: -2}" 'OK 1'
  cluster_env
  redis-cli -u "$CANTLE_RESP" lpush '{mail}:todo' job-1 job-2
  example cantle-redis.7 'Blocking commands and job queues' >commands
  assert_equal "$(redis-cli -u "$CANTLE_RESP" <commands | xargs)" 'job-1 1'
}

@test "respgate(8): a gateway starts, and its keys move to Redis and back" {
  local gateway=(redis://127.0.0.1:6379 "unix:$PWD/gate.sock")
  cluster_up --servers 1 --mdservers 1
  CANTLE_LISTEN=unix:$PWD/gate.sock start_example respgate.8 DESCRIPTION
  wait_for 60 redis-cli -e -s gate.sock set k v
  start_example respgate.8 'Moving back to Redis' "${gateway[@]}" \
    redis-server 'redis-server --port 0 --unixsocket redis.sock'
  wait_for 60 redis-cli -e -s redis.sock get k
  assert_equal "$(redis-cli -s redis.sock get k)" v

  redis-cli -e -s gate.sock del k
  run_example respgate.8 'Moving from Redis' "${gateway[@]}" /var/lib/redis "$PWD"
  assert_equal "$(redis-cli -s gate.sock get k)" v

  zkctl table create plain --keyspace hash
  run_example respgate.8 'Converting an ordinary table' resp plain
  zkctl table show plain | grep -E 'redis_format\W+4'
}

@test "cantle.conf(5): the programs accept the file" {
  openssl rand -hex 16 >token
  example cantle.conf.5 DESCRIPTION /etc/cantle "$PWD" >cantle.conf
  assert_equal "$(setting partd retention-hours)" 48
  assert_equal "$(setting mdserver token-file)" "$PWD/token"
}

@test "cantle-security(7): the roles file grants what it lists, and a legacy token everything" {
  cluster_up --servers 1 --mdservers 1 --tls --roles --tcp-only
  for table in orders carts-1 prices other; do zkctl table create $table; done
  openssl rand -hex 16 >token
  example cantle-security.7 'Turning roles on without downtime' >legacy
  {
    # The local cluster has principals with these two names, and its host may lack the user cantle.
    example cantle-security.7 'The roles file' '[servers]' '[hosts]' '[admin]' '[staff]' '"cantle"' '"nobody"'
    sed "s/HASH/$(sed -n 's/.*# //p' legacy | bash | cut -d ' ' -f 1)/" legacy
  } >>"$CLUSTER_DIR/roles.conf"
  zkctl roles check
  server reload
  wait_for 60 partc put other k v --token-file token

  unset CANTLE_TOKEN_FILE
  cp "$CLUSTER_DIR"/tls/ca.{pem,key} .
  zkctl cert issue shop
  export CANTLE_TLS_CERT=shop.pem CANTLE_TLS_KEY=shop.key
  partc put orders k v
  partc put carts-1 k v
  partc scan prices
  run -77 partc put prices k v
  run -77 partc scan other
}

@test "cantle-install(7), cantle-guide(7) and httpgate(8): clients connect with TLS and a token" {
  local endpoints=db1:7410,db2:7410,db3:7410
  cluster_up --servers 1 --mdservers 1 --tls --http --resp
  run_example cantle-install.7 Deploy:3 "\$PWD/site/admin.conf" "$CANTLE_CONFIG"
  run_example cantle-install.7 'Back up and restore a table'
  assert_line '3 apples'
  T=$CANTLE_HTTP/v1/tables/orders run_example httpgate.8 SECURITY
  assert_output --partial '3 apples'

  cp "$CANTLE_TOKEN_FILE" token
  cp "$CANTLE_TLS_CA" ca.pem
  cp "$CANTLE_TLS_CERT" client.pem
  cp "$CANTLE_TLS_KEY" client.key
  unset CANTLE_COORD CANTLE_TOKEN_FILE "${!CANTLE_TLS_@}"
  run_example cantle-install.7 'Connect an application:2' https://db1:7480 "$CANTLE_HTTP" \
    '-h db1' "-h 127.0.0.1 -p ${CANTLE_RESP##*:}"
  assert_line '3 apples1'
  run_example cantle-install.7 'Connect an application:3' $endpoints "$CANTLE_LOCAL_ENDPOINTS"
  assert_output '3 apples'
  example cantle-guide.7 PRODUCTION $endpoints "$CANTLE_LOCAL_ENDPOINTS" >variables
  run -0 bash -ec '. ./variables; partc get orders 1001'
  assert_output '3 apples'
}

# A deploy needs ssh and systemd, so `:` takes its place. The tests in test/deb deploy sites.
@test "cantle-install(7) and zkctl(8): the setup commands write a site" {
  local change
  run_example cantle-install.7 Deploy:2 'zkctl deploy' :
  run_example cantle-install.7 'Connect an application:1' 'zkctl deploy' :
  assert_file_exists site/apps/shop/token
  run_example cantle-install.7 'Use large hosts'
  assert_file_exists site/hosts/db1/partd@p1-4.dropin
  # The changes are alternatives, so each starts from the same site.
  zkctl setup site --rotate shop
  cp -a site original
  example cantle-install.7 'CHANGE A SITE' 'cert renew' 'cert renew --within 400d' >changes
  while read -r change; do
    echo "$change"
    bash -ec "$change" >/dev/null
    run -1 diff -rq original site
    rm -r site
    cp -a original site
  done <changes
  run_example zkctl.8 Sites 'zkctl deploy' :
  assert_file_exists site/hosts/db4/cantle.conf

  rm -r site
  run_example cantle-install.7 'Start with one host' 'zkctl deploy' :
  assert_file_exists site/hosts/db3/zoo.cfg
  example cantle-install.7 'Install without security' >cantle.conf
  assert_equal "$(setting mdserver advertise) $(setting partd advertise)" 'db1:7400 db1:7410'
}
