#!/usr/bin/env bats
# Programs that use a release's library headers and archives still build.

setup_file() {
  cd "$BATS_TEST_DIRNAME/../.." || return
  test/compat/header_uses.py "$RELEASE" "$RELEASE_040" "$RELEASE_050" "$RELEASE_060" "$RELEASE_070" "$RELEASE_080" \
    >"$BATS_FILE_TMPDIR/all.cc"
  sed -n 's,^[^#].*,// &$,p' test/compat/header_exceptions >"$BATS_FILE_TMPDIR/exceptions"
}

setup() {
  cd "$BATS_TEST_DIRNAME/../.." || return
  all=$BATS_FILE_TMPDIR/all.cc exceptions=$BATS_FILE_TMPDIR/exceptions program=$BATS_TEST_TMPDIR/uses
}

compile() { g++ -std=c++20 -DMSGPACK_NO_BOOST -I. -Ibuild/include -Ilib/api "$@"; }

@test "uses of the released declarations compile and link" {
  grep -vEf "$exceptions" "$all" >"$program.cc"
  for commit in "$RELEASE" "$RELEASE_040" "$RELEASE_050" "$RELEASE_060"; do
    [ "$(grep -c "// $commit " "$program.cc")" -gt 500 ]
  done
  archives=()
  for module in lib/*/; do archives+=("$CANTLE_BIN/../lib$(basename "$module").a"); done
  # shellcheck disable=SC2016 # make expands it
  read -ra libraries < <(make -s --no-print-directory --eval 'libraries: ; @echo $(LDLIBS)' libraries)
  compile -fuse-ld=lld -o "$program" "$program.cc" "${archives[@]}" "${libraries[@]}"
}

@test "uses of the declarations in the released programs compile" {
  test/compat/header_uses.py "$RELEASE_060+cmd" "$RELEASE_070+cmd" "$RELEASE_080+cmd" >"$program.cc"
  grep -q ' respgate::save_value$' "$program.cc"
  compile -I/usr/include/lua5.1 -fsyntax-only "$program.cc"
}

@test "each exception covers a use that does not compile" {
  {
    grep -v '^namespace ' "$all"
    grep -Ef "$exceptions" "$all"
  } >"$program.cc"
  compile -fsyntax-only "$program.cc" 2>"$program.errors" || true
  while read -r pattern; do
    echo "$pattern"
    grep -qE "$pattern" "$program.errors"
  done <"$exceptions"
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
