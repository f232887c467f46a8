#!/usr/bin/env bats
# The HTTP API and its limits, with curl.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/man/examples
load ../../lib/http

setup_file() { cluster_up --servers 3 --mdservers 1 --http; }
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  if [ -n "${WATCHER:-}" ]; then kill "$WATCHER" 2>/dev/null || true; fi
  cluster_diagnose
  gateway_down
}

# table [REPLICATION [KEYSPACE]]: creates this test's table. Sets its NAME, and T to its URL.
table() {
  NAME=t$BATS_TEST_NUMBER${1:-}
  T=$CANTLE_HTTP/v1/tables/$NAME
  wait_for 30 zkctl table create "$NAME" --replication "${1:-quorum}" --keyspace "${2:-range}"
  wait_for 30 curl -sf "$T/scan"
}

# watch_into FILE CURL_ARG...: starts a watch and waits until it has caught up. Sets WATCHER.
watch_into() {
  spawn "$1" curl -sN "${@:2}"
  WATCHER=$SPAWN_PID
  wait_for 30 grep -q '"synced"' "$1"
}
changes() { jq -r 'select(.key) | .type + ":" + .key' "$1" | paste -sd' '; }

# raw URL: sends stdin over one connection and prints the responses.
raw() { socat -t 30 - "TCP:${1#http://}" | tr -d '\r'; }

@test "PUT, GET, HEAD and DELETE agree with partc on both kinds of table" {
  head -c 1048576 /dev/urandom >value
  for kind in quorum push; do
    table "$kind"
    request 200 PUT "$T/records/a/b+%20%00%FF" --data-binary @value
    etag=$(header ETag)
    partc get "$NAME" 'a/b+%20%00%FF' --escaped | cmp - value
    request 200 GET "$T/records/a%2Fb%2B%20%00%ff"
    cmp body value
    assert_equal "$(header ETag)" "$etag"

    request 200 PUT "$T/records/k" -T - <<<chunked
    run -0 curl -sI "$T/records/k" "$T/scan" "$T/records/k"
    assert_output --regexp 'Content-Length: 8.*x-ndjson.*Content-Length: 8'
    request 400 PUT "$T/records/k" --data-binary @/dev/null
    assert_output --partial allow_empty=true
    request 400 POST "$T/append/k"
    assert_output --partial allow_empty=true
    assert_equal "$(partc get "$NAME" k)" chunked
    request 200 PUT "$T/records/k?allow_empty=true"
    request 200 GET "$T/records/k"
    assert_output ''
    request 200 DELETE "$T/records/k"
    request 404 GET "$T/records/k"
    assert_json .code NOT_FOUND
  done
  request 400 PUT "$T/records/k" -d v -H 'If-None-Match: *'
  request 400 PUT "$T/records/k" -d v -H 'Cantle-Client: c' -H 'Cantle-Series: 1'
  assert_output --partial 'require a quorum table'
  request 400 POST "$T/incr/k"
  assert_output --partial 'zkctl table create --replication quorum'
}

@test "If-Match and If-None-Match make requests conditional" {
  table
  request 200 PUT "$T/records/k" -d one -H 'If-None-Match: *'
  first=$(header ETag)
  request 412 PUT "$T/records/k" -d two -H 'If-None-Match: *'
  assert_equal "$(header ETag)" "$first"
  request 304 GET "$T/records/k" -H "If-None-Match: \"x\", $first"
  request 200 PUT "$T/records/k" -d two -H "If-Match: $first"
  second=$(header ETag)
  for method in GET DELETE; do request 412 "$method" "$T/records/k" -H "If-Match: $first"; done
  request 412 PUT "$T/records/k" -d v -H "If-Match: $first"
  request 412 PUT "$T/records/k" -d v -H 'If-Match: "other"'
  request 400 POST "$T/append/k" -d x -H "If-Match: $second"
  request 400 GET "$T/scan" -H "If-Match: $second"
  request 400 GET "$T/count" -H 'If-None-Match: *'
  request 400 PUT "$T/records/k" -d late -H 'If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT'
  request 200 GET "$T/records/k" -H "If-None-Match: $first"
  assert_output two
  request 200 DELETE "$T/records/k" -H "If-Match: $second"
  request 404 GET "$T/records/k"
}

@test "a retry through another gateway gets the original result" {
  table
  gateway_up --endpoints "$(partd_endpoints)"
  other=$GATEWAY_URL/v1/tables/$NAME
  request 200 POST "$T/incr/n?by=5" -H 'Cantle-Client: device' -H 'Cantle-Series: 1'
  request 200 POST "$T/incr/n"
  request 200 POST "$other/incr/n?by=5" -H 'Cantle-Client: device' -H 'Cantle-Series: 1'
  assert_json '.value, .repeat' '5 true'

  request 200 PUT "$T/records/k" -d old -H 'Cantle-Client: device' -H 'Cantle-Series: 100'
  request 200 PUT "$T/records/k" -d new
  request 200 PUT "$other/records/k" -d old -H 'Cantle-Client: device' -H 'Cantle-Series: 100'
  request 409 POST "$T/incr/n" -H 'Cantle-Client: device' -H 'Cantle-Series: 2'
  request 409 POST "$T/incr/n" -H 'Cantle-Client: device' -H 'Cantle-Series: 101' -H 'Cantle-Age-Ms: 1900000'
  request 200 GET "$T/scan"
  assert_json .value 'new 6'

  # A late copy of a refused write stays refused, even if its condition holds by then.
  request 412 PUT "$T/records/k" -d v -H 'If-None-Match: *' -H 'Cantle-Client: device' -H 'Cantle-Series: 102'
  request 200 DELETE "$T/records/k"
  request 412 PUT "$other/records/k" -d v -H 'If-None-Match: *' -H 'Cantle-Client: device' -H 'Cantle-Series: 102'
}

@test "batches are atomic, and scans cross pages and partitions" {
  table
  seq -f '{"key":"k%04g","value":"v"}' 2500 >lines.jsonl
  printf '{"key_b64":"/w==","value_b64":"gAA="}\r\n' >>lines.jsonl
  request 400 POST "$T/batch" --data-binary @<(head -n 2 lines.jsonl && echo '{"key":"x"}')
  assert_output --partial 'line 3'
  request 404 GET "$T/records/k0001"
  request 200 POST "$T/batch" --data-binary @lines.jsonl
  assert_json .operations 2501
  splitter split "$NAME" 1 --at k2200

  request 200 GET "$T/records"
  partc scan "$NAME" --json | cmp - body
  jq -c 'del(.version)' body >all
  request 200 GET "$T/scan?prefix=k219&after=k2197"
  assert_json .key 'k2198 k2199'
  request 200 GET "$T/scan?begin=k1&end=k2201&reverse&keys_only&limit=2" --http1.0
  assert_json '.key, .value' 'k2200 null k2199 null'
  request 400 POST "$T/batch" --data-binary @all
  assert_output --partial per_partition=true
  request 409 POST "$T/batch" --data-binary @all -H 'Cantle-Client: c' -H 'Cantle-Series: 1'
  request 200 POST "$T/batch?per_partition=true" --data-binary @all
  request 200 GET "$T/scan?prefix=%FF&consistent=true"
  assert_json .value_b64 gAA=
}

# bats test_tags=full
@test "common client habits work: JSON arrays, gzip, absolute URLs and keys in the query" {
  table
  jq -n '[{key: "a\"],", value: {list: [1, 2]}}, {key: "b", value: "\\"}]' | gzip >array.gz
  request 200 POST "$T/batch" --data-binary @array.gz -H 'Content-Encoding: gzip'
  request 200 PUT "$T/records?key=.." --data-binary @<(printf x | gzip && printf y | gzip) -H 'Content-Encoding: gzip'
  request 200 POST "$T/append/?key=.." -d z
  request 200 GET "$T/records?key=.."
  assert_output xyz
  request 200 GET "$CANTLE_HTTP" --request-target "$T/scan?keys_only"
  assert_json .key '.. a"], b'
  request 403 GET "$CANTLE_HTTP" --request-target "http://db.example/v1/tables/$NAME/scan"

  request 400 PUT "$T/records/a?key=b" -d v
  request 400 POST "$T/batch" --data-binary @<(head -c -4 array.gz) -H 'Content-Encoding: gzip'
  request 413 POST "$T/batch" --data-binary @<(head -c 9000000 /dev/zero | gzip) -H 'Content-Encoding: gzip'
  for end in '' ',]' ',1]' '][]' '{"key":"d","value":""}]'; do
    request 400 POST "$T/batch" -d "[{\"key\":\"c\",\"value\":\"\"}$end"
  done
  request 404 GET "$T/records/c"
}

takes_default_ttl() {
  request 200 PUT "$T/records/new" -d v && request 200 GET "$T/records/new" && [ -n "$(header Cantle-Expires-Ms)" ]
}

# bats test_tags=full
@test "records expire" {
  table
  request 200 PUT "$T/records/long?ttl=1h30m0s&timeout=1m0s" -d v
  request 200 PUT "$T/records/short?ttl=200ms" -d v -H 'If-None-Match: *'
  wait_for 30 request 404 GET "$T/records/short"
  request 200 GET "$T/records/long"
  expires=$(header Cantle-Expires-Ms)
  ((expires > $(now_ms) + 3000000))
  request 200 GET "$T/scan"
  assert_json '.key, .expires_ms' "long $expires"
  for bad in 30000 1900000000 1900000000000000; do
    request 400 POST "$T/batch" -d "{\"key\":\"long\",\"value\":\"w\",\"expires_ms\":$bad}"
    assert_output --partial 'Unix time in milliseconds'
  done
  request 200 POST "$T/batch" --data-binary @<(printf '{"key":"%s","value":"w","expires_ms":%s}\n' a 0 b null c "$expires")
  request 200 GET "$T/scan"
  assert_json .expires_ms "null null $expires $expires"
  zkctl table set "$NAME" ttl 1d
  wait_for 30 takes_default_ttl
  request 200 POST "$T/batch" -d '{"key":"new","value":"dumped","expires_ms":null}'
  request 200 GET "$T/scan?prefix=new"
  assert_json '.value, .expires_ms' 'dumped null'
}

# bats test_tags=full
@test "touch, keep_ttl and incr set, keep and report the expiry" {
  table
  request 404 POST "$T/touch/k?ttl=1h"
  request 200 PUT "$T/records/k?ttl=1m" -d v
  old=$(header ETag)
  request 400 POST "$T/touch/k"
  request 200 POST "$T/touch/k?ttl=1h" -H "If-Match: $old"
  expires=$(jq .expires_ms body)
  ((expires > $(now_ms) + 3000000))
  request 412 POST "$T/touch/k?ttl=1s" -H "If-Match: $old"
  request 200 GET "$T/scan"
  assert_json '.value, .expires_ms' "v $expires"
  request 200 PUT "$T/records/k?keep_ttl" -d 7
  request 200 POST "$T/incr/k?ttl=5s"
  assert_json '.value, .expires_ms' "8 $expires"
  request 200 POST "$T/touch?key=k&ttl=never"
  request 200 GET "$T/scan"
  assert_json '.value, .expires_ms' '8 null'
}

# bats test_tags=full
@test "a write can require that the key exists, and a delete can report it" {
  table
  request 412 PUT "$T/records/k" -d v -H 'If-Match: *'
  request 412 DELETE "$T/records/k" -H 'If-Match: *'
  request 200 DELETE "$T/records/k?report_existed"
  assert_json .existed false
  request 200 PUT "$T/records/k" -d old
  request 200 PUT "$T/records/k" -d new -H 'If-Match: *'
  assert_equal "$(partc get "$NAME" k)" new
  for repeat in false true; do
    request 200 DELETE "$T/records/k?report_existed" -H 'Cantle-Client: c' -H 'Cantle-Series: 1'
    assert_json '.existed, .repeat' "true $repeat"
  done
  request 404 GET "$T/records/k"
  table push
  request 400 DELETE "$T/records/k?report_existed"
  request 400 PUT "$T/records/k?keep_ttl" -d v
}

# bats test_tags=full
@test "multi-get, count, prefix delete and the list of tables" {
  for kind in quorum push; do
    table "$kind"
    request 200 POST "$T/batch" --data-binary @<(seq -f '{"key":"k%02g","value":"v"}' 30)
    jq -r '.versions[]' body >versions
    request 200 POST "$T/get" --data-binary @<(seq -f '"k%02g"' 30)
    assert_equal "$(jq -r .version body)" "$(<versions)"
    request 200 POST "$T/get" -d '["k02", {"key": "none"}, "k01"]'
    assert_json '.key, .value, .found' 'k02 v null none null false k01 v null'
    request 413 POST "$T/get" --data-binary @<(seq -f '"%g"' 10001)

    for query in '' '?prefix=' '?prefix=k&key=k01'; do request 400 DELETE "$T/records$query"; done
    request 400 DELETE "$T/records?prefix=k" -H 'If-Match: *'
    request 200 DELETE "$T/records?prefix=k1&dry_run"
    assert_json '.count, .dry_run' '10 true'
    request 200 GET "$T/count"
    assert_json .count 30
    request 200 DELETE "$T/records?prefix=k1"
    assert_json '.count, .dry_run' '10 false'
    request 200 GET "$T/count?begin=k05&end=k25"
    assert_json .count 10
    for query in 'begin=k05&end=' 'prefix=&end=k05' tuple_prefix; do request 400 DELETE "$T/records?$query"; done
    request 200 DELETE "$T/records?prefix=k2&begin=k05&end=k23"
    assert_json .count 3
    request 200 DELETE "$T/records?end=k03"
    assert_json .count 2
    request 200 GET "$CANTLE_HTTP/v1/tables"
    assert_json ".tables[] | select(.name == \"$NAME\") | .replication, .keyspace" "$kind range"
  done
}

@test "a tuple prefix matches whole elements" {
  table
  # The tuples ("a"), ("a", 1) and ("a\0b").
  for key in %02a%00 %02a%00%15%01 %02a%00%FFb%00; do request 200 PUT "$T/records/$key" -d "$key"; done
  local select='prefix=%02a%00&tuple_prefix' both='%02a%00 %02a%00%15%01'
  request 200 GET "$T/count?prefix=%02a%00"
  assert_json .count 3
  request 200 GET "$T/count?$select"
  assert_json .count 2
  request 200 GET "$T/scan?$select"
  assert_json .value "$both"
  request 200 GET "$T/page?$select"
  assert_json '.records[].value' "$both"
  request 200 POST "$CANTLE_HTTP/v1/txn" -d '[{"scan": {"table": "'"$NAME"'", "prefix": "\u0002a\u0000", "tuple_prefix": true}}]'
  assert_json '.. | .value? // empty' "$both"
  watch_into events "$T/watch?$select&initial"
  assert_equal "$(jq -r '.value // empty' events | xargs)" "$both"
  kill "$WATCHER"
  request 200 DELETE "$T/records?$select"
  assert_json .count 2
  request 200 GET "$T/scan"
  assert_json .value %02a%00%FFb%00
}

# bats test_tags=full
@test "a multi-get that is larger than the gateway's buffer shows one instant" {
  table
  fill() { for key in a z; do { printf %s "$1"; head -c 1000000 /dev/zero | tr '\0' x; } | partc put "$NAME" "$key" -; done; }
  fill old
  { for _ in $(seq 40); do echo '"a"'; done; printf '"%s"\n' none z; } >keys
  curl -fsS --data-binary @keys "$T/get" | {
    IFS= read -r -n 1 first
    fill new </dev/null
    printf %s "$first"
    cat
  } | jq -r '.value // "absent" | .[:3]' | uniq -c | xargs >seen
  assert_equal "$(<seen)" '40 old 1 abs 1 old'
}

# bats test_tags=full
@test "a scan copied to a batch keeps its expiry, and a version is never ignored silently" {
  table
  zkctl table set "$NAME" ttl 12h
  expiring() { request 200 PUT "$T/records/b" -d v && request 200 GET "$T/records/b" && [ -n "$(header Cantle-Expires-Ms)" ]; }
  wait_for 30 expiring
  request 200 PUT "$T/records/a?ttl=never" -d v
  request 200 GET "$T/scan"
  cp body before
  request 200 POST "$T/batch" --data-binary @before
  assert_json .operations 2
  request 200 GET "$T/scan"
  assert_equal "$(jq .expires_ms body)" "$(jq .expires_ms before)"
  cp body current
  for edit in '.value = "stale"' '{key, version, deleted: true}'; do
    request 412 POST "$T/batch" --data-binary @<(jq -c "$edit" before)
    assert_output --partial 'key a does not have the version'
  done
  request 400 POST "$T/batch" --data-binary @<(jq -c '.version = 3' current)
  assert_output --partial '40 hexadecimal digits'
  request 200 GET "$T/scan"
  cmp body current
  jq -c '{key, version, deleted: true}' current >deletes
  for repeat in false true; do
    request 200 POST "$T/batch" --data-binary @deletes -H 'Cantle-Client: c' -H 'Cantle-Series: 1'
    assert_json .repeat "$repeat"
  done
  request 404 GET "$T/records/a"
}

# bats test_tags=full
@test "consistent scans that end at their limit free their snapshots" {
  table
  request 200 POST "$T/batch" --data-binary @<(seq -f '{"key":"k%g","value":"v"}' 3)
  for _ in $(seq 30); do request 200 GET "$T/scan?consistent&limit=1&timeout=5s"; done
  for name in p1 p2 p3; do "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/$name.sock" status; done >counts.json
  # The last release may be on its way, and earlier tests may have left a cursor open.
  jq -es '[.[].counts[] | select(.name == "scans_kept").value] | add < 10' counts.json
}

# bats test_tags=full
@test "a write through the map of a dropped spatial table is not stored in its successor" {
  table quorum space:2
  request 200 PUT "$T/records/k?point=1,2" -d old
  zkctl table drop "$NAME" --accept-loss
  wait_for 30 zkctl table create "$NAME" --replication quorum --keyspace range
  wait_for 30 partc put "$NAME" first v
  request 409 PUT "$T/records/k?point=1,2" -d new
  request 200 PUT "$T/records/k" -d new
  assert_equal "$(partc scan "$NAME" --json | jq -r .key | paste -sd' ')" 'first k'
}

# bats test_tags=full
@test "spatial tables take points and boxes" {
  table quorum space:2
  watch_into events "$T/watch?box=5:15,47:55"
  request 200 POST "$T/batch" -d '{"key":"lima","point":[-77.03, -12.04],"value":{"country":"PE"}}'
  request 200 PUT "$T/records/berlin?point=13.40,52.52" -d DE
  request 200 GET "$T/records/lima?point=-77.03,-12.04"
  assert_json .country PE
  request 200 GET "$T/scan?box=5:15,47:55"
  assert_json '.key, .point' 'berlin [13.4,52.52]'
  wait_for 30 grep -q berlin events
  assert_equal "$(changes events)" put:berlin
  for path in records/lima 'records/lima?point=1' 'records/lima?point=nan,1' 'scan?box=2:1,0:1' 'scan?prefix=l'; do
    request 400 GET "$T/$path"
  done
}

@test "a watch streams changes, and resumes on another gateway after a shutdown" {
  table
  gateway_up
  request 200 PUT "$T/records/a1" -d v
  watch_into first "$GATEWAY_URL/v1/tables/$NAME/watch?prefix=a&initial=true"
  request 200 PUT "$T/records/b" -d v
  request 200 DELETE "$T/records/a1"
  wait_for 30 grep -q delete first
  gateway_down
  wait "$WATCHER" || truncated=$?
  assert_equal "$truncated" 18
  assert_equal "$(changes first)" 'put:a1 delete:a1'
  assert_equal "$(tail -n 1 first | jq -r .code)" UNAVAILABLE

  request 200 PUT "$T/records/a2" -d v
  jq -r '.cursor // empty' first | tail -n 1 >cursor
  watch_into second "$T/watch?from=$(<cursor)"
  kill "$WATCHER"
  watch_into third "$T/watch" --data-binary @cursor
  assert_equal "$(changes second) $(changes third)" 'put:a2 put:a2'
  kill "$WATCHER"
  wait_for 30 health_is "$CANTLE_HTTP" watches 0
  request 400 GET "$T/watch?from=nonsense"
}

# bats test_tags=full
@test "a table that is dropped and created again works without a restart" {
  table
  splitter split "$NAME" 1 --at m
  request 200 PUT "$T/records/k" -d old
  zkctl table drop "$NAME" --accept-loss
  wait_for 30 request 404 GET "$T/records/k"
  wait_for 30 zkctl table create "$NAME" --replication push --keyspace space:1
  wait_for 30 request 200 PUT "$T/records/k?point=1" -d new
  request 200 GET "$T/scan"
  assert_json '.key, .value' 'k new'
}

# bats test_tags=full
@test "invalid requests get an error and write nothing" {
  table
  request 404 GET "$CANTLE_HTTP/v1/tables/missing/records/k"
  assert_json .code NO_SUCH_TABLE
  request 404 GET "$CANTLE_HTTP/"
  request 405 POST "$T/records/k"
  assert_equal "$(header Allow)" 'GET, HEAD, PUT, DELETE'
  for path in '' 'k%' 'k?tll=1s' 'k?ttl=soon' 'k?ttl=1s&ttl=2s' 'k?level=any' 'k?timeout=0' 'k?point=1'; do
    request 400 PUT "$T/records/$path" -d v
  done
  for line in 'Cantle-Series: 1' 'Cantle-Sequence: 1' 'Content-Encoding: gzip' 'If-Match: *, *'; do
    request 400 PUT "$T/records/k" -d v -H "$line"
  done
  for batch in '' '[]' '{"key":"k","value":null}' '{"key":"k","value":"","ttl":1}' '{"key":"k","key":"l","value":""}'; do
    request 400 POST "$T/batch" -d "$batch"
  done
  request 413 PUT "$T/records/$(printf '%0481d' 0)" -d v
  request 413 PUT "$T/records/k" --data-binary @<(head -c 1048577 /dev/zero)
  request 431 PUT "$T/records/k" -H "Padding: $(printf '%033000d' 0)"
  run raw "$CANTLE_HTTP" < <(printf 'PUT /v1/tables/%s/records/k HTTP/1.0\r\nContent-Length: 9\r\n\r\nhalf' "$NAME")
  request 200 GET "$T/scan"
  assert_output ''
}

# bats test_tags=full
@test "values are never served as HTML, and web pages are refused" {
  table
  request 200 PUT "$T/records/page.html" -H 'Content-Type: text/html' -d '<script>alert(1)</script>'
  request 200 GET "$T/records/page.html" -H 'Accept: text/html' -H 'Sec-Fetch-Site: none' -H 'Host: localhost:1'
  assert_equal "$(header Content-Type) $(header X-Content-Type-Options)" 'application/octet-stream nosniff'
  for line in 'Origin: http://localhost:3000' 'Origin: null' 'Sec-Fetch-Site: same-site' 'Host: 127.0.0.1.example'; do
    request 403 POST "$T/incr/n" -H "$line" -H 'Authorization: Bearer anything'
    request 403 GET "$T/records/page.html" -H "$line"
  done
  gateway_up --allow-host db.example
  request 404 GET "$GATEWAY_URL/v1/tables/$NAME/records/n" -H 'Host: DB.example:80'
}

# bats test_tags=full
@test "pipelined requests take effect and are answered in order" {
  table
  for n in $(seq 100); do
    printf 'POST /v1/tables/%s/incr/n HTTP/1.1\r\nHost: localhost\r\nPadding: %01000d\r\n\r\n' "$NAME" "$n"
  done | raw "$CANTLE_HTTP" >responses
  assert_equal "$(grep '^{' responses | jq .value)" "$(seq 100)"
}

# bats test_tags=full
@test "connections, tokens and body sizes are limited" {
  table
  gateway_up --max-connections 3 --max-tokens 1 --max-body-kib 1
  T=$GATEWAY_URL/v1/tables/$NAME
  request 413 PUT "$T/records/k" -d "$(printf '%01025d' 0)"
  for token in a b; do wait_for 30 request 200 GET "$T/scan" -H "Authorization: Bearer $token"; done
  wait_for 30 health_is "$GATEWAY_URL" connections 1
  watch_into events "$T/watch" -H 'Authorization: Bearer b'
  request 503 GET "$T/scan" -H 'Authorization: Bearer c'
  assert_output --partial max-tokens
  exec {one}<>"/dev/tcp/127.0.0.1/$GATEWAY_PORT" {two}<>"/dev/tcp/127.0.0.1/$GATEWAY_PORT"
  request 503 GET "$GATEWAY_URL/v1/health"
  assert_equal "$(header Retry-After)" 1
  exec {one}>&- {two}>&-
  wait_for 30 health_is "$GATEWAY_URL" tokens 1
}

# bats test_tags=full
@test "slow and idle clients are disconnected" {
  gateway_up --read-timeout 200ms
  exec {slow}<>"/dev/tcp/127.0.0.1/$GATEWAY_PORT"
  printf 'GET /v1/health HTTP/1.1\r\n' >&"$slow"
  run -0 timeout 30 cat <&"$slow"
  assert_output --partial 'HTTP/1.1 408'
  exec {slow}>&-
  gateway_down
  gateway_up --idle-timeout 200ms
  timeout 30 cat <"/dev/tcp/127.0.0.1/$GATEWAY_PORT"
}

@test "the examples in the manual run" {
  run_example httpgate.8 DESCRIPTION 'cantle-local up' '# cantle-local up' # uses this file's cluster
  assert_output --regexp '"value":1,.*"pears".*"plums"'
}

@test "--ignore-accept returns JSON lines to a client that asks for one object" {
  local accept='Accept: application/json'
  table
  partc put "$NAME" k v
  request 200 GET "$CANTLE_HTTP/v1/tables/$NAME/records" -H "$accept"
  assert_json '.records[].key' k
  gateway_up --ignore-accept
  request 200 GET "$GATEWAY_URL/v1/tables/$NAME/records" -H "$accept"
  assert_json '.key // empty' k
  request 200 POST "$GATEWAY_URL/v1/tables/$NAME/get" -d '["k"]' -H "$accept"
  assert_json .key k
}
