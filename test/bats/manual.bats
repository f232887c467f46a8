#!/usr/bin/env bats
# The manual matches the programs, and its examples run.
# bats file_tags=early

load ../lib/cluster
load shell/help

setup() {
  ROOT=$(cd "$BATS_TEST_DIRNAME/../.." && pwd)
  unset CANTLE_COORD CANTLE_CLUSTER CANTLE_LOCAL_DIR
  cd "$BATS_TEST_TMPDIR" || return
}

teardown() { own_cluster_down; }

# help_terms PROGRAM [SUBCOMMAND...]: prints the flags and subcommands in --help, recursively, one per line.
help_terms() {
  local help subcommand
  help=$(full_help "$@") || return
  described_flags <<<"$help"
  while read -r subcommand; do
    echo "$subcommand"
    help_terms "$@" "$subcommand" || return
  done < <(described_subcommands <<<"$help")
}

# page_terms: prints the words that the mdoc on stdin marks up as flags or commands. Prose does not count.
page_terms() {
  awk '/^\./ {
    sub(/^\./, "")
    for (i = 1; i <= NF; i++) {
      if ($i ~ /^[A-Z][a-z]$/) macro = $i
      else if (macro == "Fl") print "-" $i
      else if (macro == "Cm") print $i
    }
  }'
}

# undocumented PROGRAM PAGE: prints the terms in --help that are neither in PAGE nor among the global flags.
undocumented() {
  help_terms "$1" >help.terms || return
  grep -q '^--' help.terms && grep -q '^[a-z]' help.terms || echo "(cannot parse --help)"
  page_terms <"$2" >page.terms || return
  sed -n '/^\.Ss Global flags/,/^\.Sh EXIT STATUS/p' "$ROOT/man/cantle.7" | page_terms >>page.terms
  echo --list-crash-points >>page.terms # test builds only
  comm -23 <(sort -u help.terms) <(sort -u page.terms)
}

# tutorial_commands SECTIONS [SUBSECTION]: prints the commands of the sections that match, except those in SUBSECTION.
# Every command must succeed, unless a comment gives its exit status.
tutorial_commands() {
  awk -v wanted="$1" -v skip=".Ss ${2:-}" '/^\.Sh / { section = $0 } /^\.S[sh] / { part = $0 } /^\.Ed/ { code = 0 }
    code && section ~ wanted && part != skip; /^\.Bd/ { code = 1 }' "$ROOT/man/cantle-tutorial.7" |
    sed -E -e 's/\\e/\\/g' -e 's/^(.*)# exit status ([0-9]+)$/rc=0; \1|| rc=$?; ((rc == \2))/'
}

# run_tutorial SUBSECTION: runs the cluster by hand without SUBSECTION, with a free port.
# The wait for the load must be short.
run_tutorial() {
  cat >tutorial.sh <<'END'
set -euxo pipefail
trap '[ $? = 0 ] || { tail -n 20 log/* || :; kill -KILL $(jobs -pr); exit 1; }' EXIT
trap 'trap "" TERM INT; exit 1' TERM INT # timeout signals twice, which could interrupt the cleanup
END
  tutorial_commands 'BY HAND' "$1" |
    sed -e 's/^wait .load$/SECONDS=0; &; ((SECONDS < 60))/' -e "s/^port=.*/port=$(free_port)/" >>tutorial.sh
  # The trace has 180,000 lines, which would take Bats' assertions minutes.
  TMPDIR=$BATS_TEST_TMPDIR timeout -k 20 240 bash tutorial.sh >trace 2>&1 3>&- || { tail -n 300 trace && return 1; }
  grep -q '^new+' trace # the value, then the trace of the next command
  grep -qx 'visits: 2' trace
}

@test "every subcommand and flag in --help is in the program's manual page" {
  local program
  for program in $(user_programs); do
    undocumented "$program" "$ROOT/man/$program".[18] >missing
    sed "s/^/$program: /" missing >>report
  done
  assert_equal "$(<report)" ''
}

# bats test_tags=full
@test "a nested subcommand or flag that is missing from a page is detected" {
  sed 's/ -stay//; s/ recover//' "$ROOT/man/zkctl.8" >page
  run -0 undocumented zkctl page
  assert_line -- --stay
  assert_line recover
}

@test "the README's example runs" {
  # shellcheck disable=SC2034  # read by own_cluster_down
  CLUSTER_DIR=$PWD/cantle-local.d
  awk '/^## / { section = $2 } /^```/ { code = !code; next } code && section == "Example"' "$ROOT/README.md" >example.sh
  run bash -eu example.sh
  assert_success
  assert_line --regexp '2024-001.*apples'
  assert_line --regexp '2025-001.*pears'
}

@test "the tutorial's first record and shell recipes run" {
  # shellcheck disable=SC2034  # read by own_cluster_down
  CLUSTER_DIR=$PWD/cantle-local.d
  tutorial_commands 'FIRST RECORD' | head -n 5 | grep -q '^partc put'
  tutorial_commands 'FIRST RECORD|SHELL RECIPES' >printed.sh
  # After the queue's two workers, one worker runs ten more jobs. The numbers pass 9, which tests the padding.
  sed -n '/^for job in/,/^done/p' printed.sh | sed 's/invoice reminder/{3..12}/' >one_worker.sh
  echo 'work >one_worker.out' >>one_worker.sh
  sed '/^work & work/r one_worker.sh' printed.sh >recipes.sh
  run -0 timeout 120 bash -euo pipefail recipes.sh 3>&-
  assert_output --partial '3 apples'
  assert_line 'visits: 1'
  assert_line 'writing the report'
  assert_equal "$(grep ^sending <<<"$output" | sort | xargs)" 'sending invoice sending reminder'
  assert_equal "$(<one_worker.out)" "$(printf 'sending %s\n' {3..12})"
  assert_equal "$(grep ^changed: <<<"$output")" 'changed: 2027-002'
  assert_equal "$(grep ^partitions: <<<"$output" | xargs)" 'partitions: 2 partitions: 1'
}

@test "the tutorial runs with embedded coordination" {
  run_tutorial 'ZooKeeper coordination'
}

# bats test_tags=full
@test "the tutorial runs with ZooKeeper" {
  # shellcheck source=test/lib/zk.sh
  source "$ROOT/test/lib/zk.sh"
  zk_have || skip "needs Java and ZooKeeper"
  run_tutorial 'Embedded coordination'
}

# broken_references FOLDER: prints each Xr in FOLDER's pages that names a page of cantle which is not there.
broken_references() {
  local name section
  sed -n '/^\.[A-Z]/p' "$1"/*.[1-8] | grep -oP '\bXr \K\S+ \S+' | sort -u | while read -r name section; do
    [[ $name == *cantle* || -d $ROOT/cmd/$name ]] || continue
    [ -f "$1/$name.$section" ] || echo "$name($section)"
  done
}

# A user should be able to read the whole manual. Mechanisms and stored formats belong in lib/design.
@test "the manual has at most 50,000 source words" {
  words=$(cat "$ROOT"/man/* | wc -w)
  ((words <= 50000)) || fail "man/ has $words words; shorten a page"
}

@test "every reference to a page of cantle resolves" {
  run -0 broken_references "$ROOT/man"
  assert_output ''
}

@test "a reference to a missing page or a wrong section is detected" {
  printf '%s\n' '.Xr partc 1 ,' '.Pq Xr cantle-missing 7' '.Xr ssh 1 , Xr partc 8' >partc.1
  run -0 broken_references .
  assert_output $'cantle-missing(7)\npartc(8)'
}
