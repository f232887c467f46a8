#!/usr/bin/env bats
# .build/lint_cxx.py skips only the sources that cannot have a new finding.
load ../lib/cluster

setup() {
  mkdir "$BATS_TEST_TMPDIR/tree"
  cd "$BATS_TEST_TMPDIR/tree" || return
  export XDG_CACHE_HOME=$BATS_TEST_TMPDIR/cache
  echo '#include "outer.h"' >a.cc
  echo '#include "inner.h"' >outer.h
  touch inner.h b.cc .clang-tidy
  git init -q
  git add .
  git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit -qm base
}

# lint BASE [FLAG...]
lint() { "$BATS_TEST_DIRNAME/../../.build/lint_cxx.py" --base "$1" --files "$(ls -- *.cc)" -- g++ -fsyntax-only "${@:2}" {}; }

@test "lint checks new sources and those that include a changed header, until they pass" {
  run -0 lint HEAD
  assert_output --partial '0 of 2'
  echo broken >inner.h
  touch c.cc
  run -1 lint HEAD
  assert_output --partial '2 of 3'
  run -1 lint HEAD
  assert_output --partial '1 of 3'
  assert_output --partial 'failed on a.cc'
}

@test "lint checks everything without a base, and again when its settings change" {
  run -0 lint missing
  assert_output --partial '2 of 2'
  run -0 lint ''
  assert_output --partial '0 of 2'
  run -0 lint '' -Wall
  assert_output --partial '2 of 2'
  echo 'Checks: "*"' >.clang-tidy
  run -0 lint HEAD
  assert_output --partial '2 of 2'
}
