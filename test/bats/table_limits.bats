#!/usr/bin/env bats
# The table options max_bytes and max_rate.
load ../lib/cluster

setup_file() { cluster_up --servers 3 --mdservers 1 --http --resp; }
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { cluster_diagnose; }

RPC=$BATS_TEST_DIRNAME/../lib/rpc.py
# 100 records of about 1,000 bytes.
fill() { seq -f "k%03.0f"$'\t'"$(printf %01000d 0)" 100 | partc load "$1" - --format tsv; }
await_full() {
  for name in p1 p2 p3; do
    wait_for 30 fails_with "table $1 is full" "$RPC" "$CLUSTER_DIR/run/$name.sock" put \
      '{"table": "'"$1"'", "key": "probe", "value": ""}'
  done
}
http_put() { curl -si --noproxy '*' -X PUT -d v "$CANTLE_HTTP/v1/tables/$1/records/k"; }

@test "a full table refuses writes until records are deleted" {
  # No single server holds as much as the limit.
  zkctl table create spread --replication quorum --keyspace hash --buckets 8 --replicas 1
  fill spread
  zkctl table set spread max_bytes 80K
  await_full spread
  run -75 partc put spread k v --timeout 1h
  assert_output --partial 'max_bytes is 81920; delete records, or raise the limit'
  run -75 partc incr spread n
  run -2 zkctl status -x
  assert_equal "$(grep -c 'table spread: table-full' <<<"$output")" 1
  run -0 http_put spread
  assert_line --index 0 --partial 507
  partc get spread k001
  partc delete spread --prefix k0
  wait_for 30 partc put spread k v
}

@test "max_rate refuses a burst, and clients wait for their turn" {
  zkctl table create paced --replication quorum --option max_rate=5
  partc put paced k v
  run -0 "$BATS_TEST_DIRNAME/../lib/flood.py" "$CLUSTER_DIR/run/p1.sock" paced 500 10
  assert_output --regexp 'OVERLOADED.*limited to 5 requests per second'
  partc bench put paced --count 8 --json | jq -e '.acknowledged == 8'
}

# bats test_tags=full
@test "max_rate applies to the pages of a consistent scan, but not to a backup" {
  over_rate() { "$RPC" "$CLUSTER_DIR/run/p1.sock" status | jq '.counts[] | select(.name == "requests_over_rate").value'; }
  zkctl table create pages --replication quorum --keyspace hash --buckets 32 --replicas 1 --servers p1 --option max_rate=10
  fill pages
  before=$(over_rate)
  partc backup pages backup
  assert_equal "$(over_rate)" "$before"
  assert_equal "$(partc scan pages --consistent -o name | wc -l)" 100
  (($(over_rate) > before))
}

# bats test_tags=full
@test "a transaction can read and delete in a full table, but not add to it" {
  zkctl table create open --replication quorum --replicas 1 --servers p1
  zkctl table create full --replication quorum --replicas 1 --servers p2
  fill full
  zkctl table set full max_bytes 10K
  await_full full
  first='{"put": {"table": "open", "key": "k", "value": "v"}}'
  run -75 partc txn <<<"$first"$'\n''{"put": {"table": "full", "key": "k", "value": "v"}}'
  assert_output --partial 'table full is full'
  run -3 partc get open k
  partc txn <<<"$first"$'\n''{"delete": {"table": "full", "key": "k001"}}'
  # A value counts as freed only if it is checked, and only once.
  check=$(jq -cn --arg value "$(partc get full k003)" '{check: {table: "full", key: "k003", value: $value}}')
  shorten='{"put": {"table": "full", "key": "k003", "value": ""}}'
  copy=$(jq -c '{put: (.check | .key = "copy")}' <<<"$check")
  run -75 partc txn <<<"$shorten"
  run -75 partc txn < <(printf '%s\n' "$check" "$check" "$shorten" "$shorten" "$copy")
  printf '%s\n' "$check" "$shorten" | partc txn
  partc touch full k002 --ttl 1h
  zkctl table set full max_bytes --default
  wait_for 30 partc put full k v
}

# bats test_tags=full
@test "a table over its limits is restored completely, and keeps them" {
  for mode in push quorum; do
    zkctl table create "$mode" --replication "$mode" --keyspace hash --buckets 8
    fill "$mode"
    zkctl table set "$mode" max_bytes 1
    partc backup "$mode" "$mode"
    partc restore "$mode" --as "$mode-copy"
    assert_equal "$(partc count "$mode-copy")" 100
    await_full "$mode-copy"
    # A restore's batch passes the limit, and only the fence stops it.
    run -1 "$RPC" "$CLUSTER_DIR/run/p1.sock" batch.fenced \
      '{"table": "'"$mode-copy"'", "writer": 3, "ops": [{"op": 1, "key": "k", "value": "v"}]}'
    assert_output --partial CONFLICT
  done
}

# bats test_tags=full
@test "the gateways report the limits in their own terms" {
  redis-cli -u "$CANTLE_RESP" mset a 1 b 2
  zkctl table set resp max_bytes 1
  await_full resp
  run redis-cli -u "$CANTLE_RESP" set c 3
  assert_output --partial 'OOM table resp is full'
  assert_equal "$(redis-cli -u "$CANTLE_RESP" del a b)" 2

  zkctl table create web --replication quorum --option max_rate=1
  run -0 curl -si --noproxy '*' --parallel --parallel-immediate "$CANTLE_HTTP/v1/tables/web/records/k[1-40]"
  assert_output --partial 'HTTP/1.1 429 Too Many Requests'
  assert_output --partial 'Retry-After'
}

# bats test_tags=full
@test "invalid limits and rack lists are refused" {
  zkctl table create options --replication quorum --option leader_racks=a,b
  for value in a,,b a,a 'a b'; do run -1 zkctl table set options leader_racks "$value"; done
  run -1 zkctl table set options max_rate 2G
  run -1 zkctl table set options max_bytes much
  run -1 zkctl table create leaderless --replication push --option leader_racks=a
  partc backup options backup
  partc restore backup --as leaderless --replication push
  zkctl table set options leader_racks --default
}

# bats test_tags=full
@test "a draining transaction may exceed max_bytes, but only by a margin" {
  drain() {
    "$RPC" "$CLUSTER_DIR/run/p1.sock" txn \
      '{"drain": '"$1"', "ops": [{"op": 2, "table": "queue", "key": "taken", "value": "v"}]}'
  }
  zkctl table create queue --replication quorum --replicas 1 --servers p1
  fill queue
  zkctl table set queue max_bytes 10K
  await_full queue
  fails_with 'table queue is full' drain false
  drain true | jq -e .committed
  zkctl table set queue max_bytes 1G
  wait_for 30 drain false
  head -c 15000000 /dev/urandom | base64 -w 500000 | nl -w1 | partc load queue - --format tsv
  zkctl table set queue max_bytes 10K
  wait_for 30 fails_with 'table queue is full' drain true
}
