#!/usr/bin/env bats
# The project's own linters and its release check.
load ../lib/cluster

setup() {
  mkdir "$BATS_TEST_TMPDIR/tree"
  cd "$BATS_TEST_TMPDIR/tree" || return
  export XDG_CACHE_HOME=$BATS_TEST_TMPDIR/cache
  echo '#include "outer.h"' >a.cc
  echo '#include "inner.h"' >outer.h
  touch inner.h b.cc .clang-tidy
  git init -q
  commit
}
commit() {
  git add .
  git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit --allow-empty -qm base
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

@test "lint finds each kind of check that Bats would ignore" {
  cat >sample.bats <<'END'
probe() {
  [ -e ignored ]
  [ -e a ] || return
  [ -e a ] && [ -e b ]
}
helper() {
  [ -e a ]
  [ -e ignored ] && [ -e b ]
  ! grep ignored a
  for n in 1 2; do cmp ignored a && cmp a b; done
  if [ -e a ] && ! cmp a b; then wait_for 1 probe; fi
  [ -e a ] && return
  ! cmp a b
}
END
  run -1 "$TEST_LIB/../lint/ignored_failures.py" sample.bats
  assert_equal "$(cut -d: -f2 <<<"$output" | sort -n)" "$(grep -n ignored sample.bats | cut -d: -f1)"
}

@test "a new format needs a version after the last release's" {
  mkdir -p lib test/compat
  echo 'LAST_VERSION=0.6.0 LAST_RELEASE=HEAD' >test/compat/releases.bash
  echo 'constexpr uint32_t kFormatMin = 1, kFormatMax = 6;' >lib/format.h
  commit
  "$TEST_LIB/../lint/version.sh" 0.6.0
  sed -i s/6/7/ lib/format.h
  run -1 "$TEST_LIB/../lint/version.sh" 0.6.0
  assert_line 'kFormatMax = 7'
  "$TEST_LIB/../lint/version.sh" 0.10.0
}

@test "the release check repeats only the stages that have not passed with their inputs" {
  release() { env -u MAKEFLAGS "$TEST_LIB/../release.sh" first second,NEEDS=build/fixed third; }
  echo build >.gitignore
  # shellcheck disable=SC2016  # for make
  printf '%s\n' 'first second third:' $'\t''echo $@ >>build/ran; ls $(NEEDS)' >Makefile
  run -1 release
  assert_output --partial 'commit your changes'
  commit
  run -1 release
  touch build/fixed
  release
  assert_equal "$(xargs <build/ran)" 'first second third second'
  mkdir man
  touch README.md man/page.1
  commit
  release
  echo '// changed' >b.cc
  commit
  ONLY_FAILED=1 release
  assert_equal "$(wc -l <build/ran)" 4
  release
  assert_equal "$(wc -l <build/ran)" 7
}

@test "a failed stage resumes with the files that failed, were skipped or changed" {
  # The inner Bats must inherit nothing from this one.
  # It gets no timeout: if a test ends before the watchdog is ready, Bats waits for all of it.
  release() { env -i PATH="${PATH//$BATS_LIBEXEC:/}" TEST_JOBS=1 BATS_TEST_TIMEOUT= "$TEST_LIB/../release.sh" stage,NO_SKIPS=1; }
  write_test() { printf '@%s "it" {\n echo %s >>build/ran\n %s\n}\n' test "$1" "$2" >"test/bats/$1.bats" && commit; }
  mkdir -p test/bats
  echo build >.gitignore
  echo "stage: ; $TEST_LIB/../run.sh build/release bats" >Makefile
  write_test a true
  write_test b false
  write_test c '[ -e build/installed ] || skip'
  run -1 release
  write_test b true
  run -1 release
  touch build/installed
  release
  assert_equal "$(xargs <build/ran)" 'a b c b c c'
  write_test a false
  run -1 release
  echo '// changed' >b.cc
  write_test a true
  release
  assert_equal "$(xargs <build/ran)" 'a b c b c c a a b c'
}

@test "lint refuses code that matches an error's wording" {
  echo 'reply.text.starts_with("TRYAGAIN")' >a.cc
  "$TEST_LIB/../lint/error_wording.sh" a.cc
  echo 'status.error().text.find("disk full")' >a.cc
  run -1 "$TEST_LIB/../lint/error_wording.sh" a.cc
}

@test "lint reports code that no program reaches, unless it is listed" {
  mkdir -p lib cmd test/lint
  touch test/lint/unused.allow
  cat >lib/box.h <<'END'
struct Box {
  int get() const { return value; }
  int dead() const { return helper(); }
  int helper() const { return 1; }
  int value = 0;
  int assigned = 0;
};
END
  cat >cmd/main.cc <<'END'
#include "lib/box.h"
int main() {
  Box box;  // dead() in a comment is not a use
  box.assigned = 1;
  return box.get();
}
END
  run -1 "$TEST_LIB/../lint/unused.py"
  assert_equal "$(grep -oP 'Box::\w+' <<<"$output" | xargs)" 'Box::dead Box::helper Box::assigned'
  echo 'Box::dead Box::assigned' >test/lint/unused.allow
  "$TEST_LIB/../lint/unused.py"
  echo 'Box::get' >>test/lint/unused.allow
  run -1 "$TEST_LIB/../lint/unused.py"
  assert_output --partial 'Box::get matches no unused code'
}
