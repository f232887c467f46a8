#!/usr/bin/env bats
# Runs a few rows of the benchmark of all interfaces, at a size that is too small to measure anything.
load ../../lib/cluster

# bats test_tags=full
@test "the benchmark of interfaces gets correct results from cantle and its peers" {
  command -v etcd >/dev/null || skip "needs etcd: make peers-deps"
  use_python_package
  run "$PYTHON" "$BATS_TEST_DIRNAME/../../bench/interfaces/run.py" --rows get watch put_many --sizes 1000 --seconds 0.01 3>&-
  assert_line --regexp '^17 rows, 0 failed'
}
