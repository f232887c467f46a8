#!/usr/bin/env bats
# On slow disks, frequent archives use all the time that a server allows for marks. Other callers still get a turn.
# bats file_tags=full
load ../lib/cluster
load ../lib/recovery

# With -D the server keeps the PID that cantle-local stops.
readonly SLOW_DISK='strace -D -f --seccomp-bpf -o /dev/null -e trace=fdatasync -e inject=fdatasync:delay_enter=150ms'

setup_file() { cluster_up --servers 3 --mdservers 1; }
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { stop_background; }

archived_past() { partc archive "$1" --list --json | jq -e --arg time "$2" '.to > $time'; }

@test "consistent scans and frequent archives take turns on slow disks" {
  local name started
  zkctl table create q --replication quorum --keyspace hash --buckets 4
  partc put q key value
  for name in p1 p2 p3; do
    server stop "$name"
    server start "$name" --wrap "$SLOW_DISK"
  done
  background load.log partc bench put q --connections 2 --rate 200 --duration 300s
  for name in a b; do background "$name.log" partc archive "$name" q --interval 100ms; done
  wait_for 90 grep -q 'a quarter of the time' a.log b.log

  started=$(date -u +%FT%T)
  for _ in {1..6}; do
    run partc scan q --consistent --limit 1 --timeout 20s
    assert_success
    refute_output ''
  done
  for name in a b; do wait_for 60 archived_past "$name" "$started"; done
}
