#!/usr/bin/env bats
# cantle's own records in partc, HTTP, Redis and copies of a table. test_reserved.py covers the libraries.
load ../../lib/cluster
load ../../lib/recovery
load ../../lib/resp

CHECKPOINT=%ff%fecantle/checkpoint/position

setup_file() { cluster_up --servers 1 --mdservers 1 --http; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  use_python_package
}
teardown() {
  resp_down
  stop_background
  cluster_diagnose
  [ ! -d west ] || CLUSTER_DIR=$PWD/west cluster_down
}

consume() {
  "$PYTHON" -c 'import sys, cantle
table = sys.argv[1]
cantle.Client().consume(table, lambda txn, events: None, checkpoint=(table, "position"), until_synced=True)' "$1"
}
# with_checkpoint TABLE [FLAG...]: creates a table with the record k and a consumer's checkpoint.
with_checkpoint() {
  zkctl table create "$@" --replication quorum --replicas 1
  partc put "$1" k v
  consume "$1"
}
checkpoint_of() { partc get "$@" --escaped "$CHECKPOINT"; }
# has_checkpoint VALUE TABLE [FLAG...]
has_checkpoint() { [ -n "$1" ] && [ "$(checkpoint_of "${@:2}")" = "$1" ]; }

@test "partc, HTTP and Redis skip a checkpoint, and cannot hide a record beside it" {
  local url=$CANTLE_HTTP/v1/tables/shown name=$'\xff\xfecantle/mine'
  with_checkpoint shown --keyspace hash --buckets 2 --option redis_format=4
  assert_equal "$(partc count shown)" 1
  assert_equal "$(partc dump shown | jq -r .key)" k
  assert_equal "$(partc watch shown --initial --until-synced --json | jq -r 'select(.type == "put") | .key')" k
  assert_equal "$(partc scan shown --direct "$CLUSTER_DIR/p1" -o name)" k
  run -0 partc scan shown --stored --escaped -o name
  assert_line "$CHECKPOINT"
  run -1 partc put shown "$name" v
  assert_output --partial 'are reserved'
  run -1 partc load shown - --format jsonl <<<"{\"key_b64\": \"$(printf %s "$name" | base64)\", \"value\": \"v\"}"
  assert_output --partial 'are reserved'

  run -0 curl -sf "$url/scan"
  assert_output --partial '"k"'
  refute_output --partial cantle-checkpoint
  assert_equal "$(curl -sf "$url/count" | jq .count)" 1
  run -0 curl -s -X PUT -d v "$url/records/?key=%FF%FEcantle/mine"
  assert_output --partial 'are reserved'

  # Redis allows any key, so the gateway stores this one under another name.
  resp_up --table shown
  export URL=$RESP_URL
  assert_equal "$(cli set "$name" v)" OK
  assert_equal "$(cli dbsize)" 2
  assert_equal "$(cli keys '*cantle*')" "$name"
  assert_equal "$(cli flushall)" OK
  assert_equal "$(cli dbsize)" 0
  checkpoint_of shown
}

@test "a server refuses a reserved key from a program that uses the protocol directly" {
  zkctl table create raw --replication quorum --replicas 1
  partc put raw k v
  PYTHONPATH=$TEST_LIB /usr/bin/python3 - "$CLUSTER_DIR/run/p1.sock" <<'END'
import sys, msgpack, rpc
write = {"table": "raw", "key": b"\xff\xfecantle/mine", "value": b"v"}
for method, params in [("put", write), ("txn", {"ops": [{"op": 2, **write}]})]:
    with rpc.connect(sys.argv[1]) as server:
        server.sendall(msgpack.packb([0, 1, method, [params]]))
        reply = server.recv(65536)
        assert b"are reserved" in reply, (method, reply)
END
}

@test "backups, archives, mirrors, splits and undrop keep a checkpoint" {
  local saved west
  west=$(CLUSTER_DIR=$PWD/west && cluster_up --servers 1 --mdservers 1 >&2 && echo "$CANTLE_COORD")
  with_checkpoint kept
  partc backup kept backup
  partc restore backup --as restored --verify
  has_checkpoint "$(checkpoint_of kept)" restored

  # The next checkpoint reaches the copies as a change, not with their first scan.
  partc archive archive kept --once
  background mirror.log partc mirror run mirror kept --from "$CANTLE_COORD" --coord "$west"
  wait_for 60 has_checkpoint "$(checkpoint_of kept)" kept --coord "$west"
  partc put kept l v
  consume kept
  saved=$(checkpoint_of kept)
  run -1 has_checkpoint "$saved" restored
  wait_for 60 has_checkpoint "$saved" kept --coord "$west"
  partc restore archive --table kept --at "$(partc archive archive kept --once --json | jq -er .instant)" --as replayed
  has_checkpoint "$saved" replayed
  stop_background

  splitter split kept 1 --at l
  partc verify kept
  zkctl table drop kept --accept-loss
  wait_for 60 bash -c 'zkctl trash list -o name | grep -x kept'
  zkctl table undrop kept --timeout 2m
  has_checkpoint "$saved" kept
  assert_equal "$(partc count kept)" 2
}

# bats test_tags=full
@test "restore --clear-ttl leaves the queue of a lock to expire" {
  zkctl table create queued --replicas 1
  background holder.log partc lock queued job -- sleep 300
  wait_for 60 partc get queued job
  background waiter.log partc lock queued job -- true
  wait_for 60 partc get queued --escaped %ff%fecantle/waiters/job
  partc backup queued backup
  partc restore backup --as queued-copy --clear-ttl
  assert_equal "$(partc scan queued-copy --stored --json --show-ttl | jq -r 'select(.expires_ms | not).key')" job
}
