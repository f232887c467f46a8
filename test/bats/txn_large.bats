#!/usr/bin/env bats
# Transactions that exceed one request.
# bats file_tags=full
load ../lib/cluster

setup_file() {
  scale_time
  cluster_up --servers 3 --mdservers 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  for pid in ${WATCH:-} ${TXN:-} ${ARCHIVER:-}; do kill "$pid" 2>/dev/null || true; done
  cluster_diagnose
}

# inserts TABLE COUNT: prints a check and a put for each key.
inserts() {
  local value
  value=$(printf %0128d 0)
  seq -f '{"check": {"table": "'"$1"'", "key": "k%06.0f", "absent": true}}' "$2"
  seq -f '{"put": {"table": "'"$1"'", "key": "k%06.0f", "value": "'"$value"'"}}' "$2"
}
has_lines() { (($(grep -c "$1" "$2") == $3)); }

# Prints the instants that it archives, until the transaction has ended.
archive_meanwhile() {
  while kill -0 "$TXN" 2>/dev/null; do partc archive stream --once --json --timeout 60s | jq -er .instant; done
}

# bats test_tags=san
@test "scans and backups see all of a large transaction or none, and watches see only a committed one" {
  local count=30000 instant n=0
  zkctl table create jobs --replication quorum --keyspace hash --buckets 4
  inserts jobs $count >input
  partc watch jobs >changes 3>&- &
  WATCH=$!
  wait_for 30 sh -c 'partc put jobs k029999 taken && grep -q taken changes'
  run -4 partc txn <(sed 's/"value": "/&aborted/' input)
  assert_output --partial 'line 29999: the check of table jobs, key k029999 failed'
  partc delete jobs k029999
  partc archive stream --once
  partc txn input 3>&- &
  TXN=$!
  archive_meanwhile >instants 3>&- &
  ARCHIVER=$!
  while kill -0 "$TXN" 2>/dev/null; do
    local allowed="0|$count"
    if grep -q "$(printf %064d 0)" changes; then allowed=$count; fi
    partc scan jobs --consistent -o name --timeout 60s >keys
    assert_regex "$(wc -l <keys)" "^($allowed)$"
  done
  wait "$TXN"
  wait "$ARCHIVER"
  wait_for 30 has_lines "$(printf %064d 0)" changes $count
  run -1 grep -m 1 aborted changes
  partc archive stream --once
  zkctl table drop jobs --accept-loss
  assert [ -s instants ]
  while read -r instant; do
    partc restore stream --at "$instant" --as "during$((++n))"
    assert_regex "$(partc count "during$n")" "^(0|$count)$"
  done <instants
  partc restore stream
  assert_equal "$(partc count jobs)" $count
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
