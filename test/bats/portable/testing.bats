#!/usr/bin/env bats
# The examples of cantle-testing(7), and the Bats library that users get.
load ../../lib/cluster

setup() {
  ROOT=$(cd "$BATS_TEST_DIRNAME/../../.." && pwd)
  cd "$BATS_TEST_TMPDIR" || return
}

# example NUMBER: prints that literal block of the page.
example() {
  awk -v wanted="$1" '/^\.Ed/ { code = 0 } code && n == wanted; /^\.Bd/ { code = 1; n++ }' "$ROOT/man/cantle-testing.7" |
    sed 's/\\e/\\/g'
}

@test "the manual's Bats example passes with an installed library, whose programs are not in PATH" {
  install -D -t prefix/share/cantle/bats "$ROOT/etc/bats/cantle.bash"
  ln -s "$CANTLE_BIN" prefix/bin
  example 2 >failover.bats
  run -0 env -i PATH=/usr/bin:/bin TMPDIR="$PWD" BATS_LIB_PATH="$PWD/prefix/share/cantle/bats" \
    "$BATS_ROOT/bin/bats" --tap failover.bats 3>&-
  assert_line --regexp '^ok 1 orders stay available'
}

# bats test_tags=full
@test "the manual's example of cantle-local run works" {
  run -0 --separate-stderr bash -ec "$(example 1)"
  assert_output 1
}

@test "wait_for reports what it waited for, and refuses a call without a time limit" {
  run -1 wait_for 0 test -e missing
  assert_output 'waited 0 s for: test -e missing'
  run -64 wait_for test -e missing
  run -64 wait_for 5
}
