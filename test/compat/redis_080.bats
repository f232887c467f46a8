#!/usr/bin/env bats
# A table that respgate of release 0.8.0 serves, before and after it gets redis_format 4.
load ../lib/cluster
load ../lib/resp

old_local() { "$COMPAT_080_BIN/cantle-local" --dir "$CLUSTER_DIR" "$@"; }
setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  old_local up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=3s
  cluster_env
}
teardown() {
  resp_down
  if [ -d newer ]; then cantle-local --dir newer down; fi
  own_cluster_down
}

old() { redis-cli -e -u "$CANTLE_RESP" "$@"; }
new() { redis-cli -e -u "$RESP_URL" "$@"; }

@test "both gateways share hashes until the table gets format 4, which locks the old one out" {
  resp_up
  old hset small a 1
  seq -f 'f%.0f value' 2000 | xargs redis-cli -e -u "$CANTLE_RESP" hset large
  for key in small large; do
    new hsetex "$key" fields 1 b 2
    assert_equal "$(old hget "$key" b)" 2
    run new hexpire "$key" 900 fields 1 b
    assert_output --partial 'redis_format 4'
  done
  new info server | grep -q redis_version:7.0.15
  run -4 zkctl table set resp redis_format 4
  assert_output --partial 'needs cluster format 9'

  old_local stop r1 p1 m1
  server start m1 p1 r1
  zkctl table create fresh --redis --profile 1
  assert_equal "$(zkctl table show fresh --json | jq -r .options.redis_format)" 3
  wait_for 60 old hset small c 3
  wait_for 60 zkctl table set resp redis_format 4
  for key in small large; do
    assert_equal "$(new hexpireat "$key" 4102444800 fields 1 b)" 1
    for command in "hget $key b" "get $key" "hset $key b 3" "set $key 1" "del $key"; do
      # shellcheck disable=SC2086
      run ! old $command
    done
    assert_equal "$(new hget "$key" b) $(new hexpiretime "$key" fields 1 b)" '2 4102444800'
  done
  assert_equal "$(new hlen large)" 2001
  run ! "$COMPAT_080_BIN/partc" dump resp dump.jsonl --timeout 3s
  assert_output --partial 'format 9'
}

@test "servers of 0.8.0 get no copy of a table with format 4" {
  cantle-local --dir newer up --servers 1 --mdservers 1
  newer() (eval "$(cantle-local --dir newer env)" && "$@")
  newer zkctl table create timed --redis --option redis_format=4 --replicas 1
  newer partc backup timed backup
  run ! partc restore backup
  assert_output --partial 'needs cluster format 9'
  run ! partc mirror run state timed --once --from "$(newer printenv CANTLE_COORD)"
  assert_output --partial 'needs cluster format 9'
  run ! zkctl table show timed
}
