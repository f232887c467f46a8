#!/bin/bash
# require.sh NAME MAJOR COMMAND...: fails unless the command prints a version, such as 16.2.0 or v26.1.0, of at least MAJOR.
set -euo pipefail
name=$1 major=$2 problem='is missing'
shift 2

if [[ $("$@" 2>/dev/null) =~ ^v?(([0-9]+).*) ]]; then
  ((BASH_REMATCH[2] < major)) || exit 0
  problem="is version ${BASH_REMATCH[1]}"
fi
echo "$1 $problem; install $name $major or later, and put it first on PATH" >&2
exit 1
