#!/usr/bin/env bats
# Pages, cursors and the snapshots of streams, over HTTP. Each table has the keys 10 to 21 of three tenants.
load ../../lib/cluster
load ../../lib/http

setup_file() {
  cluster_up --servers 1 --mdservers 1 --http
  zkctl table create ordered --replicas 1
  zkctl table create hashed --replicas 1 --keyspace hash --buckets 4
  zkctl table create pushed --replicas 1 --replication push
  for table in ordered hashed pushed; do
    printf '%s\tv\n' {acme,bolt,cove}/{10..21} | partc load "$table" - --format tsv
  done
  splitter split ordered 1 --at bolt/15
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  TABLES=$CANTLE_HTTP/v1/tables
  JSON=(-H 'Accept: application/json')
}
teardown() { cluster_diagnose; }

rpc() { "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/p1.sock" "$@"; }

# read_pages TABLE QUERY: follows the tokens. Sets KEYS, and SIZES to the number of records in each page.
read_pages() {
  local token='' keys=() sizes=()
  while :; do
    request 200 GET "$TABLES/$1/page?$2&token=$token"
    mapfile -t -O "${#keys[@]}" keys < <(jq -r '.records[].key' body)
    sizes+=("$(jq '.records | length' body)")
    token=$(jq -er .next body) || break
    [[ $token =~ ^[A-Za-z0-9_-]+$ ]] || fail "not URL-safe: $token"
  done
  KEYS=${keys[*]} SIZES=${sizes[*]}
}

@test "every page is full except the last, which has no token" {
  for table in ordered hashed pushed; do
    read_pages "$table" 'prefix=bolt/&size=4'
    assert_equal "$SIZES" '4 4 4'
    assert_equal "$KEYS" "$(partc scan "$table" --prefix bolt/ -o name | xargs)"
  done
  read_pages ordered 'prefix=bolt/&begin=bolt/13&size=4&reverse'
  assert_equal "$SIZES" '4 4 1'
  assert_equal "$KEYS" "$(echo bolt/{21..13})"
  read_pages ordered 'prefix=bolt/&begin=cove/'
  assert_equal "$SIZES" 0
  read_pages hashed keys_only
  assert_equal "$SIZES" 36
  request 400 GET "$TABLES/ordered/page?size=10001"
  assert_output --partial 'limit of 10000'
  request 400 GET "$TABLES/hashed/page?reverse"
  assert_output --partial 'a hash table has no key order'
}

@test "a cursor or token of another scan is refused, and a forged one stays inside the range" {
  for kind in 'page?size=1&token' 'scan?limit=1&cursor'; do
    request 200 GET "$TABLES/ordered/$kind=&prefix=acme/" "${JSON[@]}"
    next=$(jq -er .next body)
    request 200 GET "$TABLES/ordered/$kind=$next&prefix=acme/" "${JSON[@]}"
    assert_json '.records[].key' acme/11
    for other in "ordered/$kind=$next&prefix=cove/" "ordered/$kind=$next&prefix=acme/&reverse" \
      "pushed/$kind=$next&prefix=acme/"; do
      request 400 GET "$TABLES/$other" "${JSON[@]}"
      assert_output --partial 'another table, range, box or direction'
    done
    request 400 GET "$TABLES/ordered/$kind=${next:4}&prefix=acme/" "${JSON[@]}"
    assert_output --partial 'exactly as it was returned'
  done
  # The cursor of one instant lists its snapshots, and this partition begins at another tenant's key.
  request 200 GET "$TABLES/ordered/scan?consistent&limit=1&prefix=cove/" "${JSON[@]}"
  jq -er '.next | . + (["", "", "==", "="] as $pad | $pad[length % 4])' body | basenc -d --base64url >decoded
  grep -aq cove/1 decoded
  run -1 grep -aq bolt/ decoded
  # A server's cursor is its format and direction, an LSN and a key.
  keys() { rpc scan '{"table": "pushed", "begin": "bolt/", "end": "bolt0", "limit": 1, '"$1}" | jq -r '.records[].key'; }
  assert_equal "$(keys '"cursor": {"hex": "02000000000000000061"}')" bolt/10
  assert_equal "$(keys '"cursor": {"hex": "0300000000000000007a"}, "reverse": true')" bolt/21
}

# bats test_tags=full
@test "pages of a spatial table stay in their box" {
  zkctl table create places --replicas 1 --keyspace space:2
  for x in {1..9}; do request 200 PUT "$TABLES/places/records/p$x?point=$x,1" -d v; done
  read_pages places 'box=3:7,0:2&size=2'
  assert_equal "$SIZES: $KEYS" '2 2 1: p3 p4 p5 p6 p7'
  read_pages places 'box=3:7,0:2&size=2&reverse'
  assert_equal "$KEYS" 'p7 p6 p5 p4 p3'
}

# bats test_tags=full
@test "a stream shows one instant, and releases its snapshots when it ends or its client leaves" {
  local address=${CANTLE_HTTP#http://} value
  zkctl table create big --replicas 1
  value=old$(head -c 100000 /dev/zero | tr '\0' x)
  for n in {100..399}; do printf 'k%d\t%s\n' "$n" "$value"; done | partc load big - --format tsv --timeout 60s
  readers() { [ "$(rpc status '{}' | jq '.counts[] | select(.name == "scans_kept") | .value > 0')" = "$1" ]; }
  stall_stream() {
    exec 7<>"/dev/tcp/${address%:*}/${address##*:}"
    printf 'GET /v1/tables/big/scan HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n' >&7
    read -r -u 7 _
    wait_for 30 readers true
  }
  stall_stream
  partc put big k399 new
  assert_equal "$(grep -c '^{"key":"k...","value":"old' <&7)" 300
  exec 7<&-
  wait_for 30 readers false

  stall_stream
  exec 7<&-
  wait_for 30 readers false

  request 413 GET "$TABLES/big/page?size=300"
  assert_output --partial 'use a smaller size'
  wait_for 30 readers false
}
