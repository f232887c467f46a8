#!/bin/bash
# version.sh VERSION: fails if the tree has a format that the last release lacks, and VERSION is not newer.
set -euo pipefail
# shellcheck source=test/compat/releases.bash
source test/compat/releases.bash
if dpkg --compare-versions "$1" gt "$LAST_VERSION"; then exit; fi
formats() { git grep -ohP '\bk\w*(Format|LayoutVersion)\w* = \d+' "$@" -- lib cmd | sort -u; }
released=$(formats "$LAST_RELEASE")
if formats | grep -vxF "$released"; then
  echo "these formats are newer than release $LAST_VERSION, but the version is $1; raise VERSION in the Makefile" >&2
  exit 1
fi
