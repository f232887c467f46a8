#!/bin/bash
# bats_file.sh [BATS_FLAG...] FILE: runs one Bats file, and prints its TAP output in one piece.
# The last line is a comment for the progress display of test/run.sh.
# In the release check, a file that has passed with the same inputs counts as one test and does not run.
set -u
# shellcheck source=test/lib/release/results.bash
source "${0%/*}/results.bash"
file=${*: -1} name="$*" own=${*: -1}
if grep -qE '/man\b|README' "$file"; then own+=' man README.md'; fi
key=$(inputs_key "${STAGE:-} $(inputs_key '' "$own")" "$NO_DOCS :!*.bats :!test/unit :!test/sim :!test/fuzz :!test/mutants")
if summary=$(earlier_pass "$name" "$key"); then
  flock "$0" printf '%s\n' "ok - $file $summary" "# finished $file: $summary"
  exit
fi

output=$(mktemp) result=FAILED
trap 'echo "# finished $file: $result (${SECONDS}s)" >>"$output"; flock "$0" cat "$output"; rm "$output"' EXIT
env -u RESULTS -u ONLY_FAILED -u NO_SKIPS bats -F tap -T "$@" >"$output" || exit 1
result=ok
grep -q '^ok .*# skip' "$output" ||
  SAN_REPORTS=${SAN_REPORTS:+$SAN_REPORTS/${file##*/}} record_pass "$name" "$key" "passed on ${CHECKED_COMMIT:-}"
