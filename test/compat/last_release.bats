#!/usr/bin/env bats
# A program that follows the last release's documentation keeps working. That release's own tests extract the examples
# from its README and manual, and here they run them with the new programs.

@test "the examples in the documentation of $LAST_VERSION run" {
  local file failed=''
  cd "$BATS_TEST_TMPDIR"
  git -C "$BATS_TEST_DIRNAME/../.." archive "$LAST_RELEASE" | tar -x
  # The examples use this release's Python package and library.
  rm -r lib/api/python/cantle
  ln -s "$(realpath "$CANTLE_BIN/../python/cantle")" lib/api/python
  # A test of an example reads a checkpoint, which needs the step in cantle-upgrade(7). The example itself is unchanged.
  sed -i -e '0,/^import /s//import cantle\n&/' -e 's/("checkpoint",)/cantle.checkpoint_key(&)/' \
    test/library/python/test_example.py
  for file in manual manual/programs txn clients/python gateways/httpgate gateways/respgate portable/testing \
    recovery/procedures security/tls; do
    # The inner Bats must inherit nothing from this one.
    env -i HOME="$HOME" LANG="${LANG:-C}" PATH="${PATH//$BATS_LIBEXEC:/}" TMPDIR="${TMPDIR:-/tmp}" CANTLE_BIN="$CANTLE_BIN" \
      bats --filter 'example|tutorial|README' "test/bats/$file.bats" 3>&- >results ||
      failed+=" $file"
    cat results
    grep -q '^ok' results || failed+=" $file"
  done
  [ -z "$failed" ] || { echo "failed:$failed" && false; }
}
