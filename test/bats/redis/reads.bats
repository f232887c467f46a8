#!/usr/bin/env bats
# Transactions that need no coordinator: reads of several keys, and writes to one partition.
load ../../lib/cluster
load ../../lib/resp

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true CANTLE_METRICS_LISTEN=127.0.0.1:0
  cluster_up --servers 3 --mdservers 1 --http --resp --respgate-arg --timeout=120s
  cli -e dbsize
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

mapfile -t KEYS < <(seq -f 'key:%.0f' 30)
# shellcheck disable=SC2046  # one argument per word
set_all() { cli -e mset $(printf "%s $1 " "${KEYS[@]}"); }
rpc() { "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
# http_txn BODY [TIMES]
http_txn() {
  local urls
  mapfile -t urls < <(yes "$CANTLE_HTTP/v1/txn" | head -n "${2:-1}")
  curl -s --noproxy '*' -X POST -d "$1" "${urls[@]}"
}
# requests METHOD: how many all servers have answered.
requests() {
  for name in p1 p2 p3; do
    curl -s --noproxy '*' "http://$(grep -oP 'metrics.*\K127\.0\.0\.1:\d+' "$CLUSTER_DIR/run/$name.log" | tail -n 1)/metrics"
  done | awk -v series="cantle_request_duration_seconds_count{method=\"$1\"}" '$1 == series { n += $2 } END { print n + 0 }'
}
# costs METHOD LEAST MOST COMMAND...: the command repeats one operation REPEATS times. Succeeds if each takes that many
# requests, and no coordinator. BACKGROUND allows for the few requests a second that the gateway sends for itself.
REPEATS=400 BACKGROUND=40
costs() {
  local before coordinated count
  before=$(requests "$1") coordinated=$(requests txn)
  "${@:4}"
  count=$(($(requests "$1") - before))
  ((count >= $2 * REPEATS && count <= $3 * REPEATS + BACKGROUND && $(requests txn) <= coordinated + BACKGROUND))
}

# Elections change the routes of requests, so each count gets several tries.
@test "reads of several keys take one request per server and round, and writes to one partition a batch" {
  set_all v
  wait_for 60 costs txn.get 1 3 cli -e -r "$REPEATS" mget "${KEYS[@]}"
  wait_for 60 costs txn.get 1 3 cli -e -r "$REPEATS" exists "${KEYS[@]}"
  wait_for 60 costs txn.get 1 3 cli -e -r "$REPEATS" eval 'return redis.call("MGET", unpack(KEYS))' 30 "${KEYS[@]}"
  wait_for 60 costs batch 1 1 cli -e -r "$REPEATS" mset '{t}a' 1 '{t}b' 2
  cli -e rpush list a
  cli -e set prefixed $'\xff\xfeRESP'
  run -0 cli -e mget '{t}a' none '{t}b' '{t}a'
  assert_output $'1\n\n2\n1'
  run -0 cli -e mget '{t}a' list prefixed
  assert_output $'1\n\n\xff\xfeRESP'
}

@test "MGET never returns part of an MSET" {
  set_all 0
  for round in $(seq 300); do echo "mset $(printf "%s $round " "${KEYS[@]}")"; done | cli >/dev/null &
  writer=$!
  until [ "$(cli get key:1)" = 300 ]; do cli --csv -r 100 mget "${KEYS[@]}"; done >"$BATS_TEST_TMPDIR/reads"
  wait "$writer"
  run -1 grep -vE '^("[0-9]+")(,\1){29}$' "$BATS_TEST_TMPDIR/reads"
}

@test "the Redis guard holds without a coordinator" {
  cli -e hset '{g}hash' field value
  cli -e set '{g}text' value
  text='{"get": {"table": "resp", "key": "{g}text"}}'
  wait_for 60 costs txn.get 1 1 http_txn "[$text, $text]" "$REPEATS"
  run -0 http_txn "[$text, ${text/text/hash}]"
  assert_output --partial 'holds a Redis collection'
  put='{"put": {"table": "resp", "key": "{g}a", "value": "v"}}'
  wait_for 60 costs batch 1 1 http_txn "[$put, ${put/\}a/\}b}]" "$REPEATS"
  run -0 http_txn "[$put, "'{"put": {"table": "resp", "key": "{g}b", "value_b64": "//5SRVNQ"}}]'
  assert_output --partial 'marks encoded Redis values'
  for name in p1 p2 p3; do rpc "$name" txn.get '{"table": "resp", "keys": ["{g}text", "{g}hash"]}'; done |
    jq -se 'map(.records | select(.[0]) | [.[0][1], .[1]]) == [["value", null]]'
}

@test "txn.get says what is wrong with a request" {
  run -1 rpc p1 txn.get '{"table": "resp", "keys": []}'
  assert_output --partial 'takes 1 to 1024 keys'
  run -1 rpc p1 txn.get '{"table": "resp", "keys": ["a", "b"], "heads": [0]}'
  assert_output --partial 'one for each key'
  run -1 rpc p1 txn.get '{"table": "resp", "keys": [""]}'
  assert_output --partial 'must not be empty'
  run -1 rpc p1 txn.get '{"table": "none", "keys": ["a"]}'
  assert_output --partial NO_SUCH_TABLE
}

# bats test_tags=full
@test "a full table refuses a batch that replaces a transaction, unless it only deletes" {
  cli -e mset '{f}a' 1 '{f}b' 2
  zkctl table set resp max_bytes 1
  wait_for 60 fails_with 'table resp is full' partc put resp '{f}probe' value
  put='{"put": {"table": "resp", "key": "{f}c", "value": "v"}}'
  run -0 http_txn "[$put, ${put/\}c/\}d}]"
  assert_output --partial 'table resp is full'
  http_txn '[{"delete": {"table": "resp", "key": "{f}a"}}, {"delete": {"table": "resp", "key": "{f}b"}}]' |
    jq -e .committed
  assert_equal "$(cli exists '{f}a' '{f}b' '{f}c' '{f}d')" 0
}
