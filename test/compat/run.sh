#!/bin/bash
# Tests an upgrade from the previous release to the programs in CANTLE_BIN. Arguments go to Bats.
# The release is built from git under build/compat, unless COMPAT_BIN names a directory with its programs.
set -euo pipefail
cd "$(dirname "$0")/../.."

readonly RELEASE=a00a156

if [ -z "${COMPAT_BIN:-}" ]; then
  tree=build/compat/$RELEASE
  if [ ! -d "$tree" ]; then
    if ! git cat-file -e "$RELEASE^{commit}" 2>/dev/null; then
      echo "commit $RELEASE is not in this clone: run git fetch --unshallow, or set COMPAT_BIN" >&2
      exit 1
    fi
    mkdir -p "$tree.new"
    git archive "$RELEASE" | tar -x -C "$tree.new"
    mv "$tree.new" "$tree"
  fi
  # Variables given to the calling make must not change where or how the release is built.
  env -u MAKEFLAGS -u SAN -u TESTING -u CCACHE_DEPEND -u CCACHE_SLOPPINESS \
    make -C "$tree" -j"$(nproc)" all
  COMPAT_BIN=$tree/build/release/bin
fi
if [ ! -x "$COMPAT_BIN/partd" ]; then
  echo "COMPAT_BIN=$COMPAT_BIN does not contain partd" >&2
  exit 1
fi
COMPAT_BIN=$(realpath "$COMPAT_BIN")
CANTLE_BIN=$(realpath "${CANTLE_BIN:-build/release/bin}")
export COMPAT_BIN CANTLE_BIN RELEASE
exec bats --timing "$@" test/compat
