#!/usr/bin/env bats
# A table that respgate of release 0.6.0 wrote, before and after it gets redis_format 3.
load ../lib/cluster
load ../lib/resp

old() { "$COMPAT_060_BIN/$1" "${@:2}"; }
new_cli() { URL=$RESP_URL cli; }
setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1 --coord "${COORD:-file}" --respgate-arg --timeout=2s
  cluster_env
}
teardown() {
  resp_down
  if [ -d primary ]; then cantle-local --dir primary down; fi
  own_cluster_down
}

# Only `tree` has pages in format 2.
writes() {
  echo 'SETRANGE bits 100000 end'
  echo "HSET hash $(seq -s ' ' -f 'field%.0f value' 500)"
  echo "RPUSH list $(seq -s ' ' -f 'element%.0f' 1000)"
  echo "RPUSH tree $(seq -s ' ' -f 'element%.0f' 3000)"
}
reads() { printf '%s\n' 'GET bits' 'HGETALL hash' 'HSCAN hash 0' 'LRANGE list 0 -1' 'LRANGE tree 0 -1'; }
# Stores each value again, with the same contents.
rewrites() {
  printf '%s\n' 'SETBIT bits 9 1' 'SETBIT bits 9 0' 'HSET hash x y' 'HDEL hash x' 'RPUSH list x' 'RPOP list' \
    'RPUSH tree x' 'RPOP tree'
}
unchanged() { reads | "$1" | cmp - expected; }
flat_records() { for key in bits hash list; do "$@" resp "$key"; done; }
format_of() { zkctl table show "$1" | awk '/^redis_format/ { print $2 }'; }

@test "a table of 0.6.0 keeps its records until it gets redis_format 3, and can return to 2" {
  writes | cli
  reads | cli >expected
  flat_records old partc get >stored
  assert [ "$(wc -c <stored)" -gt 115000 ]
  zkctl table create plain --replication quorum --keyspace hash --buckets 1 --replicas 1
  for table in resp plain; do
    run ! zkctl table set "$table" redis_format 3
    assert_output --partial 'format 7'
  done
  assert_equal "$(format_of plain)" ''

  server stop r1 p1 m1
  server start m1 p1 r1
  zkctl upgrade
  resp_up
  wait_for 60 unchanged new_cli
  rewrites | new_cli
  flat_records partc get --stored | cmp - stored
  flat_records old partc get | cmp - stored
  wait_for 60 unchanged cli

  zkctl table set resp redis_format 3
  unchanged new_cli
  flat_records partc get --stored | cmp - stored
  rewrites | new_cli
  assert_equal "$(partc scan resp --prefix $'\xff\xfeRESPo' --json | wc -l)" 4
  unchanged new_cli
  run -1 cli -e set bits x

  zkctl table set resp redis_format 2
  wait_for 60 cli -e exists bits
  cmp <(reads | grep -v HSCAN | cli) <(reads | grep -v HSCAN | new_cli)
}

@test "a restore or mirror of redis_format 3 uses format 2 until the servers are upgraded" {
  cantle-local --dir primary up --servers 1 --mdservers 1 --resp
  primary() (eval "$(cantle-local --dir primary env)" && "$@")
  mirror() { partc mirror run state resp --once --from "$(primary printenv CANTLE_COORD)"; }
  assert_equal "$(primary format_of resp)" 3
  writes | primary cli
  reads | primary cli >expected
  primary partc backup resp backup
  run -0 partc restore backup --as restored
  assert_output --partial 'gets redis_format 2'
  resp_up --table restored
  unchanged new_cli
  resp_down

  zkctl table drop resp --accept-loss
  mirror
  rewrites | primary cli
  mirror
  assert_equal "$(format_of resp)" 2
  server stop r1 p1 m1
  server start m1 p1 r1
  zkctl upgrade
  rewrites | primary cli
  wait_for 60 mirror
  assert_equal "$(format_of resp)" 3
  resp_up
  unchanged new_cli
}
