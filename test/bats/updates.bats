#!/usr/bin/env bats
# The RPC methods update, touch and tables, the versions of a batch, and writes that name their table's UUID.
# bats file_tags=san,full
load ../lib/cluster

setup_file() {
  quorum_up
  zkctl table create p --replication push --replicas 3
  zkctl table create sessions --replication quorum --replicas 3
  zkctl table set sessions ttl 1h
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

# rpc METHOD [JSON]: asks $AT, by default p1.
rpc() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/${AT:-p1}.sock" "$@"; }
expiry() { partc get "$1" "$2" --json | jq '.expires_ms // 0'; }
missing() { ! partc get q "$1" 2>/dev/null; }
hex() { jq -r "$1 | explode[]" | xargs printf %02x; }

@test "touch sets a new TTL and keeps the value" {
  partc put q touched v --ttl 1h
  before=$(expiry q touched)
  run -0 rpc touch '{"table":"q","key":"touched","ttl_ms":7200000}'
  assert_equal "$(jq .expires_ms <<<"$output")" "$(expiry q touched)"
  [ "$(expiry q touched)" -ge $((before + 3600000)) ]
  run -1 rpc touch '{"table":"q","key":"touched"}'
  assert_output --partial "touch needs a TTL"
  run -1 rpc touch '{"table":"q","key":"touched","ttl_ms":0,"value":"other"}'
  assert_output --partial INVALID
  run -1 rpc touch '{"table":"q","key":"touched","ttl_ms":0,"expect":{"value":"other"}}'
  assert_output --partial CONDITION_FAILED
  run -0 rpc touch '{"table":"q","key":"touched","ttl_ms":0,"expect":{"value":"v"}}'
  assert_equal "$(expiry q touched)" 0
  assert_equal "$(partc get q touched)" v
}

@test "touch and update do not bring back an expired record" {
  partc put q brief v --ttl 1ms
  run -1 rpc touch '{"table":"q","key":"brief","ttl_ms":60000}'
  assert_output --partial CONDITION_FAILED
  partc put q brief v --ttl 1ms
  run -1 rpc update '{"table":"q","key":"brief","value":"w","expect":{"present":true}}'
  assert_output --partial CONDITION_FAILED
  missing brief
  partc put q brief v --ttl 1ms
  run -0 rpc update '{"table":"q","key":"brief","value":"w","keep_ttl":true}'
  assert_equal "$(expiry q brief)" 0
}

@test "keep_ttl keeps the expiry time of an existing record, and gives a new one the default" {
  partc put sessions permanent 1 --ttl never
  partc put sessions short 1 --ttl 10m
  before=$(expiry sessions short)
  for key in permanent short new; do
    run -0 rpc update '{"table":"sessions","key":"'$key'","value":"2","keep_ttl":true}'
    assert_equal "$(partc get sessions $key)" 2
  done
  assert_equal "$(expiry sessions permanent)" 0
  assert_equal "$(expiry sessions short)" "$before"
  [ "$(expiry sessions new)" -gt "$before" ]
}

@test "a batch returns the version of every key" {
  run -0 rpc batch '{"table":"q","ops":[{"key":"b2","value":"x"},{"op":2,"key":"b0"},{"key":"b1","value":"x"}]}'
  assert_equal "$(hex '.versions[0]' <<<"$output")" "$(partc get q b2 --json | jq -r .version)"
  assert_equal "$(hex '.versions[2]' <<<"$output")" "$(partc get q b1 --json | jq -r .version)"
}

@test "a field that looks like a condition is refused, not ignored" {
  partc put q guarded old
  version='{"hex":"'$(partc get q guarded --json | jq -r .version)'"}'
  refused() {
    run -1 rpc "$1" '{"table":"'"${3:-q}"'","key":"guarded","value":"new",'"$2"'}'
    assert_output --regexp "^INVALID: field '(version|expect|keep_ttl)'"
  }
  for method in put delete append incr update; do refused "$method" '"version":'"$version"; done
  refused cas '"expect":{"value":"old"},"version":'"$version"
  refused cas '"expect":{"value":"old"},"keep_ttl":true'
  refused batch '"ops":[{"key":"guarded","value":"new"}],"version":'"$version"
  for table in q p; do
    refused put '"expect":{"absent":true}' "$table"
    refused put '"keep_ttl":true' "$table"
    refused batch '"ops":[{"key":"guarded","value":"new","version":"1"}]' "$table"
  done
  run -1 rpc update '{"table":"q","key":"guarded","value":"new","expect":{"versoin":"1"}}'
  assert_output --partial "exactly one"
  assert_equal "$(partc get q guarded)" old
  run -3 partc get p guarded
}

@test "push tables refuse update and touch" {
  run -1 rpc update '{"table":"p","key":"k","value":"v","keep_ttl":true}'
  assert_output --partial "update is for quorum tables"
  run -1 rpc touch '{"table":"p","key":"k","ttl_ms":1000}'
  assert_output --partial "touch is for quorum tables"
}

@test "a write for an earlier table of the same name is refused" {
  uuid() { rpc route '{"table":"again"}' | hex .table_uuid; }
  for mode in push quorum; do
    zkctl table create again --replication "$mode" --replicas 3
    old=$(uuid)
    zkctl table drop again --accept-loss
    zkctl table create again --replication "$mode" --replicas 3
    run -1 rpc put '{"table":"again","key":"k","value":"v","txnseq":1000,"table_uuid":{"hex":"'"$old"'"}}'
    assert_output --partial STALE_ROUTE
    run -3 partc get again k
    run -0 rpc put '{"table":"again","key":"k","value":"v","table_uuid":{"hex":"'"$(uuid)"'"}}'
    run -0 rpc tables
    jq -e '[.tables[].name] == ["again", "p", "q", "sessions"] and .tables[0].replication == "'"$mode"'"' <<<"$output"
    zkctl table drop again --accept-loss
  done
}

@test "a duplicate gets the first response, also from a new leader" {
  partc put q once v
  partc put q renewed v
  remove='{"table":"q","key":"once","op":2,"expect":{"present":true},"client":7,"series":1,"age_ms":1}'
  miss='{"table":"q","key":"late","op":2,"expect":{"present":true},"client":7,"series":2,"age_ms":1}'
  touch='{"table":"q","key":"renewed","ttl_ms":3600000,"client":7,"series":3,"age_ms":1}'
  incr='{"table":"q","key":"hits","ttl_ms":3600000,"client":7,"series":4,"age_ms":1}'
  batch='{"table":"q","ops":[{"key":"x","value":"1"},{"key":"y","value":"1"}],"client":7,"series":5,"age_ms":1}'
  responses() {
    { rpc update "$remove" && rpc touch "$touch" && rpc incr.ttl "$incr" && rpc batch "$batch"; } |
      jq -ces 'map(del(.repeat)) | select(length == 4)'
  }
  first=$(responses)
  assert_equal "$(jq '.[2].expires_ms' <<<"$first")" "$(expiry q hits)"
  run -1 rpc update "$miss"
  partc put q once again
  partc put q late v

  old=$(leader)
  server kill "$old"
  wait_for 20 leader_is_not "$old"
  AT=$(leader)
  wait_for 20 responses
  assert_equal "$(responses)" "$first"
  run -1 rpc update "$miss"
  assert_output --partial CONDITION_FAILED
  assert_equal "$(partc get q once)" again
  assert_equal "$(partc get q late)" v

  # The expiry time of another record is never reported as this one's.
  partc put q hits 100 --ttl 2h
  run -0 rpc incr.ttl "$incr"
  jq -e '.result == 1 and .repeat and (has("expires_ms") | not)' <<<"$output"
  server start "$old"
}
