#!/bin/bash
# Runs test programs and prints one closing line: N passed, N failed, N skipped.
#
#   test/run.sh DIR SUITE... [DIR SUITE...]
#
# DIR is a build directory (build/release): what has a slash in it. SUITE is one of
#   unit            every DIR/test/unit_*
#   models[:long]   the exhaustive models of protocol rules; long: with wider bounds
#   sim[:SEEDS]     the simulation, with that many seeds; narrow ones with a quarter of that, from 1 to 2,000
#   large           the simulated loss of a rack, with 300 servers and 30,000 partitions, and 100,000 elections
#   mutants         the simulation's mutants (the build of make test-mutants)
#   conformance     the coordination backends
#   bats[:FILTER]   the Bats files below test/bats; FILTER is a list of tags, such as san or '!slow,!full'
#   faults[:FILTER] the Bats files in test/faults
#   processes[:FILTER]  both in one pool of TEST_JOBS parallel files (default: two per core)
#   timed[:FILTER]  the process tests tagged timed, one at a time and with nothing beside them
# beside=SUITE runs a GoogleTest suite in the background while the next suites run. Models and simulations then use
# only idle CPU time (SCHED_IDLE). Unit and conformance tests have real deadlines, so they keep ordinary priority.
# SLICE=n (0 to 9) limits the process tests to every tenth file that has tests tagged full.
# NO_SKIPS=1 fails the run if a test is skipped. In the release check, programs and files that passed do not run again.
# Output of each suite goes to DIR/test/log/SUITE.log and, where something failed, to stdout.
#
# What a sanitizer says goes to files below DIR/test/log/reports, whoever started the program and whatever becomes of its
# exit status; each of them is a failure.
# shellcheck disable=SC2030,SC2031  # a background suite keeps its own counts
set -uo pipefail
# shellcheck source=test/lib/release/results.bash
source "${0%/*}/lib/release/results.bash"
passed=0 failed=0 skipped=0 dir='' search=$PATH
priority=() program='' waiting=()
# Debian 13 keeps /tmp in memory. The tests write gigabytes, and some need reads that miss the page cache.
[ "$(stat -f -c %T /tmp)" != tmpfs ] || export TMPDIR=${TMPDIR:-/var/tmp}

# From here on the programs of that build.
use_build() {
  dir=$1 log=$1/test/log
  mkdir -p "$log"
  export CANTLE_BIN=$PWD/$dir/bin
  export PATH="$CANTLE_BIN:$search"
  export SAN_REPORTS=$PWD/$log/reports
  rm -rf "$SAN_REPORTS"
  mkdir -p "$SAN_REPORTS"
  # test/lib/cluster.bash gives each Bats file a directory of its own.
  export SAN_FLAGS=exitcode=66:detect_stack_use_after_return=1:second_deadlock_stack=1:history_size=4:print_stacktrace=1
  local tool
  for tool in ASAN LSAN UBSAN TSAN; do export "${tool}_OPTIONS=$SAN_FLAGS:log_path=$SAN_REPORTS/report"; done
  LSAN_OPTIONS+=":suppressions=$PWD/test/support/lsan.supp:print_suppressions=0"
}

# What was reported since use_build.
add_reports() {
  local report n=0
  while IFS= read -r report; do
    n=$((n + 1))
    echo "--- ${report#"$PWD/"}"
    head -n 60 "$report"
  done < <([ -z "$dir" ] || find "$SAN_REPORTS" -type f -name 'report.*' -size +0)
  if [ "$n" != 0 ]; then
    echo "reports:                 $n failed"
    failed=$((failed + n))
  fi
}

add() {
  passed=$((passed + $1)) failed=$((failed + $2)) skipped=$((skipped + $3))
}

# One GoogleTest program.
gtest() {
  local name=$1 out=$log/$1.log start=$SECONDS key summary problems=$((failed + skipped))
  shift
  key=$(inputs_key "${STAGE:-} ${SEEDS:-} $*" "$NO_DOCS :!*.bats")
  if summary=$(earlier_pass "$name" "$key"); then
    printf '%-24s %s\n' "$name:" "$summary"
    add 1 0 0
    return
  fi
  timeout "${SUITE_TIMEOUT:-3000}" "${priority[@]}" "$@" >"$out" 2>&1 &
  program=$!
  wait "$program"
  counted $? "$name" "$out" $((SECONDS - start))
  program=
  ((failed + skipped > problems)) || record_pass "$name" "$key" "passed on ${CHECKED_COMMIT:-}"
}
# Counts from its closing lines; a crash counts as one failure.
counted() {
  local status=$1 name=$2 out=$3 seconds=$4 p f s
  p=$(sed -nE 's/^\[  PASSED  \] ([0-9]+) tests?\.$/\1/p' "$out" | tail -1)
  f=$(sed -nE 's/^\[  FAILED  \] ([0-9]+) tests?, listed below:$/\1/p' "$out" | tail -1)
  s=$(sed -nE 's/^\[  SKIPPED \] ([0-9]+) tests?, listed below:$/\1/p' "$out" | tail -1)
  if [ "$status" != 0 ] && [ "${f:-0}" = 0 ]; then f=1; fi
  add "${p:-0}" "${f:-0}" "${s:-0}"
  printf '%-24s %s passed, %s failed, %s skipped  (%ss)\n' "$name:" "${p:-0}" "${f:-0}" "${s:-0}" "$seconds"
  grep -hE '^(sim: |  skipped: |mutant )' "$out"
  if [ "${f:-0}" != 0 ]; then
    grep -E '^\[  FAILED  \]|Failure|error|violation|CHECK|SUMMARY|<0>' "$out" | head -40
    tail -60 "$out"
  fi
}

# Runs a suite in a subshell, which writes its report to a file. The last line has its counts.
start_beside() {
  local report=$log/${1%%:*}.summary
  printf '%-24s running in the background\n' "${1%%:*}:"
  (
    passed=0 failed=0 skipped=0 waiting=()
    trap stop_children EXIT
    trap 'exit 143' TERM
    [[ $1 == unit || $1 == conformance ]] || priority=(chrt --idle 0)
    run_suite "$1"
    printf '\n%s\n' "$passed $failed $skipped"
  ) >"$report" &
  waiting+=("$! $report")
}
await_beside() {
  local pid report p f s
  while [ "${#waiting[@]}" != 0 ]; do
    read -r pid report <<<"${waiting[0]}"
    if wait "$pid" && read -r p f s < <(tail -n 1 "$report"); then
      sed '$d; /^$/d' "$report"
      add "$p" "$f" "$s"
    else
      echo "a background suite was interrupted; see $report"
      add 0 1 0
    fi
    waiting=("${waiting[@]:1}")
  done
}
stop_children() {
  local job
  for job in $program "${waiting[@]}"; do kill "${job%% *}" 2>/dev/null; done
}
trap stop_children EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# bats_files FILTER DIR...: the files with a test that matches FILTER. Bats would spend 0.1 s on each of the others.
# Files tagged `early` take longest and come first, so that the pool does not end with one of them running alone.
bats_files() {
  find "${@:2}" -name '*.bats' -exec awk -v filter="$1" '
    function has(tag) { return index("," file_tags "," test_tags ",", "," tag ",") }
    function tags() { sub(/.*=/, ""); gsub(/[ \t]/, ""); return $0 }
    FNR == 1 { file_tags = test_tags = "" }
    /^[ \t]*#[ \t]*bats[ \t]+file_tags=/ { file_tags = tags() }
    /^[ \t]*#[ \t]*bats[ \t]+test_tags=/ { test_tags = tags() }
    /^[ \t]*@test/ {
      matches = 1
      for (n = split(filter, wanted, / *, */); n > 0; n--)
        if (wanted[n] ~ /^!/ ? has(substr(wanted[n], 2)) : !has(wanted[n])) matches = 0
      if (matches && !seen[FILENAME]++) print (has("early") ? 0 : FILENAME ~ /faults\// ? 1 : 2), FILENAME
      test_tags = ""
    }' {} + | sort | cut -d' ' -f2-
}

in_slice() {
  if [ -z "${SLICE:-}" ]; then cat; else
    grep -xFf <(LC_ALL=C bats_files 'full,!slow' test/faults test/bats | awk -v n="$SLICE" 'NR % 10 == n')
  fi
}

# show_progress TOTAL: reads the output of bats_file.sh, and prints a line for each finished file.
show_progress() {
  local line n=0
  grep -a --line-buffered '^# finished ' | while read -r line; do echo "[$((++n))/$1]  ${line#'# finished '}"; done
  return 0
}

bats_dir() {
  local name=$1 filter=$2 out=$log/$1.tap start=$SECONDS
  local args=() files
  mapfile -t files < <(bats_files "$filter" "${@:3}" | in_slice)
  [[ -z ${SLICE:-} || ${#files[@]} != 0 ]] || return 0
  [ -n "$filter" ] && args+=(--filter-tags "$filter")
  local jobs=${TEST_JOBS:-$((2 * $(nproc)))}
  printf '%s\n' "${files[@]}" | BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT-300} timeout "${SUITE_TIMEOUT:-3000}" \
    xargs -r -n 1 -P "$jobs" "${0%/*}/lib/release/bats_file.sh" "${args[@]}" 2>"$out.err" |
    tee "$out" | show_progress "${#files[@]}"
  local status=$? p f s
  p=$(grep -E '^ok ' "$out" | grep -cvE '# skip')
  s=$(grep -cE '^ok .*# skip' "$out")
  f=$(grep -cE '^not ok ' "$out")
  if [ "$status" != 0 ] && [ "$f" = 0 ]; then f=1; fi
  if [ "$p" = 0 ] && [ "$f" = 0 ]; then f=1; echo "$name: no test ran"; fi
  add "$p" "$f" "$s"
  printf '%-24s %s passed, %s failed, %s skipped  (%ss)\n' "$name:" "$p" "$f" "$s" $((SECONDS - start))
  grep -E '^ok .*# skip' "$out"
  if [ "$f" != 0 ]; then
    awk '/^not ok /{show=1} /^ok /{show=0} show' "$out" | head -300
    tail -20 "$out.err"
  fi
}

# A temporary directory in memory, if there is room for a few clusters.
memory_dir() {
  local kib
  kib=$(df -k --output=avail /dev/shm 2>/dev/null | tail -n 1)
  if [ -w /dev/shm ] && ((${kib:-0} >= 4 << 20)); then echo /dev/shm; else echo "${TMPDIR:-/tmp}"; fi
}

run_suite() {
  local suite=$1 kind arg t
  kind=${suite%%:*} arg=
  [[ $suite == *:* ]] && arg=${suite#*:}
  case $kind in
    unit) for t in "$dir"/test/unit_*; do [[ -x $t && $t != *.* ]] && gtest "$(basename "$t")" "$t" --gtest_color=no; done ;;
    models) MODELS=$arg gtest models "$dir/test/models" --gtest_color=no ;;
    sim)
      arg=${arg:-1000}
      SEEDS=$arg NARROW_SEEDS=$((arg < 4 ? 1 : arg < 8000 ? arg / 4 : 2000)) gtest sim "$dir/test/sim" --gtest_color=no
      ;;
    large)
      SERVERS=300 PARTITIONS=30000 ELECTIONS=100000 gtest large "$dir/test/sim" --gtest_color=no \
        --gtest_filter='SimRacks.*:QuorumAging.*'
      ;;
    mutants) gtest mutants "$dir/test/sim" --mutants ;;
    conformance) gtest conformance "$dir/test/conformance" --gtest_color=no ;;
    bats | faults) bats_dir "$kind" "$arg" "test/$kind" ;;
    processes) bats_dir "$kind" "$arg" test/faults test/bats ;;
    timed)
      await_beside
      TEST_JOBS=1 bats_dir "$kind" "timed,!tmpfs${arg:+,$arg}" test/faults test/bats
      # The quick suite has none of these.
      if [ -n "$(bats_files "timed,tmpfs${arg:+,$arg}" test/faults test/bats)" ]; then
        TMPDIR=$(memory_dir) TEST_JOBS=1 bats_dir tmpfs "timed,tmpfs${arg:+,$arg}" test/faults test/bats
      fi
      ;;
    *) echo "test/run.sh: unknown suite $suite"; failed=$((failed + 1)) ;;
  esac
}

for suite in "$@"; do
  case $suite in
    */*)
      await_beside
      add_reports
      if [ $# -gt 1 ]; then echo "$suite"; fi
      use_build "$suite"
      ;;
    beside=*) start_beside "${suite#beside=}" ;;
    *) run_suite "$suite" ;;
  esac
done
await_beside
add_reports
if [[ -n ${NO_SKIPS:-} && $skipped != 0 ]]; then
  echo "skipped tests count as failures in this run; provide what they need"
  failed=$((failed + skipped)) skipped=0
fi
echo "$passed passed, $failed failed, $skipped skipped"
[ "$failed" = 0 ] && [ "$passed" -gt 0 ]
