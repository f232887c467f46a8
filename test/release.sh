#!/bin/bash
# Runs the stages of `make release-check` that have not passed with their present inputs.
#
#   test/release.sh TARGET[,VARIABLE=VALUE]...
#
# Results and logs are in build/release-check; see test/lib/release/results.bash. A failed stage does not stop the others.
set -euo pipefail
# shellcheck source=test/lib/release/results.bash
source "${0%/*}/lib/release/results.bash"
CHECKED_COMMIT=$(git rev-parse --short HEAD)
export CHECKED_COMMIT STAGE
RESULTS=$PWD/build/release-check

# Each stage lists what it does not read, so that a new file counts as an input.
inputs() {
  case $1 in
    lint) echo . ;;
    test-full | test-clean-root) echo ':!.ci :!test/*.md :!lib/README.md' ;;
    test-deb | test-deb-trixie | test-dist | test-image) echo ':!.ci :!test/*.md :!lib/README.md :!*.bats :!test/unit :!test/sim' ;;
    test-wheel) echo ':!.ci :!test/*.md :!*.bats :!test/unit :!test/sim' ;;
    test-compat | test-soak) echo "$NO_DOCS :!test/bats :!test/unit :!test/sim" ;;
    test-drill | test-mutants | fuzz) echo "$NO_DOCS :!*.bats" ;;
    *) echo "$NO_DOCS" ;;
  esac
}

require_commit() {
  is_unchanged && return
  echo "release-check: the tree differs from commit $CHECKED_COMMIT; commit your changes and run it again" >&2
  exit 1
}

require_commit
mkdir -p "$RESULTS"
trap 'exit 130' INT
status=0
for STAGE in "$@"; do
  IFS=, read -ra arguments <<<"$STAGE"
  name=${arguments[0]} log=$RESULTS/${arguments[0]}.log
  key=$(inputs_key "$STAGE" "$(inputs "$name")")
  if ! summary=$(earlier_pass "$name" "$key"); then
    echo "$STAGE: running; see $log"
    began=$SECONDS result=passed
    RESULTS=$RESULTS/$name make --no-print-directory "${arguments[@]}" >"$log" 2>&1 || result=failed status=1
    require_commit
    summary="$result on $CHECKED_COMMIT in $((SECONDS - began)) s${ONLY_FAILED:+, without the files that passed earlier}"
    [ $result = failed ] || record_pass "$name" "${ONLY_FAILED:+partial-}$key" "$summary"
  fi
  echo "$STAGE: $summary"
done
exit "$status"
