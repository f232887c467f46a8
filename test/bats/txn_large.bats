#!/usr/bin/env bats
# Transactions that exceed one request.
# bats file_tags=full
load ../lib/cluster

setup_file() { cluster_up --servers 3 --mdservers 1; }
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  for pid in ${WATCH:-} ${TXN:-}; do kill "$pid" 2>/dev/null || true; done
  cluster_diagnose
}

# inserts TABLE COUNT [VALUE_BYTES]: prints a check and a put for each key.
inserts() {
  local value
  value=$(printf %0*d "${3:-128}" 0)
  seq -f '{"check": {"table": "'"$1"'", "key": "k%06.0f", "absent": true}}' "$2"
  seq -f '{"put": {"table": "'"$1"'", "key": "k%06.0f", "value": "'"$value"'"}}' "$2"
}
has_lines() { (($(grep -c "$1" "$2") == $3)); }

# bats test_tags=san
@test "scans, backups and watches see all of a large transaction or none" {
  local count last
  # Use large values under ThreadSanitizer, where servers miss heartbeats while they process chunks of small keys.
  count=$(load_size 30000 1000)
  printf -v last k%06d $((count - 1))
  zkctl table create jobs --replication quorum --keyspace hash --buckets 4
  inserts jobs "$count" "$(load_size 128 4096)" >input
  partc put jobs "$last" taken
  run -4 partc txn input
  assert_output --partial "line $((count - 1)): the check of table jobs, key $last failed"
  partc watch jobs >changes 3>&- &
  WATCH=$!
  wait_for 30 sh -c 'partc put jobs probe v && grep -q probe changes'
  partc delete jobs probe
  partc delete jobs "$last"
  partc archive stream --once
  partc txn input 3>&- &
  TXN=$!
  while kill -0 "$TXN" 2>/dev/null; do
    partc scan jobs --consistent -o name --timeout 60s >keys
    assert_regex "$(wc -l <keys)" "^(0|$count)$"
  done
  wait "$TXN"
  wait_for 30 has_lines "$(printf %064d 0)" changes "$count"
  partc archive stream --once
  zkctl table drop jobs --accept-loss
  partc restore stream
  assert_equal "$(partc count jobs)" "$count"
}

# bats test_tags=slow
@test "500,000 keys and 64 MiB commit within a minute and 1 GiB, while other keys are served" {
  zkctl table create bulk --replication quorum --keyspace hash --buckets 4
  inserts bulk 500000 >input
  timeout 60 python3 -c 'import resource, subprocess
subprocess.run(["partc", "txn", "input"], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)' >peak_kib 3>&- &
  TXN=$!
  while kill -0 "$TXN" 2>/dev/null; do
    partc incr bulk other --timeout 3s
    sleep 0.2
  done
  wait "$TXN"
  assert_equal "$(partc count bulk --prefix k --timeout 60s)" 500000
  for name in p1 p2 p3; do awk '/VmHWM/ { print $2 }' "/proc/$(cut -d" " -f1 "$CLUSTER_DIR/run/$name.pid")/status"; done >>peak_kib
  assert_equal "$(awk '$1 < 1024 * 1024' peak_kib | wc -l)" 4
}
