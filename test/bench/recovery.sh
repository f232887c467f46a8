#!/bin/bash
# Measures what archives and mirrors cost their source, their lag and their memory.
#
#   [CANTLE_BIN=build/release/bin] test/bench/recovery.sh
#
# It uses 100,000 records and archives an instant every second; rates are medians of five alternating 3 s rounds. The
# pause is for 1,000 puts per second on 1,024 partitions, and includes stalls of the machine. Lag is sampled five times
# a second during 20 s of 10,000 puts per second, with the standby on the same CPUs.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
. "$(dirname "$0")/lib.bash"

# within SECONDS COMMAND...
within() {
  local deadline=$((SECONDS + $1))
  until "${@:2}" >/dev/null 2>&1; do
    ((SECONDS < deadline)) || { echo "waited $1 s for: ${*:2}" >&2 && exit 1; }
    sleep 0.1
  done
}
peak_kib() { awk '$1 == "VmHWM:" { print $2 }' "/proc/$1/status"; }
report_memory() { report "$1: peak KiB / 200 MiB" "$2" 204800 max 1; }

# compare TABLE FIELD BENCH FLAGS...: five rounds of puts without and with an archive, into the files `off` and `on`.
compare() {
  local archiver
  puts() { partc bench put "$1" --json --duration 3s "${@:3}" | jq ".$2 | round"; }
  rm -f "$work"/{off,on,peak}
  for _ in 1 2 3 4 5; do
    puts "$@" >>"$work/off"
    rm -rf "$work/archive"
    partc archive "$work/archive" "$1" --once >/dev/null
    partc archive "$work/archive" "$1" --interval 1s &
    archiver=$!
    sleep 1
    puts "$@" >>"$work/on"
    peak_kib $archiver >>"$work/peak"
    kill $archiver
    wait $archiver || true
  done
}

lag_ms() {
  local instant
  instant=$(partc mirror status "$work/mirror" --json | jq -r 'select(.tables == 1) | .instant')
  [ -n "$instant" ] && echo $(($(date +%s%3N) - $(date -d "$instant" +%s%3N)))
}

up --servers 3
fill t 100000 >/dev/null
compare t operations_per_second --connections 16 --in-flight 16
report "puts with an archive / without" "$(median "$work/on")" "$(median "$work/off")" min 0.9
report_memory archive "$(sort -n "$work/peak" | tail -n 1)"
/usr/bin/time -f %M -o "$work/peak" partc restore "$work/archive" --as restored >/dev/null
report_memory restore "$(<"$work/peak")"

cantle-local --dir "$work/other" up --servers 3 --mdservers 1 >/dev/null 2>&1
standby=$(eval "$(cantle-local --dir "$work/other" env)" && echo "$CANTLE_COORD")
partc mirror run "$work/mirror" t --from "$CANTLE_COORD" --coord "$standby" &
mirror=$!
within 60 lag_ms
partc bench put t --connections 16 --in-flight 16 --rate 10000 --duration 20s --json >"$work/puts" &
while sleep 0.2 && [ ! -s "$work/puts" ]; do lag_ms; done >"$work/lag"
report "puts beside the mirror / 10,000" "$(jq '.operations_per_second | round' "$work/puts")" 10000 min 0.95
report "longest mirror lag in ms / 2 s" "$(sort -n "$work/lag" | tail -n 1)" 2000 max 1
report_memory mirror "$(peak_kib $mirror)"
kill $mirror
cantle-local --dir "$work/other" down --purge >/dev/null 2>&1

fill many 100000 --keyspace hash --buckets 1024 >/dev/null
compare many longest_gap_ms --connections 4 --in-flight 16 --rate 1000
report "longest pause in ms with instants / 20" "$(median "$work/on")" 20 max 1
report "the same / without instants" "$(median "$work/on")" "$(median "$work/off")"
exit "$missed"
