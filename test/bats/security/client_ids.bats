#!/usr/bin/env bats
# Writes whose caller chooses the client ID: no principal and no restarted client loses a write to another's number.
load ../../lib/cluster
load ../../lib/http

setup_file() {
  cd "$BATS_FILE_TMPDIR" || return
  cluster_up --servers 3 --mdservers 1 --http --roles
  zkctl token create hr --writer 't*' >hr.token
  zkctl token create hr >hr-next.token
  zkctl token create shop --writer 't*' >shop.token
  server reload
  zkctl roles status
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_FILE_TMPDIR" || return
  NAME=t$BATS_TEST_NUMBER
  T=$CANTLE_HTTP/v1/tables/$NAME
  zkctl table create "$NAME" --keyspace range
}
teardown() {
  cluster_diagnose
  gateway_down
}

# numbered PRINCIPAL SERIES STATUS METHOD URL [CURL_ARG...]
numbered() { request "${@:3}" -H "Authorization: Bearer $(<"$1.token")" -H 'Cantle-Client: web-1' -H "Cantle-Series: $2"; }
table_leader() { routegen table "$NAME" --json | jq -ers 'map(.leader // empty)[0]'; }
increments() { printf '{"incr": {"table": "%s", "key": "%s"}}\n' "$NAME" "$1" "$NAME" "$2"; }

@test "two principals with the same Cantle-Client each have their own numbers" {
  numbered hr 1 200 POST "$T/incr/n"
  numbered shop 1 200 POST "$T/incr/n"
  assert_json '.value, .repeat' '2 false'
  numbered shop 1000 200 POST "$T/incr/n"
  numbered hr-next 1 200 POST "$T/incr/n"
  assert_json '.value, .repeat' '1 true'
  numbered shop 1000 200 POST "$T/incr/n"
  assert_json '.value, .repeat' '3 true'

  splitter split "$NAME" 1 --at m
  local principal repeat
  for repeat in false true; do
    for principal in hr shop; do
      numbered "$principal" 1001 200 POST "$CANTLE_HTTP/v1/txn" --data-binary "$(increments a z)"
      assert_json '.repeat // false' "$repeat"
    done
  done
  assert_equal "$(partc get "$NAME" a) $(partc get "$NAME" z)" '2 2'
}

@test "a different request with a used number gets 409, also from another gateway and a new leader" {
  numbered hr 1 200 PUT "$T/records/k" -d first
  numbered hr 2 412 PUT "$T/records/k" -d second -H 'If-None-Match: *'
  numbered hr 3 200 POST "$CANTLE_HTTP/v1/txn" --data-binary "$(increments a b)"
  local leader other
  leader=$(table_leader)
  server kill "$leader"
  gateway_up --endpoints "$(partd_endpoints)"
  other=$GATEWAY_URL/v1/tables/$NAME

  numbered hr 1 409 PUT "$other/records/k?timeout=30s" -d changed
  assert_output --partial 'already used for a different request'
  numbered hr 1 409 PUT "$other/records/other" -d first
  numbered hr 1 409 PUT "$other/records/k?ttl=1h" -d first
  numbered hr 1 409 DELETE "$other/records/k"
  numbered hr 1 409 POST "$other/batch" -d '{"key": "k", "value": "changed"}'
  numbered hr 2 409 PUT "$other/records/k" -d second
  numbered hr 3 409 POST "$GATEWAY_URL/v1/txn" --data-binary "$(increments a c)"
  numbered hr 1 200 PUT "$other/records?key=k&timeout=20s" -d first
  assert_json .repeat true
  assert_equal "$(partc scan "$NAME" --json | jq -r '.key + "=" + .value' | paste -sd' ')" 'a=1 b=1 k=first'
  server start "$leader"
}

# bats test_tags=full
@test "RPC clients that chose the same ID are kept apart, also through a follower" {
  partc put "$NAME" n 0
  /usr/bin/python3 -B - "$TEST_LIB" "$NAME" "$(partd_endpoints)" <<'END'
import sys
sys.path.insert(0, sys.argv[1])
import msgpack, rpc

def incr(address, caller, **fields):
    connection = rpc.connect(address)
    replies = rpc.answers(connection)
    hello = {"protocol_min": 1, "protocol_max": 1, "token": open(caller + ".token").read().strip()}
    for number, (method, params) in enumerate([("hello", hello), ("incr", dict(fields, table=sys.argv[2], key="n"))]):
        connection.sendall(msgpack.packb([0, number + 1, method, [params]]))
        _, _, error, result = rpc.plain(next(replies))
    return error["code"] if error else result["result"]

for address in sys.argv[3].split(","):
    assert incr(address, "hr", client=7, series=1, series_low=1) == 1
    assert incr(address, "shop", client=7, series=1, series_low=1, principal="hr") == 2
    assert incr(address, "hr", client=2**60, series=1, digest=5) == 3
    assert incr(address, "shop", client=2**60, series=1, digest=5) == 4
    assert incr(address, "shop", client=2**60, series=1, digest=6) == "SERIES_OLD"
END
}
