#!/usr/bin/env bats
# respgate as Redis clients use it.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/clock
load ../../lib/resp

setup_file() {
  cluster_up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=120s
  cli -e dbsize
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  resp_down
  cluster_diagnose
}

absent() { [ "$(cli exists "$1")" = 0 ]; }

@test "strings are ordinary records" {
  cli mset a 1 b 2
  assert_equal "$(cli incr a)" 2
  assert_equal "$(partc get resp a)" 2
  partc put resp c text --ttl 10h
  assert_equal "$(cli -3 mget b c | paste -sd' ')" '2 text'
  (($(cli ttl c) > 30000))
  cli set short lived px 1
  wait_for 60 absent short
}

# session COMMAND...: the first three words of each reply on one connection, separated by semicolons.
session() { printf '%s\n' "$@" | cli | grep . | cut -d' ' -f1-3 | paste -sd';'; }

@test "after a refused SELECT, no command reaches database 0" {
  local refused='ERR no database'
  cli set kept 0
  run session 'select 16' 'set kept 1' flushdb 'get kept' 'eval "return 1" 0' ping 'select 0' 'get kept'
  assert_output "ERR DB index;$refused;$refused;$refused;$refused;PONG;OK;0"
  run session multi 'select 16' 'del kept' exec 'del kept' reset 'get kept'
  assert_output "OK;QUEUED;QUEUED;ERR DB index;$refused;$refused;RESET;0"
  run cli eval 'redis.pcall("select", 16) return redis.call("del", "kept")' 0
  assert_output --partial "$refused"
  run cli -n 16 flushall
  cli -n 1 -e flushdb
  assert_equal "$(cli get kept)" 0
}

@test "WATCH notices a key that is created and deleted again" {
  run session 'watch job' 'set job 1' 'del job' multi 'incr claims' exec 'exists claims'
  assert_output 'OK;OK;1;OK;QUEUED;0'
  run session 'watch job' 'set job 1' 'del job' multi ping exec
  assert_output 'OK;OK;1;OK;QUEUED'
  run session 'watch job' 'set other 1' 'del other' multi 'incr claims' exec
  assert_output 'OK;OK;1;OK;QUEUED;1'
}

# bats test_tags=full
@test "a slow script commits while another gateway keeps writing its key" {
  resp_up --timeout 120s
  spawn writer.log redis-cli -u "$RESP_URL" -r -1 set busy 1
  wait_for 60 partc get resp busy
  run cli eval 'local v = redis.call("get", KEYS[1]) for i = 1, 1e7 do end return redis.call("set", "copy", v)' 1 busy
  kill "$SPAWN_PID"
  assert_output OK
}

@test "redis-cli scans, pipes and reports unsupported commands" {
  seq 50 | sed 's/.*/set pipe:& x/' | cli --pipe --pipe-timeout 0
  assert_equal "$(cli --scan --pattern 'pipe:*' | sort -u | wc -l)" 50
  run -1 cli -e bgsave
  assert_output --partial "ERR unknown command 'bgsave'"
}

# bats test_tags=full
@test "redis-benchmark runs its default tests" {
  run -0 redis-benchmark -u "$CANTLE_RESP" -q -n 32 -c 4 -P 2 -r 100
  refute_output --regexp 'WARNING|ERR'
  assert_output --regexp 'MSET.*requests per second'
}

# bats test_tags=full
@test "python3-redis and python3-django-redis work" {
  resp_python resp_clients.py
}

@test "the README's Python example runs" {
  awk '/^## / { section = $2 } /^```/ { code = /python/; next } code && section == "Redis"' "$BATS_TEST_DIRNAME/../../../README.md" >example.py
  run -0 /usr/bin/python3 example.py
  assert_output '[7, 3]'
}

# bats test_tags=full
@test "bad input and exceeded limits get an error and affect nothing else" {
  zkctl table create limited --keyspace hash --buckets 4 --replicas 1 --option redis_format=4
  resp_up --table limited --timeout 120s --max-connections 8 --max-buffer-mib 16
  resp_python resp_limits.py
}

# bats test_tags=full
@test "a gateway whose clock is wrong stores and reports the right TTL" {
  need_faketime
  with_clock -2d resp_up --timeout 120s
  (($(URL=$RESP_URL cli info server | grep -oP 'server_time_usec:\K\d+') / 1000000 > EPOCHSECONDS - 600))
  URL=$RESP_URL cli set lease x nx ex 36000
  (($(cli ttl lease) > 30000))
  (($(URL=$RESP_URL cli ttl lease) < 36060))
  (($(URL=$RESP_URL cli time | head -1) > EPOCHSECONDS - 600))
  grep 'clock-skew.*ahead_ms=-172' "$RESP_LOG"
}

# bats test_tags=full
@test "a missing or unsuitable table is reported, and served once it exists" {
  resp_up --table later --timeout 120s
  URL=$RESP_URL run -1 cli -e ping
  assert_output --partial 'table later does not exist'
  zkctl table create later --redis --buckets 1 --replicas 1
  URL=$RESP_URL wait_for 60 cli -e set k v
  resp_down
  zkctl table create pushed --replication push --keyspace hash --buckets 1 --replicas 1
  resp_up --table pushed --timeout 120s
  URL=$RESP_URL run -1 cli -e set k v
  assert_output --partial 'table pushed is not a quorum hash table'
}

# bats test_tags=full
@test "metrics count commands and errors, and a client's text never becomes a label" {
  resp_up --timeout 120s --metrics-listen 127.0.0.1:0
  printf '%s\n' 'set m 1' 'lpush m 1' made-up "eval \"return {err='MINE x'}\" 0" | URL=$RESP_URL cli
  curl -sf --noproxy '*' "http://$(grep -oP 'metrics.*\K127\.0\.0\.1:\d+' "$RESP_LOG")/metrics" >metrics
  run -0 grep -E '_count|_errors' metrics
  assert_line 'cantle_request_duration_seconds_count{method="set"} 1'
  assert_line 'cantle_request_errors_total{method="lpush",code="WRONGTYPE"} 1'
  assert_line 'cantle_request_errors_total{method="other",code="ERR"} 1'
  assert_line 'cantle_request_errors_total{method="eval",code="ERR"} 1'
}
