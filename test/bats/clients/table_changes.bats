#!/usr/bin/env bats
# What readers see when a record expires or a table is replaced. table_changes.py has the checks.
load ../../lib/cluster

setup_file() {
  use_python_package
  cluster_up --servers 1 --mdservers 1
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

check() { timeout 200 /usr/bin/python3 -B "$BATS_TEST_DIRNAME/table_changes.py" "$@" 3>&-; }

@test "a watch reports an expiry before any kind of write of its key" {
  zkctl table create leases
  wait_for 60 splitter split leases --at m
  check expiry_comes_first
}

@test "no scan or cursor continues in a later table with the same name" {
  check scans_end_with_their_table quorum
}

# bats test_tags=full
@test "no scan or cursor continues in a later push table with the same name" {
  check scans_end_with_their_table push
}
