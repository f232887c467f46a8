#!/usr/bin/env bats
# What a release stored opens whole. See test/fixtures/README.md.
# bats file_tags=early
load ../../lib/cluster
load ../../lib/resp
load ../../fixtures/fixtures

setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { fixture_down; }

opens() {
  fixture_up "$1"
  check_fixture
}

@test "the data of 0.1.0 opens whole and takes writes" { opens 0.1.0; }
@test "the data of 0.4.0 opens whole and takes writes" { opens 0.4.0; }
@test "the data of 0.5.0 opens whole and takes writes" { opens 0.5.0; }
@test "the data of 0.6.0 opens whole and takes writes" { opens 0.6.0; }
@test "the data of 0.7.0 opens whole and takes writes" { opens 0.7.0; }
@test "the data of 0.8.0 opens whole and takes writes" { opens 0.8.0; }
@test "the data of 0.9.0 opens whole and takes writes" { opens 0.9.0; }
@test "the data of 1.0.0 opens whole and takes writes" { opens 1.0.0; }
