#!/usr/bin/env bats
# The examples of cantle-local(1), and the Bats library that users get.
load ../../lib/cluster
load ../../lib/man/examples

setup() {
  ROOT=$(cd "$BATS_TEST_DIRNAME/../../.." && pwd)
  cd "$BATS_TEST_TMPDIR" || return
}

@test "the manual's Bats example passes with an installed library, whose programs are not in PATH" {
  install -D -t prefix/share/cantle/bats "$ROOT/etc/bats/cantle.bash"
  ln -s "$CANTLE_BIN" prefix/bin
  example cantle-local.1 'TESTING WITH BATS' >failover.bats
  run -0 env -i PATH=/usr/bin:/bin TMPDIR="$PWD" BATS_LIB_PATH="$PWD/prefix/share/cantle/bats" \
    "$BATS_ROOT/bin/bats" --tap failover.bats 3>&-
  assert_line --regexp '^ok 1 orders stay available'
}

# bats test_tags=full
@test "the manual's example of cantle-local run works" {
  run -0 --separate-stderr bash -ec "$(example cantle-local.1 DESCRIPTION:1)"
  assert_output 1
}

@test "wait_for reports what it waited for, and refuses a call without a time limit" {
  run -1 wait_for 0 test -e missing
  assert_output 'waited 0 s for: test -e missing'
  run -64 wait_for test -e missing
  run -64 wait_for 5
}

@test "wait_for prints the last error of its command" {
  tries=0
  probe() { echo output && echo "error $((++tries))" >&2 && false; }
  wait_for 1 probe 2>errors || true
  assert_equal "$(<errors)" "waited 1 s for: probe"$'\n'"error $tries"
}

@test "not_running fails for a name that the cluster does not have" {
  export CLUSTER_DIR=$PWD/c
  cluster_up --servers 1 --mdservers 1
  cluster_down
  not_running p1
  not_running r1
  run -3 not_running p2
  assert_output --partial 'no process named p2'
}
