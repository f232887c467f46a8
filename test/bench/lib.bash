# shellcheck shell=bash
# Shared by benchmark scripts: a temporary directory `work` with clusters in it, and reports. Exit with "$missed".
# shellcheck disable=SC2034  # used by the scripts
here=$(dirname "$0")
PATH=$(realpath "${CANTLE_BIN:-build/release/bin}"):$PATH
work=$(mktemp -d)
cluster() { cantle-local --dir "$work/cluster" "$@"; }
# shellcheck disable=SC2317  # called by the trap
clean_up() {
  jobs -pr | xargs -r kill
  for dir in cluster other; do cantle-local --dir "$work/$dir" down --purge >/dev/null 2>&1 || true; done
  rm -rf "$work"
}
trap clean_up EXIT
missed=0

up() {
  cluster up --mdservers 1 "$@" >"$work/log" 2>&1 || { cat "$work/log" >&2; exit 1; }
  eval "$(cluster env)"
}
down() { cluster down --purge >/dev/null 2>&1; }
rate_since() { awk -v n="$1" -v began="$2" -v now="$EPOCHREALTIME" 'BEGIN { printf "%d", n / (now - began) }'; }
# [VALUE_BYTES=100] [REPLICATION=quorum] fill TABLE RECORDS [FLAGS OF TABLE CREATE]: prints the rate.
fill() {
  zkctl table create "$1" --replication "${REPLICATION:-quorum}" "${@:3}" >/dev/null
  local began=$EPOCHREALTIME
  seq -f "k%015.0f"$'\t'"$(printf "%0${VALUE_BYTES:-100}d" 0)" 0 $(($2 - 1)) |
    partc load "$1" - --format tsv --timeout 60s >/dev/null
  rate_since "$2" "$began"
}
# count SERVER NAME
count() { "$here/../lib/rpc.py" "$work/cluster/run/$1.sock" status | jq ".counts[] | select(.name == \"$2\") | .value"; }
# settle TABLE SERVER...: flushes the memtables and waits for the merges.
settle() {
  # Reading the records would change the page cache. Releases before 1.0.0 have no flag for that, and do not read them.
  partc verify "$1" --quick --timeout 30m >/dev/null 2>&1 || partc verify "$1" --timeout 30m >/dev/null
  local server deadline=$((SECONDS + 3600))
  for server in "${@:2}"; do
    until [ "$(count "$server" index_merge_bytes)" = 0 ]; do
      ((SECONDS < deadline)) || { echo "$server is still merging after an hour" >&2 && exit 1; }
      sleep 1
    done
  done
}
# Of five rounds.
median() { sort -n "$1" | sed -n 3p; }
# shellcheck disable=SC2034  # `missed` is used by the scripts
# report NAME VALUE BASELINE [min|max TARGET]
report() {
  awk 'BEGIN {
    ratio = ARGV[2] / ARGV[3]; met = ARGC < 5 || (ARGV[4] == "min" ? ratio >= ARGV[5] : ratio <= ARGV[5])
    printf "%-42s %10d / %8d = %5.2f %s %s%s\n", ARGV[1], ARGV[2], ARGV[3], ratio, ARGV[4], ARGV[5], met ? "" : " missed"
    exit !met
  }' "$@" || missed=2
}
# compare_rates TEST SYSTEM BASELINE [TARGET]: reports the ratio of the medians, and the range of the rounds' ratios.
# Each line of $work/results is a JSON object with `test`, `system` and `values`, of which the first is the rate.
compare_rates() {
  local fields
  fields=$(jq -rs --arg test "$1" --arg system "$2" --arg base "$3" '
    def rates($name): map(select(.test == $test and .system == $name) | .values[0]);
    [rates($system), rates($base)] |
    [(.[] | sort | .[length / 2 | floor]), (transpose | map(.[0] / .[1]) | min, max)] | @tsv' "$work/results")
  read -ra fields <<<"$fields"
  report "$(printf '%-30s (%.2f-%.2f)' "$1 / $3" "${fields[@]:2}")" "${fields[@]:0:2}" ${4:+min "$4"}
}
