#!/bin/bash
# Runs the stages of `make release-check` that have not passed on this commit yet.
#
#   test/release.sh TARGET[,VARIABLE=VALUE]...
#
# Each stage's result and log are in build/release-check/COMMIT. A failed stage does not stop the others.
set -euo pipefail
commit=$(git rev-parse HEAD)
results=build/release-check/$commit

require_commit() {
  [[ -z $(git status --porcelain) && $(git rev-parse HEAD) == "$commit" ]] && return
  echo "release-check: the tree differs from commit $commit; commit your changes and run it again" >&2
  exit 1
}

require_commit
mkdir -p "$results"
trap 'exit 130' INT
status=0
for stage in "$@"; do
  IFS=, read -ra arguments <<<"$stage"
  record=$results/${arguments[0]}
  if ! grep -qs '^passed' "$record"; then
    echo "$stage: running; see $record.log"
    began=$SECONDS result=passed
    make --no-print-directory "${arguments[@]}" >"$record.log" 2>&1 || result=failed status=1
    require_commit
    echo "$result in $((SECONDS - began)) s" >"$record"
  fi
  echo "$stage: $(<"$record")"
done
exit "$status"
