#!/usr/bin/env bats
# The last release's quick process tests describe its interfaces, so they must pass with the new programs.

@test "the last release's quick tests pass, except those in last_release.exceptions" {
  cd "$BATS_TEST_TMPDIR"
  git -C "$BATS_TEST_DIRNAME/../.." archive "$LAST_RELEASE" | tar -x
  while IFS='|' read -r file name reason; do
    [ -n "$reason" ]
    line=$(grep -nF "@test \"$name" "test/$file" | cut -d: -f1)
    [ "$line" -gt 0 ]
    sed -i "${line}a skip" "test/$file"
  done < <(grep -v '^#' "$BATS_TEST_DIRNAME/last_release.exceptions")
  # These tests require every method and command to be listed, and still check the old ones.
  sed -i 's/"get scan watch"/"get scan watch txn.get"/' test/lib/role_checks.py
  sed -i 's/ table.access"/ table.access table.find"/; s/txn.drain fence/table.create table.drop fence/' test/lib/role_checks.py
  sed -i 's/ link.check"/ link.check txn.drain"/' test/lib/role_checks.py # servers may call it too
  sed -i 's/ unwatch wait"/ unwatch wait waitaof"/' test/lib/rights/denials.py
  sed -i 's/^        check_coverage(.*/        pass/' test/lib/resp/differential.py
  mkdir -p build/release/test
  ln -s "$CANTLE_BIN" build/release/bin
  find "$CANTLE_BIN/../test" -maxdepth 1 -type f -exec ln -s -t build/release/test {} +
  # The inner Bats must inherit nothing from this one.
  env -i HOME="$HOME" LANG="${LANG:-C}" PATH="${PATH//$BATS_LIBEXEC:/}" \
    test/run.sh build/release processes:'!slow,!timed,!full' timed:'!full' 3>&-
}
