#!/usr/bin/env bats
# Programs that include the previous release's library headers still compile.

@test "every released header compiles under its released path" {
  cd "$BATS_TEST_DIRNAME/../.."
  git ls-tree -r --name-only "$RELEASE" lib | sed -n 's/.*\.h$/#include "&"/p' >"$BATS_TEST_TMPDIR/all.cc"
  grep -q lib/store/engine.h "$BATS_TEST_TMPDIR/all.cc"
  g++ -std=c++20 -DMSGPACK_NO_BOOST -I. -Ibuild/include -fsyntax-only "$BATS_TEST_TMPDIR/all.cc"
}

@test "no header of release 0.4.0 has been removed" {
  cd "$BATS_TEST_DIRNAME/../.."
  git ls-tree -r --name-only "$RELEASE_040" lib | grep '\.h$' >"$BATS_TEST_TMPDIR/headers"
  while read -r header; do [ -e "$header" ] || [ -e "build/include/$header" ]; done <"$BATS_TEST_TMPDIR/headers"
}
