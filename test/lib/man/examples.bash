# Extracts examples from the manual pages.
# The release check reruns a Bats file after a change to the manual only if the file mentions "/man", as this path does.
# shellcheck shell=bash

MANUAL=${BASH_SOURCE[0]%/*}/../../../man

# example PAGE HEADING[:N] [OLD NEW]...: prints the displays (.Bd and .Dl) directly under a heading, or only the Nth,
# with each OLD replaced by NEW. A missing OLD is an error, so that an edit cannot point a test at a real host or path.
example() {
  local text name="$1, $2"
  text=$(awk -v wanted="$2" '
    /^\.S[hs] / { heading = substr($0, 5); n = 0 }
    /^\.(Bd|Dl) / { n++ }
    /^\.Ed/ { code = 0 }
    (wanted == heading || wanted == heading ":" n) && (code || sub(/^\.Dl /, ""))
    /^\.Bd / { code = 1 }' "$MANUAL/$1" | sed -e "s/\\\\(aq/'/g" -e 's/\\(dq/"/g; s/\\&//g; s/\\e/\\/g')
  [ -n "$text" ] || fail "$name: no such example" || return
  while (($# > 2)); do
    [[ $text == *"$3"* ]] || fail "$name: the example does not contain '$3'" || return
    text=${text//"$3"/"$4"}
    shift 2
  done
  printf '%s\n' "$text"
}

# run_example PAGE HEADING[:N] [OLD NEW]...: runs a shell example with Bats' `run`. Every command must succeed,
# unless it has a comment such as "# exit status 2".
run_example() {
  example "$@" >example.sh
  # shellcheck disable=SC2016  # expanded when the example runs
  sed -Ei 's/^(.*)# exit status ([0-9]+)$/rc=0; \1|| rc=$?; ((rc == \2))/' example.sh
  run timeout 240 bash -euo pipefail example.sh 3>&-
  assert_success
}
