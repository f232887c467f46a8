#!/usr/bin/env bats
# The client's link is so slow that its requests or their replies take longer than the first attempt allows.
# bats file_tags=full
load ../lib/cluster
load ../lib/netns

setup() {
  net_have || skip "$(net_why)"
  cd "$BATS_TEST_TMPDIR" || return
  net_up 1
  zkctl table create q --replication quorum --replicas 1
}
teardown() {
  net_diagnose
  net_down
}

# limit MACHINE RATE: of what the machine sends.
limit() { on "$1" tc qdisc add dev eth0 root tbf rate "$2" burst 64k latency 100ms || skip "this kernel has no tbf"; }
sent_bytes() { on "$1" tc -s -j qdisc show dev eth0 | jq '.[0].bytes'; }

@test "a load of large records adapts to a slow link" {
  for n in {1..60}; do printf 'k%s\t%0500000d\n' "$n" "$n"; done >input
  limit c 40mbit
  partc load q "$PWD/input" --format tsv
  assert [ "$(sent_bytes c)" -lt 60000000 ]
  partc verify q --against "$PWD/input" --format tsv
}

@test "a record that takes longer than 2 s to send can be written and scanned" {
  printf 'k\t%01000000d\n' 1 >input
  limit c 3mbit
  limit p1 3mbit
  partc load q "$PWD/input" --format tsv
  partc dump q --format tsv --timeout 60s | cmp - input
}
