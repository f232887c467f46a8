#!/usr/bin/env bats
# Programs that include the previous release's library headers still compile.

@test "every released header compiles under its released path" {
  cd "$BATS_TEST_DIRNAME/../.."
  git ls-tree -r --name-only "$RELEASE" lib | sed -n 's/.*\.h$/#include "&"/p' >"$BATS_TEST_TMPDIR/all.cc"
  grep -q lib/store/engine.h "$BATS_TEST_TMPDIR/all.cc"
  g++ -std=c++20 -DMSGPACK_NO_BOOST -I. -Ibuild/include -fsyntax-only "$BATS_TEST_TMPDIR/all.cc"
}
