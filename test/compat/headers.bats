#!/usr/bin/env bats
# Programs that use a release's library headers and archives still build.

setup() { cd "$BATS_TEST_DIRNAME/../.." || return; }

@test "every released header compiles under its released path" {
  git ls-tree -r --name-only "$RELEASE" lib | sed -n 's/.*\.h$/#include "&"/p' >"$BATS_TEST_TMPDIR/all.cc"
  grep -q lib/store/engine.h "$BATS_TEST_TMPDIR/all.cc"
  g++ -std=c++20 -DMSGPACK_NO_BOOST -I. -Ibuild/include -fsyntax-only "$BATS_TEST_TMPDIR/all.cc"
}

@test "no header of a later release has been removed" {
  for commit in "$RELEASE_040" "$RELEASE_050"; do
    git ls-tree -r --name-only "$commit" lib | sed -n 's/.*\.h$/#include "&"/p' >"$BATS_TEST_TMPDIR/all.cc"
    grep -q /engine.h "$BATS_TEST_TMPDIR/all.cc"
    g++ -std=c++20 -DMSGPACK_NO_BOOST -I. -Ibuild/include -E -o /dev/null "$BATS_TEST_TMPDIR/all.cc"
  done
}

@test "the released archives still hold the code that has moved to a program" {
  while read -r module symbol; do
    nm -C --defined-only "$CANTLE_BIN/../lib$module.a" | grep -F " T cantle::$module::$symbol"
  done <<'END'
proto Election::step
proto PushServer::step
proto mover::Mover::step
proto MetadataCommit::step
store Engine::open
meta TableAgent::
client WriteQueue::
END
}
