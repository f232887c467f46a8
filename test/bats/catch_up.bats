#!/usr/bin/env bats
# Transfers between servers: catch-up from followers, large blocks, batched reads, and scans past many tombstones.
load ../lib/cluster

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true CANTLE_METRICS_LISTEN=127.0.0.1:0
  cluster_up --servers 3 --mdservers 1
  zkctl table create q --keyspace range --replication quorum --replicas 3
  wait_for 60 leads
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

followers() { printf 'p1\np2\np3\n' | grep -vx "$(leader)"; }
flushed() { partc status --server "$1" --json | grep -q '"backlog_bytes","value":0\b'; }
any_log() { grep -qE "$1" "$CLUSTER_DIR"/run/p?.log; }
same() { partc verify q --timeout 60s; }

# miss_large_blocks SEED: stops a follower, named in AWAY, and writes 30 blocks of 300 KB.
miss_large_blocks() {
  AWAY=$(followers | head -1)
  server kill "$AWAY"
  local value n
  value=$(printf '%0300000d' 0)
  for n in {10..39}; do printf 'k%s\tseed%s.%s.%s\n' "$n" "$1" "$n" "$value"; done >"$BATS_TEST_TMPDIR/input"
  partc load q "$BATS_TEST_TMPDIR/input" --format tsv --batch 1 --window 1 --timeout 60s
}

@test "a follower relays the missed log, and large blocks pass along the chain" {
  miss_large_blocks 1
  server start "$AWAY"
  wait_for 120 same
  any_log "$AWAY receives the log from p"
  partc load q "$BATS_TEST_TMPDIR/input" --format tsv --timeout 60s
  wait_for 120 same
  partc verify q --against "$BATS_TEST_TMPDIR/input" --format tsv --timeout 60s
}

# bats test_tags=full
@test "the receiver rejects a damaged block that was sent from the file, and fetches a snapshot instead" {
  miss_large_blocks 2
  local name file at
  for name in p1 p2 p3; do
    [ "$name" != "$AWAY" ] || continue
    wait_for 60 flushed "$name"
    IFS=: read -r file at _ < <(grep -Habo 'seed2\.25\.' "$CLUSTER_DIR/$name"/journal/*.seg)
    printf X | dd of="$file" bs=1 seek="$at" conv=notrunc status=none
  done
  server start "$AWAY"
  wait_for 120 grep -q ' rebuilt ' "$CLUSTER_DIR/run/$AWAY.log"
  grep -E ' take .*checksum' "$CLUSTER_DIR/run/$AWAY.log"
  wait_for 120 same
  partc verify q --against "$BATS_TEST_TMPDIR/input" --format tsv --timeout 60s
}

gets_match() { cut -f1 "$1" | "$BATS_TEST_DIRNAME/../lib/pipelined_gets.py" "$CLUSTER_DIR/run/p1.sock" t | cmp - "$1"; }

# bats test_tags=full
@test "concurrent majority gets are batched, also across partitions and with large values" {
  local input=$BATS_TEST_TMPDIR/input n address
  zkctl table create t --replication push --keyspace hash --buckets 4 --replicas 3
  records "$input" 600
  for n in {1..8}; do printf 'large%s\t%0400000d\n' "$n" "$n"; done >>"$input"
  partc load t "$input" --format tsv --level all --timeout 60s
  printf 'absent\tNOT_FOUND\n' >>"$input"
  wait_for 60 gets_match "$input"
  address=$(grep -oP 'metrics address=\K\S+' "$CLUSTER_DIR/run/p2.log" | tail -n 1)
  curl -sf --noproxy '*' "http://$address/metrics" | grep -E 'push\.reads.* [1-9]'

  run -1 "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/p2.sock" push.reads \
    "$(jq -nc '{groups: [{keys: [range(257) | "k"]}]}')"
  assert_output --partial "the limit is 256"
  run -0 "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/p2.sock" push.reads '{"groups": [{"keys": ["k", ""]}]}'
  assert_output '{"results": [null, null]}'
}

# bats test_tags=full
@test "a scan finds records that are written into a long run of deleted keys" {
  local input=$BATS_TEST_TMPDIR/input
  zkctl table create queue --keyspace range --replication quorum --replicas 3
  records "$input" 2000
  partc load queue "$input" --format tsv --timeout 60s
  head -n 1999 "$input" | cut -f1 | partc delete queue - --timeout 60s
  assert_equal "$(partc scan queue --limit 1 -o name)" k0001999
  partc put queue k0001000 again
  assert_equal "$(partc scan queue -o name | paste -sd' ')" "k0001000 k0001999"
  assert_equal "$(partc scan queue --reverse -o name | paste -sd' ')" "k0001999 k0001000"
}
