#!/bin/bash
# Tests upgrades from the releases in releases.bash to the programs in CANTLE_BIN. Arguments go to Bats.
# The releases are built from git under build/compat, unless COMPAT_0N0_BIN (for 0.N.0) names
# the bin directory of a build. With --print-040, only prints the directory of 0.4.0.
set -euo pipefail
cd "$(dirname "$0")/../.."

# shellcheck source=test/compat/releases.bash
source test/compat/releases.bash

# The Makefile of this commit compiles releases up to 0.5.0 in larger groups than their own do.
QUICK_MAKEFILE=c3ce5e15
QUICK_ALONE='lib/store/live_page.cc lib/client/op_driver.cc' # their private names would collide in a group

# use_release VARIABLE COMMIT [quick]: sets the variable to the directory with that release's programs.
# A quick build is barely optimised, so it is not suitable for benchmarks.
use_release() {
  local -n bin=$1
  local tree=build/compat/$2${3:+-quick} arguments=(all) program
  if [ -z "${bin:-}" ]; then
    if [ ! -d "$tree" ]; then
      if ! git cat-file -e "$2^{commit}" 2>/dev/null; then
        echo "commit $2 is not in this clone: run git fetch --unshallow, or set $1" >&2
        exit 1
      fi
      mkdir -p "$tree.new"
      git archive "$2" | tar -x -C "$tree.new"
      if [ -n "${3:-}" ] && git merge-base --is-ancestor "$2" "$RELEASE_050"; then
        git archive "$QUICK_MAKEFILE" Makefile .build | tar -x -C "$tree.new"
        sed -i "s,^ALONE :=,& $QUICK_ALONE," "$tree.new/Makefile"
      fi
      mv "$tree.new" "$tree"
    fi
    if [ -n "${3:-}" ]; then
      arguments=('OPT=-Og -w' "$(git show "$2:Makefile" | sed -n 's/^VERSION := /VERSION=/p')")
      for program in "$tree"/cmd/*; do arguments+=("build/release/bin/${program##*/}"); done
      [ ! -d "$tree/lib/api" ] || arguments+=(build/release/lib/libcantle.so.0)
    fi
    # Variables given to the calling make must not change where or how the release is built.
    env -u MAKEFLAGS -u SAN -u TESTING -u CCACHE_DEPEND -u CCACHE_SLOPPINESS \
      make -C "$tree" -j"$(.build/jobs.sh)" "${arguments[@]}"
    bin=$tree/build/release/bin
  fi
  if [ ! -x "$bin/partd" ]; then
    echo "$1=$bin does not contain partd" >&2
    exit 1
  fi
  bin=$(realpath "$bin")
}

if [ "${1:-}" = --print-040 ]; then
  use_release COMPAT_040_BIN "$RELEASE_040" >&2
  echo "$COMPAT_040_BIN"
  exit
fi
use_release COMPAT_040_BIN "$RELEASE_040" quick
use_release COMPAT_050_BIN "$RELEASE_050" quick
use_release COMPAT_060_BIN "$RELEASE_060" quick
use_release COMPAT_070_BIN "$RELEASE_070" quick
use_release COMPAT_090_BIN "$LAST_RELEASE" quick
CANTLE_BIN=$(realpath "${CANTLE_BIN:-build/release/bin}")
export COMPAT_040_BIN COMPAT_050_BIN COMPAT_060_BIN COMPAT_070_BIN COMPAT_090_BIN CANTLE_BIN
status=0
for file in test/compat/*.bats; do
  OLD_PROFILE=1 OLD_VERSION=0.5.0 OLD_COMMIT=$RELEASE_050 OLD_BIN=$COMPAT_050_BIN \
    test/lib/release/bats_file.sh "$@" "$file" || status=$?
done
file=test/compat/upgrade_recent.bats
OLD_VERSION=0.6.0 OLD_COMMIT=$RELEASE_060 OLD_BIN=$COMPAT_060_BIN test/lib/release/bats_file.sh "$@" $file || status=$?
OLD_VERSION=0.7.0 OLD_COMMIT=$RELEASE_070 OLD_BIN=$COMPAT_070_BIN test/lib/release/bats_file.sh "$@" $file || status=$?
OLD_PROFILE=none test/lib/release/bats_file.sh "$@" test/compat/upgrade.bats || status=$?
exit "$status"
