#!/usr/bin/env bats
# restore --at gives the state at that time, or refuses.
load ../../lib/cluster
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 1 --mdservers 1
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  zkctl table create t --replicas 1
  partc put t k first
}
teardown() {
  stop_background
  cluster_diagnose
  drop_tables
}

utc_now() { date -u +%FT%T.%3NZ; }
# Stores an instant in each kind of directory.
save() {
  partc archive log --once
  partc backup t single
  partc backup --all sets
}
newest() { partc restore "$1" --check --json | jq -er .instant; }
# restored ARGUMENTS...: prints the restored value of k.
restored() { partc restore "$@" --as copy >/dev/null && partc get copy k && zkctl table drop copy --accept-loss >/dev/null; }

@test "a time between two instants is refused if the table was written meanwhile" {
  local dir idle busy
  declare -A earlier
  save
  idle=$(utc_now)
  save
  for dir in log single sets; do earlier[$dir]=$(newest "$dir"); done
  partc put t k second
  busy=$(utc_now)
  partc put t k first # both instants have the same records
  save
  for dir in log single sets; do
    run -3 partc restore "$dir" --at "$busy" --as copy
    assert_output --partial "the nearest instants are ${earlier[$dir]} and $(newest "$dir")"
    assert_output --partial --at-or-before
    assert_equal "$(partc restore "$dir" --at-or-before "$busy" --check --json | jq -r .instant)" "${earlier[$dir]}"
    partc restore "$dir" --at "$idle" --check
  done
  run -3 zkctl table show copy
}

@test "a time after the last instant needs a table that has not been written since" {
  local dir
  save
  server stop p1
  server start p1 # the election moves the log, but changes no record
  for dir in log single sets; do assert_equal "$(restored "$dir" --at now)" first; done
  run -3 partc restore log --at 2100-01-01T00:00:00Z --as copy
  partc put t k second
  for dir in log single sets; do
    run -3 partc restore "$dir" --at now --as copy --timeout 2s
    assert_output --partial "the nearest instant is $(newest "$dir")"
  done
  assert_equal "$(restored log --at-or-before now)" first
}

# bats test_tags=full
@test "--at now waits for a running archiver" {
  background archive.log partc archive log --interval 3s
  wait_for 60 test -e log/000001.segment
  for value in second third; do
    partc put t k "$value"
    assert_equal "$(restored log --at now)" "$value"
  done
}

# bats test_tags=full
@test "a relative time accepts a slightly earlier instant" {
  partc archive log --once
  "$TEST_LIB/segments.py" extend log 31
  rm log/00000[3-9].segment log/0000[1-3]?.segment # leaves the instants of 300 and 290 seconds ago
  partc put t k second
  partc archive log --once
  run -0 partc restore log --at '4m ago' --check
  assert_output --partial 'using the instant'
  run -3 partc restore log --at '3m ago' --check
}

# bats test_tags=full
@test "an archive's base alone is restored only on request" {
  partc archive log --once
  run -5 partc restore log/t --as copy
  assert_equal "$(restored log/t --accept-inconsistent)" first
}
