#!/usr/bin/env bats
# Requests for records that are not in the page cache.
# bats file_tags=san

load ../lib/cluster

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

rpc() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/p1.sock" "$@"; }
cold_reads() { rpc status | jq '.counts[] | select(.name == "cold_reads") | .value'; }

# The kernel keeps the pages that the server has touched, so every round takes new keys.
evict() { dd if="$CLUSTER_DIR/p1/index/data.mdb" iflag=nocache count=0 status=none; }

# pipelined FIRST: on each of 20 keys, sends an incr, a put and an append without waiting for replies.
pipelined() {
  /usr/bin/python3 - "$CLUSTER_DIR/run/p1.sock" "$1" <<'END'
import socket, sys, msgpack
s = socket.socket(socket.AF_UNIX)
s.settimeout(60)
s.connect(sys.argv[1])
calls = []
for n in range(int(sys.argv[2]), 20000, 1000):
    on = {"table": "q", "key": f"k{n:05}", "deadline_ms": 30000}
    calls += [("incr", on), ("put", {**on, "value": "new"}), ("append", {**on, "value": "!"})]
s.sendall(b"".join(msgpack.packb([0, i, method, [params]]) for i, (method, params) in enumerate(calls)))
for _, (_, i, error, result) in zip(calls, msgpack.Unpacker(s.makefile("rb", 0))):
    assert error is None, (calls[i], error)
    assert result.get("result") == [8, None, 4][i % 3], (calls[i], result)
END
}

@test "cold records are loaded off the event loop, and writes keep their order" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --cache-mib=1
  zkctl table create q --replication quorum --replicas 1 >/dev/null
  seq -f "k%05.0f"$'\t'"$(printf '%0400d' 7)" 0 19999 | partc load q - --format tsv >/dev/null
  server stop p1
  server start p1
  wait_for 20 leads
  evict
  (($(fincore -bn -o RES "$CLUSTER_DIR/p1/index/data.mdb") < 4 << 20)) || skip "this file system keeps its page cache"
  local round before
  for ((round = 0; round < 10; round++)); do
    evict
    before=$(cold_reads)
    pipelined $((round * 100))
    [ "$(cold_reads)" = "$before" ] || break
    sleep 0.2
  done
  ((round < 10)) || fail "no read was moved off the event loop"
  run -0 partc get q "k19${round}00"
  assert_output new!
  evict
  run -0 partc get q k10950
  assert_output "$(printf '%0400d' 7)"
  run -0 partc count q
  assert_output --partial 20000
}

# get_all: gets every record of the file `rows`, 50 at a time, and compares the values.
get_all() {
  /usr/bin/python3 - "$CLUSTER_DIR/run/p1.sock" "$BATS_TEST_TMPDIR/rows" <<'END'
import random, socket, sys, msgpack
s = socket.socket(socket.AF_UNIX)
s.settimeout(60)
s.connect(sys.argv[1])
rows = [line.split() for line in open(sys.argv[2], "rb")]
random.Random(1).shuffle(rows)
replies = msgpack.Unpacker(s.makefile("rb", 0))
for first in range(0, len(rows), 50):
    ids = range(first, min(first + 50, len(rows)))
    s.sendall(b"".join(msgpack.packb([0, i, "get", [{"table": "q", "key": rows[i][0]}]]) for i in ids))
    for _, (_, i, error, result) in zip(ids, replies):
        assert error is None and result["value"] == rows[i][1], (rows[i], error, result)
END
}

# bats test_tags=full
@test "cold gets from sorted runs return the newest values while another table is written" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --cache-mib=1 --partd-arg --runs-from-mib=0
  zkctl table create q --replication quorum --replicas 1
  zkctl table create other --replication quorum --replicas 1
  for round in 1 2; do
    records "$BATS_TEST_TMPDIR/rows" 10000 900 "$round"
    partc load q "$BATS_TEST_TMPDIR/rows" --format tsv
    verified q # flushes the memtable
  done
  # A merge after the restart would bring the index back into memory.
  merged() { rpc status | jq -e '.counts[] | select(.name == "index_merge_bytes") | .value == 0'; }
  wait_for 60 merged
  server stop p1
  server start p1
  wait_for 20 leads
  evict
  (($(fincore -bn -o RES "$CLUSTER_DIR/p1/index/data.mdb") < 4 << 20)) || skip "this file system keeps its page cache"
  spawn "$BATS_TEST_TMPDIR/bench.log" partc bench put other --records 100 --rate 200 --duration 5m
  export WRITER=$SPAWN_PID
  get_all
  (($(cold_reads) > 0))
}
