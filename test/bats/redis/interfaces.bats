#!/usr/bin/env bats
# Other interfaces never damage or misread a Redis value. SEED and ROUNDS vary the random test.
load ../../lib/cluster
load ../../lib/resp

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 2 --mdservers 1 --http
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  resp_down
  cluster_diagnose
}

create() {
  zkctl table create "$@" --replication quorum --keyspace hash --buckets 4 --replicas 1
  wait_for 60 partc count "$1"
}
# Starts a gateway with an empty cache.
serve() {
  resp_down
  resp_up --table "$1"
  export URL=$RESP_URL
}
long_string_in() {
  create "$1" --option redis_format=4
  serve "$1"
  cli set long "$(printf %039999d 0)"
  cli append long 7
}
refused() {
  run -1 "$@"
  assert_output --partial 'encoded Redis'
}
request() { curl -sN --noproxy '*' --max-time 60 "${@:2}" "$CANTLE_HTTP/v1/tables/$1"; }
address() { zkctl cat nodes/active/p1 | sed -n 's/^tcp: //p'; }

@test "a long string is refused by reads and edits, and stays intact" {
  long_string_in strings
  refused partc get strings long
  refused partc append strings long x
  refused partc scan strings
  refused partc scan strings --consistent
  refused partc txn - <<<'{"get": {"table": "strings", "key": "long", "head": 0}}'
  refused partc txn - <<<'{"check": {"table": "strings", "key": "long", "absent": true}}'
  refused "$TEST_LIB/rpc.py" "$(address)" append '{"table": "strings", "key": "long", "value": "x", "stored": true}'
  partc txn - <<<'{"check": {"table": "strings", "key": "long", "present": true}}'
  cli -n 1 set other kept
  run -0 request 'strings/records?prefix=%FF' -X DELETE
  assert_output --partial 'the range includes records that are reserved'
  assert_equal "$(partc get strings long --stored | head -c 7)" $'\xff\xfeRESPS'
  assert_equal "$(partc scan strings --prefix long -o name)" long
  partc scan strings --stored >/dev/null
  serve strings
  assert_equal "$(cli get long)" "$(printf %040000d 7)"
  assert_equal "$(cli -n 1 get other)" kept
}

@test "partc get names a refused key and continues, and --stored reads it" {
  long_string_in named
  cli mset a 1 z 2
  cli hset h field value
  run -1 --separate-stderr partc get named a h missing long z -o name
  assert_output $'a\nz'
  # shellcheck disable=SC2154  # set by run
  assert_regex "$stderr" 'key h\); [^;]*--stored.*missing.*key long\); [^;]*--stored'
  refused partc scan named
  assert_output --regexp 'key long .*--stored'
  local get='[{"get": {"table": "named", "key": "a"}}, {"get": {"table": "named", "key": "h"}}]'
  refused partc txn - <<<"$get"
  assert_output --regexp 'key h\).*--stored'
  local hash
  hash=$(partc get named h --stored --json | jq -er .value_b64)
  assert_equal "$(partc scan named --prefix h --json | jq -r .value_b64)" "$hash"
  run -0 partc txn - --stored --json <<<"$get"
  assert_output --partial "$hash"
  partc watch named --prefix long --initial --until-synced --stored --json | jq -es 'any(.value_b64)'
}

@test "HTTP reads name a refused key, and stored=true reads it but allows no damage" {
  long_string_in http
  local record get='{"get": {"table": "http", "key": "long"}}' scan='{"scan": {"table": "http", "prefix": "l"}}'
  record=$(partc get http long --stored --json | jq -er .value_b64)
  # reads PATH [CURL_ARG...]: PATH ends with ? or &.
  reads() {
    run -0 request "${1}stored=true" "${@:2}"
    assert_output --partial "$record"
    run request "$@" # curl fails if the error ends a stream that has begun
    assert_output --regexp '"INVALID".*key long.*the parameter stored=true'
  }
  reads 'http/scan?'
  reads 'http/scan?consistent=true&' -H 'Accept: application/json'
  reads 'http/get?' -d '["long"]'
  reads '../txn?' -d "$get"
  reads '../txn?' -d "$scan"
  reads '../txn?' -d "[$get, {\"put\": {\"table\": \"http\", \"key\": \"a\", \"value\": \"1\"}}]"
  assert_equal "$(request 'http/records/long?stored=true' | base64 -w0)" "$record"
  run -0 request http/records/long
  assert_output --regexp 'key long.*stored=true'
  spawn events curl -sN --noproxy '*' "$CANTLE_HTTP/v1/tables/http/watch?prefix=long&initial=true&stored=true"
  wait_for 60 grep -q synced events
  kill "$SPAWN_PID"
  grep -F "$record" events

  run -0 request '../txn?stored=true' -d "{\"put\": {\"table\": \"http\", \"key\": \"twin\", \"value_b64\": \"$record\"}}"
  assert_output --partial 'marks encoded Redis values'
  run -0 request '../txn?stored=true' -d '{"delete": {"table": "http", "key_b64": "//5SRVNQcA=="}}'
  assert_output --partial 'is reserved for respgate'
}

@test "a watch omits the value of a long string" {
  long_string_in watched
  local omitted='.[0] | .key == "long" and .value_omitted and .value_b64 == null'
  partc watch watched --prefix long --initial --until-synced --json | grep '"put"' | jq -es "$omitted"
  spawn events curl -sN --noproxy '*' "$CANTLE_HTTP/v1/tables/watched/watch?prefix=long&initial=true"
  wait_for 60 grep -q synced events
  kill "$SPAWN_PID"
  grep '"put"' events | jq -es "$omitted"
}

@test "a collection that respgate 1.0 stored in a table without redis_format is safe from appends" {
  create unmarked
  partc put unmarked hash $'\xff\xfeRESPh\x01f\x01v'
  partc put unmarked list $'\xff\xfeRESPl\x01a'
  partc put unmarked set $'\xff\xfeRESPe\x01a'
  partc put unmarked sorted $'\xff\xfeRESPz\x01a\x08\x3f\xf0\x01\x01\x01\x01\x01\x01'
  partc put unmarked string a
  for key in hash list set sorted; do
    refused partc append unmarked "$key" x
    refused partc txn - <<<'{"append": {"table": "unmarked", "key": "'"$key"'", "value": "x"}}'
    run ! partc incr unmarked "$key"
  done
  partc append unmarked string b
  zkctl table set unmarked redis_format 4
  serve unmarked
  assert_equal "$(cli hget hash f) $(cli lindex list 0) $(cli smembers set) $(cli zrange sorted 0 -1) $(cli get string)" \
    'v a a a ab'
}

@test "the stored records of a Redis table load only into a Redis table" {
  create dumped --option redis_format=4
  serve dumped
  cli set string a
  cli hset hash f v
  partc dump dumped all.jsonl
  partc dump dumped hash.tsv --format tsv --prefix hash
  create unprotected
  run -1 partc load unprotected all.jsonl --keep-going
  assert_output --partial 'load it into a table created with --redis'
  run -1 partc load unprotected - --format tsv-dump < <(cat hash.tsv)
  assert_output --partial "key 'hash' is a stored record of a Redis table"
  assert_equal "$(partc count unprotected)" 0
  zkctl table set unprotected redis_format 4
  partc load unprotected all.jsonl
  serve unprotected
  assert_equal "$(cli hget hash f)" v
}

@test "an ordinary table may use the reserved prefix" {
  create ordinary
  local key=$'\xff\xfeRESPp' value=$'\xff\xfeRESPS'
  partc put ordinary "$key" "$value"
  partc cas ordinary "$key" "${value}1" --expect-value "$value"
  partc append ordinary "$key" 2
  partc txn - <<<'[{"get": {"table": "ordinary", "key_b64": "//5SRVNQcA=="}},
    {"append": {"table": "ordinary", "key_b64": "//5SRVNQcA==", "value": "3"}}]'
  assert_equal "$(partc get ordinary "$key")" "${value}123"
  partc scan ordinary --json | jq -e .value_b64
  partc watch ordinary --initial --until-synced --json | jq -es 'any(.value_b64)'
  assert_equal "$(partc delete --escaped ordinary --prefix %FF)" 1
}

# bats test_tags=full
@test "large transactions and direct reads refuse a long string" {
  long_string_in large
  seq -f '{"put": {"table": "large", "key": "k%.0f", "value": "v"}}' 10001 >puts
  refused partc txn - < <(cat puts - <<<'{"append": {"table": "large", "key": "long", "value": "x"}}')
  refused partc txn - < <(cat puts - <<<'{"get": {"table": "large", "key": "long"}}')
  assert_equal "$(cli dbsize)" 1
  direct_refuses() {
    [[ $(for id in p1 p2; do partc get large long --direct "$CLUSTER_DIR/$id" 2>&1; done) == *'encoded Redis'* ]]
  }
  wait_for 60 direct_refuses
}

# bats test_tags=full
@test "after random native, HTTP and Redis operations, a cold gateway reads what was acknowledged" {
  create resp --option redis_format=4
  serve resp
  resp_python resp/interfaces.py run "$URL" model "${SEED:-1}" "${ROUNDS:-1}" "$CANTLE_HTTP" "$(address)"
  partc verify resp --deep
  create loaded --option redis_format=4
  partc dump resp dump.jsonl
  partc load loaded dump.jsonl
  partc backup resp backup
  partc restore backup --as restored
  local table
  for table in resp loaded restored; do
    serve "$table"
    resp_python resp/interfaces.py check "$URL" model
  done
}
