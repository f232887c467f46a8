#!/usr/bin/env bats
# partc restore: checks before changes, closed tables, repeated commands, counts and --check.
load ../../lib/cluster
load ../../lib/interrupt
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 1 --mdservers 1 --roles
  cd "$BATS_FILE_TMPDIR" || return
  zkctl token create half --operator --writer a >half.token
  zkctl token create app --writer '*' >app.token
  server reload
  records input 50
  zkctl table create a --replicas 1 --replication quorum
  zkctl table create b --replicas 1 --replication push
  for table in a b; do partc load "$table" input --format tsv; done
  partc backup --all all
  drop_tables
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_FILE_TMPDIR" || return; }
teardown() {
  cluster_diagnose
  drop_tables
}

# leave_closed TABLE ARGUMENTS...: one try at killing a restore right after it has created TABLE.
leave_closed() {
  zkctl table drop "$1" --accept-loss || true
  interrupt_after 1 partc restore "${@:2}" --as "$1" && is_incomplete "$1" | grep -e '-0"$'
}

@test "a missing role or an unusable table is found before any change" {
  run -77 partc restore all --token-file half.token
  assert_output --partial "this command requires the writer role on table 'b'"
  run -77 partc restore all --token-file app.token
  assert_output --partial 'operator role'
  no_tables
  zkctl table create b --replicas 1
  run -77 partc restore all --table b --token-file app.token
  assert_output --partial --accept-unfenced
  run -0 partc restore all --table b --token-file app.token --accept-unfenced
  assert_output --partial 'without the operator role'
  run -4 partc restore all
  run -3 zkctl table show a
}

@test "an incomplete table refuses writers until it is restored or accepted" {
  for table in a b; do
    wait_for 120 leave_closed "$table" all --table "$table"
    run -75 partc put "$table" k v
  done
  partc restore all --table a --verify --json | jq -e '.records == 50 and .verified == 50'
  zkctl table set b restoring --default
  for table in a b; do partc put "$table" k v; done
}

# bats test_tags=full
@test "a restore of several tables finishes after a kill at any step, and overwrites no acknowledged write" {
  local step table written
  for step in {1..11}; do
    interrupt_after "$step" partc restore all
    written=()
    for table in a b; do
      if partc put "$table" k0000001 new; then written+=("$table"); fi
    done
    if is_incomplete a || is_incomplete b; then partc restore all; fi
    for table in "${written[@]}"; do assert_equal "$(partc get "$table" k0000001)" new; done
    for table in a b; do
      assert_equal "$(partc count "$table")" 50
      partc put "$table" k v
    done
    drop_tables
  done
}

# bats test_tags=full
@test "a repeated command keeps its instant, although there is a newer backup" {
  zkctl table create t --replicas 1 --replication quorum
  partc put t k old
  partc backup t growing
  wait_for 120 leave_closed copy growing
  partc put t k new
  partc backup t growing
  run -4 partc restore growing --as copy --backup 2
  partc restore growing --as copy
  assert_equal "$(partc get copy k)" old
}

@test "expired records are counted separately, and a restored table has a later timeline" {
  timeline() { zkctl table show "$1" --json | jq -e .timeline; }
  backed_up() { partc put a brief v --ttl 2s && partc backup a expiring --json | jq -e '.records == 51'; }
  partc restore all --table a
  wait_for 120 backed_up
  wait_for 60 fails_with NOT_FOUND partc get a brief --json
  zkctl table create existing --replicas 1 --replication quorum
  for table in new existing; do
    partc restore expiring --as "$table" --verify --json 2>warnings | jq -e '[.records, .expired, .verified] == [50, 1, 50]'
    grep '1 of the records have expired' warnings
    (($(timeline "$table") > $(timeline a)))
  done
}

@test "--clear-ttl restores the records that a mistaken TTL has deleted, but not earlier ones" {
  cd "$BATS_TEST_TMPDIR" || return
  saved() {
    partc put t invoice due
    partc backup t backup && partc archive archive --once && partc get t invoice
  }
  zkctl table create t --option ttl=3s
  partc archive archive --once
  partc batch t <<<'{"key":"earlier","value":"v","expires_ms":1000000000000}'
  wait_for 120 saved
  wait_for 60 fails_with NOT_FOUND partc get t invoice --json
  for dir in backup archive; do
    run -0 partc restore "$dir" --as "plain-$dir"
    assert_output --partial --clear-ttl
    partc restore "$dir" --as "$dir" --clear-ttl --verify
    partc put "$dir" later v
    assert_equal "$(contents "$dir" | xargs)" '[invoice,null,due,null] [later,null,v,null]'
  done
}

@test "--check needs no cluster, and finds damage" {
  check() { env -u CANTLE_COORD partc restore --check "$@"; }
  check all --at-or-before now --json | jq -es 'map([.table, .records, .consistent]) == [["a", 50, true], ["b", 50, false]]'
  cp -r all damaged
  truncate -s -1 damaged/b/*.zst
  run ! check damaged
  assert_output --partial damaged/b/
  check damaged --table a
  no_tables
}

@test "the losers of concurrent creates do not wait for their timeout" {
  local n pids=() statuses=()
  for n in {1..4}; do
    spawn "create$n.log" timeout 60 zkctl table create raced --replicas 1 --timeout 10m
    pids+=("$SPAWN_PID")
  done
  for n in "${pids[@]}"; do wait "$n" || statuses+=("$?"); done
  assert_equal "${statuses[*]}" '4 4 4'
}

# bats test_tags=full
@test "another table's damaged configuration does not stop a restore, and a backup of all tables names it" {
  zkctl table create damaged --replicas 1
  zkctl cat distribution/1_damaged/config >config
  zkctl set distribution/1_damaged/config nonsense --force
  run partc restore all
  local restored=$status
  run partc backup --all with-damage
  zkctl set distribution/1_damaged/config - --force <config
  assert_failure
  assert_output --partial 'configuration of table damaged'
  assert_equal "$restored" 0
  verified a --against input --format tsv
}
