#!/usr/bin/env bats
# A table that respgate of release 0.5.0 wrote, before and after it gets redis_format 2.
load ../lib/cluster
load ../lib/clock
load ../lib/resp

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }
new_cli() { URL=$RESP_URL cli; }
setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  resp_down
  own_cluster_down
}

writes() {
  printf '%s\n' 'SET text "a\x00\xff" EXAT 4000000000' 'SET tagged "\xff\xfeRESPL123456789"' 'SET empty ""'
  for n in 3 3000; do
    echo "RPUSH list$n $(seq -s ' ' -f 'element%.0f' "$n")"
    echo "SADD set$n $(seq -s ' ' -f 'member%.0f' "$n")"
    echo "HSET hash$n $(seq -s ' ' -f 'field%.0f value' "$n")"
    echo "ZADD zset$n -inf first $(seq "$n" | sed 's/.*/&.5 member&/' | paste -sd ' ')"
    echo "EXPIREAT list$n 4000000001"
  done
}

reads() {
  printf '%s\n' 'MGET text tagged empty' 'EXPIRETIME text' DBSIZE
  for n in 3 3000; do
    printf '%s\n' "LRANGE list$n 0 -1" "SMEMBERS set$n" "HGETALL hash$n" "ZRANGE zset$n 0 -1 WITHSCORES" "EXPIRETIME list$n"
  done
}

# Stores each collection again, with the same contents.
rewrites() {
  for n in 3 3000; do
    printf '%s\n' "RPUSH list$n x" "RPOP list$n" "SADD set$n x" "SREM set$n x" "HSET hash$n x y" "HDEL hash$n x" \
      "ZADD zset$n 1 x" "ZREM zset$n x"
  done
}

unchanged() { reads | "$1" | cmp - expected; }

@test "old Redis data reads unchanged across the upgrade, which stops a running old gateway" {
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1 --coord "${COORD:-file}" --respgate-arg --timeout=2s
  cluster_env
  writes | cli
  reads | cli >expected
  assert [ "$(wc -l <expected)" -gt 18000 ]
  resp_up
  unchanged new_cli
  rewrites | new_cli
  unchanged cli
  run ! zkctl table set resp redis_format 2
  assert_output --partial 'format 6'

  server stop r1 p1 m1
  server start m1 p1 r1
  wait_for 60 partc put resp $'\xff\xfeRESP' v
  run -4 zkctl table set resp redis_format 2
  partc delete resp $'\xff\xfeRESP'
  wait_for 60 unchanged cli

  zkctl table set resp redis_format 2
  unchanged new_cli
  rewrites | new_cli
  assert_equal "$(partc scan resp --prefix $'\xff\xfeRESPo' --json | wc -l)" 4
  run -1 cli -e get list3000
  run -1 cli -e append list3000 x
  run -1 cli -e set list3000 x
  run -1 cli -e mset list3000 x hash3000 x
  run -1 cli -e flushdb
  resp_down
  resp_up
  unchanged new_cli
}

@test "a gateway whose clock is ahead loses no key on servers of 0.5.0" {
  need_faketime
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1 --coord "${COORD:-file}" --resp
  cluster_env
  with_clock +2d resp_up --timeout 120s
  cli set live 1 ex 3600
  respgate export keys.rdb --gateway "$RESP_URL"
  cli del live
  respgate import keys.rdb --gateway "$RESP_URL"
  assert_equal "$(cli get live)" 1
  (($(new_cli <<<'ttl live') > 3000))
  grep clock-skew "$RESP_LOG"
}

@test "merged pipelines keep their order on servers of 0.5.0" {
  old cantle-local --dir "$CLUSTER_DIR" up --servers 3 --mdservers 1 --coord "${COORD:-file}" --respgate-arg --timeout=120s
  cluster_env
  resp_up --timeout 120s
  resp_python resp/pipelines.py order "$RESP_PID"
  resp_python resp/pipelines.py large "$RESP_PID"
}
