#!/usr/bin/env bats
# Transactions through partc and HTTP. Table a is a range table, h a hash table, s a spatial table and p a push table.
# bats file_tags=san
load ../lib/cluster
load ../lib/http

setup_file() {
  cluster_up --servers 3 --mdservers 1 --http --tls --roles
  export CURL_CA_BUNDLE=$CLUSTER_DIR/tls/ca.pem
  zkctl table create a --replication quorum
  zkctl table create h --replication quorum --keyspace hash --buckets 4
  zkctl table create s --replication quorum --keyspace space:2
  zkctl table create p --replication push
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  if [ -n "${BACKGROUND:-}" ]; then kill "$BACKGROUND" 2>/dev/null || true; fi
  cluster_diagnose
}

# op NAME TABLE KEY [FIELDS]: prints one operation.
op() { printf '{"%s": {"table": "%s", "key": "%s"%s}}\n' "$1" "$2" "$3" "${4:+, $4}"; }
# txn OPERATION... [FLAG...]: runs the operations, which are the arguments that are not flags.
txn() {
  local argument operations=() flags=()
  for argument; do
    if [[ $argument == -* ]]; then flags+=("$argument"); else operations+=("$argument"); fi
  done
  printf '%s\n' "${operations[@]}" | partc txn --timeout 60s "${flags[@]}"
}
# post STATUS BODY [CURL_ARG...]
post() {
  request "$1" POST "$CANTLE_HTTP/v1/txn?timeout=50s" --data-binary "$2" "${@:3}" \
    -H "Authorization: Bearer $(<"${TOKEN_FILE:-$CANTLE_TOKEN_FILE}")"
}
assert_absent() { run -3 partc get "$@"; }

@test "the examples in transactions.sh run" {
  sed 's/--keyspace hash/& --buckets 4/' "$BATS_TEST_DIRNAME/../../etc/examples/transactions.sh" >examples.sh
  run -0 bash -eu examples.sh
  assert_line --regexp '^ann +accounts +50 +[0-9a-f]{40}$'
  assert_line --regexp '^bob +accounts +150 '
  assert_line 'the login is taken'
  assert_line 'the room is taken'
  assert_equal "$(partc scan rooms -o name)" 101/ann
  assert_equal "$(partc get ledger last-invoice)" 1
  assert_equal "$(partc get ledger t-17)" 'ann bob 50'
  assert_equal "$(partc scan users -o name)" user-1
  assert_equal "$(partc scan vans --json | jq -c .point)" '[9.9,53.5]'
}

@test "writes of every kind apply in order, with binary keys and values" {
  partc put h gone v
  run -0 txn "$(op put a n '"value": 40')" "$(op incr a n '"by": 2')" "$(op append a n '"value": "!"')" \
    "$(op delete h gone)" "$(op incr h new)" '{"put": {"table": "h", "key_b64": "/wA=", "value_b64": "AP8="}}'
  assert_output ''
  run -0 txn "$(op get a n)" "$(op get h gone)" "$(op get h new)" '{"get": {"table": "h", "key_b64": "/wA="}}' --json
  assert_equal "$(jq -c '.records | map([.found, .value_b64 // .value])' <<<"$output")" \
    '[[true,"42!"],[false,null],[true,"1"],[true,"AP8="]]'
  assert_equal "$(jq .records[0].version <<<"$output")" "$(partc get a n --json | jq .version)"
  run -0 txn "$(op get s here '"point": [1, 2]')" "$(op get h new)" --output=tsv
  assert_line --index 0 $'here\t1,2\ts\t\t'
  assert_line --index 1 --regexp $'^new\t\th\t1\t[0-9a-f]{40}$'
}

@test "a failed check is named with its key's state, and nothing is applied" {
  local old new check writes
  old=$(partc put h checked old --json | jq -r .version)
  new=$(partc put h checked new --json | jq -r .version)
  writes=("$(op put a unchecked '"value": "v"')" "$(op incr h unchecked)")
  for check in "\"version\": \"$old\"" '"value": "old"' '"absent": true'; do
    run -4 txn "${writes[@]}" '' "$(op check h checked "$check")"
    assert_output --partial "line 4: the check of table h, key checked failed: the current version is $new and the value is 'new'"
  done
  run -4 --separate-stderr txn "${writes[@]}" "$(op check s none '"point": [1, 2], "present": true')" --json
  assert_equal "$(jq -c '[.committed, .failed, .current]' <<<"$output")" \
    '[false,2,{"table":"s","key":"none","point":[1,2],"found":false}]'
  run -1 txn "${writes[@]}" "$(op incr h checked)"
  assert_output --partial INVALID
  assert_absent a unchecked
  assert_absent h unchecked
  run -1 txn "${writes[@]}" "$(op check a unchecked '"absent": true')"
  assert_output --partial 'after operation 1 writes it'
  post 400 "[${writes[1]}, $(op get h unchecked)]"
  txn "$(op check a unchecked '"absent": true')" "${writes[@]}" \
    "$(op check h checked "\"version\": \"$new\"")" "$(op check h checked '"value": "new"')"
  assert_equal "$(partc get h unchecked)" 1
}

@test "numeric checks guard increments, which return their results beside gets" {
  local sale once=(-H 'Cantle-Client: sale-test' -H 'Cantle-Series: 1')
  sale=$(op check a pear '"min": 1' && op get a pear '"head": 1' && op incr a pear '"by": -6' && op incr h sale)
  run -4 txn "$sale"
  partc put a pear 12
  run -0 txn "$(jq . <<<"$sale")" --json
  assert_equal "$(jq -c '[.results, .records[0].value, .records[0].length]' <<<"$output")" '[[6,1],"1",2]'
  post 200 "$sale" "${once[@]}"
  assert_json '.results, .results_lost' '[0,2] null'
  post 200 "$sale" "${once[@]}"
  assert_json '.results, .results_lost, .records' 'null true []'
  post 412 "$sale"
  assert_json .current.value 0
}

@test "a stamp notices a key that is created and deleted again, alone or in a range" {
  local table read unchanged
  for table in a h; do
    for read in "$(op get "$table" brief/k)" "{\"scan\": {\"table\": \"$table\", \"prefix\": \"brief/\"}}"; do
      for _ in {1..5}; do # each partition may still move to its preferred leader, which invalidates stamps
        unchanged=$(txn "$read" '{"stamp": {}}' --json | jq -c '{check: {unchanged: .stamp}}')
        post 200 "[$(op incr s stamped '"point": [0, 0]'), $unchanged]" && break
      done
      partc put "$table" brief/k v
      partc delete "$table" brief/k
      post 412 "[$(op incr s stamped '"point": [0, 0]'), $unchanged]"
      assert_json '.failed, (.retry | type)' '1 string'
    done
  done
  assert_equal "$(partc get s stamped --point 0,0)" 4
}

# bats test_tags=full
@test "retry tokens let a script commit on a key that is written all the time" {
  local retry='' unchanged
  spawn log partc bench put a --records 1 --rate 100 --duration 600 --keep-going
  BACKGROUND=$SPAWN_PID
  changed() { ! txn "$1"; }
  stamp() { txn '{"scan": {"table": "a"}}' "{\"stamp\": {\"retry\": \"$retry\"}}" --json | jq -c '{check: {unchanged: .stamp}}'; }
  wait_for 60 changed "$(stamp)"
  for _ in {1..10}; do
    unchanged=$(stamp)
    sleep 0.2 # the script's work
    retry=$(txn "$unchanged" "$(op incr h reserved)" --json | jq -er .retry) || break
  done
  assert_equal "$(partc get h reserved)" 1
}

@test "the JSON pages of a consistent scan show one instant" {
  local cursor='' url=$CANTLE_HTTP/v1/tables/h
  local json=(-H 'Accept: application/json' -H "Authorization: Bearer $(<"$CANTLE_TOKEN_FILE")")
  seq -f '{"incr": {"table": "h", "key": "page/%.0f"}}' 10 29 >all
  while partc txn all --timeout 60s; do
    request 200 GET "$url/scan?prefix=page/&begin=page/15&consistent&limit=4&cursor=$cursor" "${json[@]}"
    jq -r '.records[] | .key + " " + .value' body >>seen
    cursor=$(jq -er .next body) || break
  done
  assert_equal "$(sort seen)" "$(seq -f 'page/%.0f 1' 15 29)"
  request 200 POST "$url/get" --data-binary "$(seq -f '"page/%.0f"' 9 29)" "${json[@]}"
  assert_json '.records | length, .[0].found' '21 false'
  request 200 GET "$url/scan?prefix=page/&begin=q" "${json[@]}"
  assert_output '{"records":[]}'
  request 400 GET "$url/scan?cursor=SUlJSUlJ" "${json[@]}"
  request 200 GET "$url/scan?prefix=page/" -H 'Accept: application/json, */*' "${json[@]:2}"
  assert_equal "$(header Content-Type)" application/x-ndjson
}

# bats test_tags=full
@test "a consistent HTTP stream never shows part of a transaction" {
  seq -f '{"incr": {"table": "h", "key": "stream/%.0f"}}' 20 >all
  partc txn all --timeout 60s
  spawn log bash -ec 'while true; do partc txn all --timeout 60s; done'
  BACKGROUND=$SPAWN_PID
  for _ in {1..20}; do
    request 200 GET "$CANTLE_HTTP/v1/tables/h/scan?prefix=stream/&consistent&timeout=50s" \
      -H "Authorization: Bearer $(<"$CANTLE_TOKEN_FILE")"
    assert_equal "$(jq -sc 'map(.value) | [length, (unique | length)]' body)" '[20,1]'
  done
}

# bats test_tags=full
@test "bad input gets a clear error, and nothing is applied" {
  local write
  write=$(op put a refused '"value": "v"')
  run -1 txn "$write" "$(op delete p k)"
  assert_output --partial 'transactions require quorum tables; p is a push table'
  run -3 txn "$write" "$(op delete missing k)"
  run -1 txn "$write" '{"put": {"table": "a"'
  assert_output --partial 'stdin: line 2: not JSON'
  run -1 txn "$write" "$(op delete s k)"
  assert_output --partial 'table s has keyspace space:2, so its keys need a point of dimension 2'
  run -1 txn "$write" '{"scan": {"table": "a"}}'
  assert_output --partial 'a transaction that writes cannot scan'
  run -1 txn '{"scan": {"table": "p"}}'
  assert_output --partial quorum
  run -1 txn "$write" '{"check": {"unchanged": ""}}'
  assert_output --partial 'line 2: invalid stamp'
  run -1 txn ''
  assert_output --partial 'no operations'
  run -1 partc txn no-such-file
  seq -f '{"incr": {"table": "h", "key": "many/%.0f"}}' 10001 >many
  run -1 txn "$write" "$(sed s/incr/get/ many)"
  assert_output --partial '10001 gets; the limit is 10000'
  assert_absent a refused
  partc txn many --timeout 60s
  assert_equal "$(partc count h --prefix many/)" 10001
}

# bats test_tags=full
@test "writes take a TTL, and an expired record is absent" {
  local expires
  txn "$(op put a ttl '"value": "v", "ttl": "1h"')" "$(op incr h ttl '"ttl": 7200')" \
    "$(op put h expired '"value": "v", "expires_ms": 1000000000000')"
  expires=$(partc get h ttl --json | jq -e .expires_ms)
  assert [ "$(partc get a ttl --json | jq .expires_ms)" -gt "$(now_ms)" ]
  txn "$(op put a ttl '"value": "w"')" "$(op put h ttl '"value": "w", "keep_ttl": true')" \
    "$(op check h expired '"absent": true')"
  run -0 txn "$(op get a ttl)" "$(op get h ttl)" "$(op get h expired)" --json
  assert_equal "$(jq -c '.records | map([.value, .expires_ms])' <<<"$output")" "[[\"w\",null],[\"w\",$expires],[null,null]]"
}

# bats test_tags=full
@test "a watch shows only committed writes" {
  spawn events partc watch h --prefix seen/ --json --limit 2 --log-level error
  BACKGROUND=$SPAWN_PID
  wait_for 60 grep -q synced events
  run -4 txn "$(op check a none '"present": true')" "$(op put h seen/k '"value": "aborted"')"
  txn "$(op put a watched '"value": "v"')" "$(op check h seen/k '"absent": true')"
  txn "$(op put a watched '"value": "v"')" "$(op put h seen/k '"value": "committed"')"
  partc put h seen/k last
  wait_for 60 grep -q last events
  assert_equal "$(jq -r 'select(.key) | .type + " " + .value' events)" $'put committed\nput last'
}

@test "HTTP runs transactions, and applies a repeated one once" {
  local transfer once=(-H 'Cantle-Client: txn-test' -H 'Cantle-Series: 1')
  transfer="[$(op check h http '"absent": true'), $(op incr a http '"by": -5'), $(op incr h http '"by": 5')]"
  post 200 "$transfer" "${once[@]}"
  assert_json '.committed, .repeat' 'true false'
  post 200 "$transfer" "${once[@]}"
  assert_json '.committed, .repeat' 'true true'
  post 412 "$transfer"
  assert_json '.committed, .code, .failed, .current.value' 'false CONDITION_FAILED 0 5'
  post 200 "$(op get a http && op get h http)"
  assert_json '.records[].value' '-5 5'
  post 400 "$(op delete a http && echo '{"erase": {}}')"
  assert_output --partial 'line 2: unknown operation'
  post 400 "$(op delete a http && op delete p k)"
  post 400 "$(op delete a http)" -H 'If-Match: *'
  post 404 "$(op delete a http && op delete missing k)"
  assert_equal "$(partc get a http)" -5
}

# bats test_tags=full
@test "the repeat of a transaction whose increment failed gets the same error" {
  local failing once=(-H 'Cantle-Client: error-test' -H 'Cantle-Series: 1')
  failing=$(op incr a counted && op incr h text)
  partc put h text words
  post 400 "$failing" "${once[@]}"
  assert_output --regexp 'operation 2: .*decimal integer'
  partc delete h text
  post 400 "$failing" "${once[@]}"
  assert_output --regexp 'operation 2: .*decimal integer'
  assert_absent a counted
}

# bats test_tags=full
@test "roles are checked for every table" {
  zkctl token create teller --writer a --reader h >teller.token
  server reload
  as_teller() { CANTLE_TOKEN_FILE=teller.token txn "$@"; }
  wait_for 60 as_teller "$(op put a role '"value": "allowed"')" "$(op check h role '"absent": true')"
  run -77 as_teller "$(op put a role '"value": "denied"')" "$(op put h role '"value": "denied"')"
  run -77 as_teller "$(op get a role)" "$(op get s role '"point": [1, 2]')"
  TOKEN_FILE=teller.token post 403 "$(op delete a role && op incr h role)"
  assert_equal "$(partc get a role)" allowed
  assert_absent h role
}

# bats test_tags=full
@test "transfers keep their total across a split, and a repeat after it is applied once" {
  local transfer count once=(-H 'Cantle-Client: split-test' -H 'Cantle-Series: 1')
  zkctl table create split --replication quorum
  transfer=$(op incr split z '"by": -1' && op incr split b && op incr h transfers)
  post 200 "$transfer" "${once[@]}"
  echo "$transfer" >transfer
  spawn log bash -ec 'until [ -e stop ]; do partc txn transfer --timeout 60s; echo >>acknowledged; done'
  BACKGROUND=$SPAWN_PID
  wait_for 60 test -s acknowledged
  splitter split split 1 --at m
  post 200 "$transfer" "${once[@]}"
  assert_json .repeat true
  : >stop
  wait "$BACKGROUND" || fail "$(<log)"
  BACKGROUND=
  partc txn transfer --timeout 60s
  count=$(($(wc -l <acknowledged) + 2))
  run -0 txn "$(op get split z)" "$(op get split b)" "$(op get h transfers)" --json
  assert_equal "$(jq -r '.records | map(.value) | join(" ")' <<<"$output")" "-$count $count $count"
}

@test "--keep-space stores the JSON values of an array as they are written" {
  echo '[{"put": {"table": "a", "key": "spaced", "value": {"n": 1}}}]' >array
  partc txn array --keep-space
  assert_equal "$(partc get a spaced)" '{"n": 1}'
  partc txn array
  assert_equal "$(partc get a spaced)" '{"n":1}'
  CANTLE_KEEP_SPACE=true partc txn array
  assert_equal "$(partc get a spaced)" '{"n": 1}'
}
