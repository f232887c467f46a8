#!/usr/bin/env bats
# Damaged and divergent replicas, and their procedures in cantle-operations(7).
# bats file_tags=san

load ../../lib/cluster

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

# up [FLAGS]: the push table t and the quorum table q, with three records each.
up() {
  cluster_up --servers 3 --mdservers 1 "$@"
  zkctl table create q --keyspace range --replication quorum >/dev/null
  zkctl table create t --keyspace range --replication push >/dev/null
  local table
  for table in q t; do
    printf 'a\tfirst\naccount\tbalance=1000\nz\tlast\n' | partc load "$table" - --format tsv --no-header >/dev/null
    verified "$table" >/dev/null
  done
}
# Only the requests of the test find damage.
up_without_scrubber() {
  up --partd-arg --scrub-rate-kib=0
  push_logs_delivered
}

# corrupt SERVER [OLD NEW]: overwrites bytes in its index. '1' and '9' differ in one bit.
corrupt() { corrupt_index "$1" "${2:-balance=1}" "${3:-balance=9}"; }
rpc() { "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
metric() { rpc "$1" status | jq --arg name "$2" '.counts[] | select(.name == $name) | .value'; }
reaches() { [ "$(metric "$1" "$2")" -ge "$3" ]; }
problems() { rpc "$1" status | jq -r '.problems[] | "\(.kind): \(.fix)"'; }
stored() { partc get "$2" "${3:-account}" --direct "$CLUSTER_DIR/$1" --index-only; }

# Gives p1 a record of t in a snapshot chunk, so that it is in no log and on no other replica.
diverge() {
  "$BATS_TEST_DIRNAME/../../lib/snapshot_chunk.py" "$CLUSTER_DIR/run/p1.sock" t lonely
}

@test "a bit that flipped in a stopped server's index is not served or copied" {
  up
  server stop p1
  corrupt p1
  server start p1
  run -0 wait_for 20 rpc p1 get '{"table": "q", "key": "account", "level": 6, "hop": false}'
  partc append q account ,x
  run -0 partc repair t
  verified q
  for name in p1 p2 p3; do
    assert_equal "$(stored "$name" q)" balance=1000,x
    assert_equal "$(stored "$name" t)" balance=1000
  done
  reaches p1 damage_repaired 2
  grep -q damage-found "$CLUSTER_DIR/run/p1.log"
}

# bats test_tags=full
@test "every kind of request succeeds at the first attempt on a damaged leader or push replica" {
  up_without_scrubber
  local name method params repairs
  name=$(leader)
  # A get fills the record cache and a repair clears it, so two gets of one record need a repair between them.
  while read -r method params; do
    repairs=$(metric "$name" damage_repaired)
    corrupt "$name"
    run -0 rpc "$name" "$method" "{$params}"
    assert_output --partial balance=1000
    wait_for 20 reaches "$name" damage_repaired $((repairs + 1))
  done <<'END'
scan "table": "q"
scan "table": "q", "limit": 2, "reverse": true
scan "table": "t", "level": 1
scan "table": "t", "level": 3
get "table": "t", "key": "account", "level": 3
scan "table": "q", "consistent": true
get "table": "t", "key": "account", "level": 1
get "table": "q", "key": "account"
END
  corrupt "$name" last lust
  rpc "$name" append '{"table": "q", "key": "z", "value": "!"}'
  run -0 partc get q z
  assert_output 'last!'
}

put_expiring() {
  local table
  for table in q t; do
    partc put "$table" lease holder=1 --ttl 1h
    verified "$table" >/dev/null
    partc dump "$table" >"$BATS_TEST_TMPDIR/$table.jsonl"
    grep -q expires_ms "$BATS_TEST_TMPDIR/$table.jsonl"
  done
}
has_same_records() { partc dump "$2" --direct "$CLUSTER_DIR/$1" --index-only | diff "$BATS_TEST_TMPDIR/$2.jsonl" -; }

# bats test_tags=full
@test "a repaired record keeps its expiry time" {
  up_without_scrubber
  put_expiring
  corrupt p1 holder=1 holder=9
  for table in q t; do
    partc repair "$table"
    wait_for 20 has_same_records p1 "$table"
    verified "$table" --deep
  done
  wait_for 20 reaches p1 damage_repaired 2
}

# bats test_tags=full
@test "a replica that is rebuilt from a snapshot keeps the expiry times" {
  up_without_scrubber
  put_expiring
  splitter split q 1 --at b # the logs of the children lack the records
  verified q
  server stop r2 p2
  rm "$CLUSTER_DIR/p2/generation"
  server start p2 r2
  wait_for 20 grep -q stale-directory "$CLUSTER_DIR/run/p2.log"
  wait_for 60 grep -q ' snapshot .*for=p2' "$CLUSTER_DIR"/run/p[13].log
  for table in q t; do
    wait_for 60 verified "$table"
    wait_for 20 has_same_records p2 "$table"
  done
}

# bats test_tags=full
@test "the initial contents of a watch include a record that is damaged on the leader" {
  up_without_scrubber
  corrupt "$(leader)"
  run -0 partc watch q --initial --until-synced
  assert_output --partial balance=1000
}

# bats test_tags=full
@test "a damaged key neither hides its record nor adds one" {
  up_without_scrubber
  local name table
  name=$(leader)
  corrupt "$name" account accoent
  for table in q t; do
    run -0 rpc "$name" get "{\"table\": \"$table\", \"key\": \"account\"}"
    assert_output --partial balance=1000
    run -0 rpc "$name" scan "{\"table\": \"$table\"}"
    assert_equal "$(jq -c '[.records[].key]' <<<"$output")" '["a","account","z"]'
  done
}

# bats test_tags=full
@test "a damaged push replica does not count toward a majority, and is repaired when its peer returns" {
  up_without_scrubber
  server stop p3
  corrupt p1
  run -0 rpc p1 get '{"table": "t", "key": "account", "level": 1}'
  assert_output --partial balance=1000
  run -1 rpc p1 get '{"table": "t", "key": "account", "level": 2}'
  assert_output --regexp '^UNAVAILABLE: checksum mismatch.*p3'
  run -0 problems p1
  assert_line 'damaged: partc repair t'
  server start p3
  wait_for 20 reaches p1 damage_repaired 1
  verified t --deep
}

# bats test_tags=full
@test "with no good copy, reads fail until the operator accepts the loss" {
  up_without_scrubber
  local name table
  for name in p1 p2 p3; do corrupt "$name"; done
  for table in q t; do
    run ! partc get "$table" account
    assert_output --partial "no replica has an intact copy; run 'partc repair $table --accept-loss'"
    run -0 partc get "$table" z
    run -2 partc verify "$table" --deep
    run -2 partc repair "$table"
    run ! zkctl status
    assert_output --partial "partc repair $table --accept-loss"
    run -0 partc repair "$table" --accept-loss
    assert_output --partial 'discarded the damaged records in key range [account, account%00)'
    run -0 partc count "$table"
    assert_output 2
    partc put "$table" account balance=1000
    verified "$table"
    verified "$table" --deep
  done
  wait_for 20 zkctl status
}

# bats test_tags=full
@test "verify --deep finds a record that is in no log, and repair copies it" {
  up_without_scrubber
  diverge
  run -2 partc verify t --deep
  assert_output --partial 'on p2: key lonely is missing or out of date'
  run -0 problems p2
  assert_output 'diverged: partc repair t'
  partc repair t --json | jq -e '.repaired == 2 and .bytes_sent > 0 and .verdict == "same"'
  run -0 problems p2
  assert_output ''
  verified t
  server stop p3
  run -75 partc repair t --timeout 200ms
}

# bats test_tags=full
@test "with default settings the scrubber repairs damage and divergence unasked" {
  up
  diverge
  corrupt p2
  server stop p2 # a pass follows every start
  server start p2
  wait_for 60 reaches p2 scrub_passes 1
  assert_equal "$(stored p2 q)" balance=1000
  assert_equal "$(stored p2 t)" balance=1000
  stored p2 t lonely
}

# bats test_tags=full
@test "the scrubber resumes after a restart" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --scrub-interval-seconds=1
  zkctl table create t --replication push --keyspace range --replicas 1 >/dev/null
  records "$BATS_TEST_TMPDIR/in" 1500 92 # 100 bytes each; 512 to a page
  partc load t "$BATS_TEST_TMPDIR/in" --format tsv >/dev/null
  server stop p1
  rm -f "$CLUSTER_DIR/p1/scrub"
  local key
  for key in k0000512 k0001024; do
    server start p1 -- --scrub-rate-kib 1
    wait_for 20 grep -qa "$key" "$CLUSTER_DIR/p1/scrub"
    assert_equal "$(metric p1 scrub_bytes)" 51200
    server kill p1
  done
}

# bats test_tags=full
@test "a replica can be moved away from a damaged server" {
  up_without_scrubber
  server add server
  corrupt p1
  corrupt p2
  zkctl node replace p1 p4 --timeout 60s
  for table in q t; do
    verified "$table" --quick # p2 is still damaged
    assert_equal "$(stored p4 "$table")" balance=1000
  done
  wait_for 30 holds_nothing p1
}
holds_nothing() { rpc "$1" status | jq -e '[.tables[].partitions[]] == []'; }

# bats test_tags=full
@test "writes and a split raise no false alarm" {
  up --partd-arg --scrub-interval-seconds=1
  local table name
  for table in q t; do
    spawn "$BATS_TEST_TMPDIR/bench.log" partc bench put "$table" --records 200 --in-flight 8 --rate 1000 --duration 600s
    WRITER=$SPAWN_PID
    spawn "$BATS_TEST_TMPDIR/split.log" splitter split "$table" key:b --at b
    for _ in {1..15}; do verified "$table" --deep; done
    wait "$SPAWN_PID"
    partc repair "$table" --json | jq -e '.repaired == 0 and .partitions == 2 and .records > 3'
    kill -INT "$WRITER"
  done
  for name in p1 p2 p3; do
    wait_for 20 reaches "$name" scrub_passes 1
    assert_equal "$(metric "$name" divergence_repaired) $(metric "$name" damage_found)" '0 0'
  done
}

# bats test_tags=full
@test "damaged id and state files are restored from their spare copies" {
  up_without_scrubber
  server stop p1
  local instance
  instance=$(head -n 1 "$CLUSTER_DIR/p1/partd")
  sed -i 's/^server=p1/server=p3/' "$CLUSTER_DIR/p1/id"
  sed -i 's/^instance: ./instance: x/' "$CLUSTER_DIR/p1/partd"
  server start p1
  assert_equal "$(head -n 1 "$CLUSTER_DIR/p1/partd")" "$instance"
  verified q
}

# bats test_tags=full
@test "a quorum replica serves no repair to a replica with a different log" {
  up_without_scrubber
  local partition epoch request
  partition=$(sed -n 's/.* replica table=q partition=\([0-9a-f]*\).*/\1/p' "$CLUSTER_DIR/run/p1.log" | head -n 1)
  run -0 rpc p1 put '{"table": "q", "key": "k", "value": "v"}'
  epoch=$(jq .epoch <<<"$output")
  request="\"partition\": {\"hex\": \"$partition\"}, \"lsn\": $(jq .lsn <<<"$output")"
  wait_for 20 rpc p1 repair.read "{$request, \"epoch\": $epoch}"
  run -1 rpc p1 repair.read "{$request, \"epoch\": $((epoch + 1))}"
  assert_output --partial DIVERGED
}

# bats test_tags=full
@test "a backup of a push table that meets a damaged record is complete and correct" {
  up_without_scrubber
  cd "$BATS_TEST_TMPDIR"
  records input 1500
  partc load t input --format tsv --level all
  partc dump t --format tsv >expected
  local level
  for level in majority all one; do
    verified t
    # Whichever replicas the backup reads, it meets damage.
    corrupt p1
    corrupt p2 last lust
    corrupt p3 k0000700 k0000790
    partc backup t "$level" --level "$level" --verify
    partc restore "$level" --as "copy_$level"
    partc dump "copy_$level" --format tsv | cmp - expected
    zkctl table drop "copy_$level" --accept-loss
    partc repair t
  done
}

# bats test_tags=full
@test "status shows a damaged parent that blocks a child replica, and its fix saves the records" {
  up_without_scrubber
  cd "$BATS_TEST_TMPDIR"
  server add server
  server stop r1 r2 r3
  diverge # p1's journal is now incomplete
  server stop p1
  rm -r "$CLUSTER_DIR/p1/index"
  local servers
  servers=$(zkctl table show t --json | jq -r '[.partitions[0].assignments[].server] | join(",")')
  splitter split t key:b --at b --low "${servers/p1/p4}" --high "${servers/p1/p4}" --timeout 60s
  server kill p2
  server start p1 r1 r3
  run -2 zkctl status
  assert_output --regexp 'p1, table t.*: bad-source: .*partc backup t DIR --level one && partc restore DIR --as NEW'
  run ! partc get t account --level majority --timeout 1s
  partc backup t DIR --level one
  partc restore DIR --as new
  run -0 partc dump new --format tsv
  assert_output $'a\tfirst\naccount\tbalance=1000\nz\tlast'
  server start p2 r2 # with an intact majority of the parent, the child completes
  wait_for 60 zkctl status -x
}
