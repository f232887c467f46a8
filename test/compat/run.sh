#!/bin/bash
# Tests upgrades from the last release to the programs in CANTLE_BIN. Arguments go to Bats.
# That release is built from git under build/compat, unless OLD_BIN names the bin directory of a build.
# With --print-bin, only prints that directory.
set -euo pipefail
cd "$(dirname "$0")/../.."

# shellcheck source=test/compat/releases.bash
source test/compat/releases.bash

if [ -z "${OLD_BIN:-}" ]; then
  tree=build/compat/$LAST_RELEASE
  if [ ! -d "$tree" ]; then
    if ! git cat-file -e "$LAST_RELEASE^{commit}" 2>/dev/null; then
      echo "commit $LAST_RELEASE is not in this clone: run git fetch --unshallow, or set OLD_BIN" >&2
      exit 1
    fi
    mkdir -p "$tree.new"
    git archive "$LAST_RELEASE" | tar -x -C "$tree.new"
    mv "$tree.new" "$tree"
  fi
  # Variables given to the calling make must not change the release's build.
  env -u MAKEFLAGS -u SAN -u TESTING -u DEBUG make -C "$tree" >&2
  OLD_BIN=$tree/build/release/bin
fi
if [ ! -x "$OLD_BIN/partd" ]; then
  echo "OLD_BIN=$OLD_BIN does not contain partd" >&2
  exit 1
fi
OLD_BIN=$(realpath "$OLD_BIN")
if [ "${1:-}" = --print-bin ]; then
  echo "$OLD_BIN"
  exit
fi

CANTLE_BIN=$(realpath "${CANTLE_BIN:-build/release/bin}")
export OLD_BIN CANTLE_BIN
status=0
for file in test/compat/*.bats; do test/lib/release/bats_file.sh "$@" "$file" || status=$?; done
exit "$status"
