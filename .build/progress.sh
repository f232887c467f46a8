#!/bin/bash
# Runs a make command so that its compile rule prints [n/total].
#
#   progress.sh MAKE ARGUMENT...
set -eu
BUILD_DONE=$(mktemp)
trap 'rm -f "$BUILD_DONE"' EXIT
BUILD_TOTAL=$("$@" --dry-run 2>/dev/null | grep -c '  CXX   ' || true)
export BUILD_DONE BUILD_TOTAL
"$@"
