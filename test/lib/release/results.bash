# The records that let the release check skip what has passed. Each holds a hash of the inputs, and a summary.
# RESULTS is their directory; without it, nothing is recorded. ONLY_FAILED=1 also accepts a pass with other inputs.
# shellcheck shell=bash

export NO_DOCS=':!man :!*.md :!.ci'

# inputs_key SETTINGS 'PATHSPEC...': hashes the settings and the committed files that match.
inputs_key() {
  [ -n "${RESULTS:-}" ] || return 0
  { echo "$1" && xargs git ls-files --stage -- <<<"$2"; } | sha256sum | cut -c -32
}

# earlier_pass NAME KEY: prints its summary, or fails and forgets an outdated record.
earlier_pass() {
  local key summary record=${RESULTS:-}/${1//\//_}.passed
  [[ -n ${RESULTS:-} && -f $record ]] || return 1
  if read -r key summary <"$record" && [[ $key == "$2" || -n ${ONLY_FAILED:-} ]]; then
    echo "$summary"
  else
    rm "$record"
    return 1
  fi
}

is_unchanged() { [[ -z $(git --no-optional-locks status --porcelain) && $(git rev-parse --short HEAD) == "${CHECKED_COMMIT:?}" ]]; }

# record_pass NAME KEY SUMMARY: does nothing after an edit to the tree, or while there is a sanitizer report.
record_pass() {
  [ -n "${RESULTS:-}" ] && is_unchanged || return 0
  [[ -z ${SAN_REPORTS:-} || -z $(find "$SAN_REPORTS" -maxdepth 1 -name 'report.*' -size +0 2>/dev/null) ]] || return 0
  mkdir -p "$RESULTS"
  echo "$2 $3" >"$RESULTS/${1//\//_}.passed"
}
