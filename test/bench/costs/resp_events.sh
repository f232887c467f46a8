#!/bin/bash
# The CPU time of a SET with a TTL under the keyspace events that Spring Session enables, against no events.
# See "Keyspace events" in ../README.md. Exit status 2: the target was missed.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../lib.bash"
sets=${SETS:-30000}

cpu_ticks() {
  local name
  for name in p1 p2 p3 respgate; do cat "/proc/$(cut -d" " -f1 "$work/cluster/run/$name.pid")/stat"; done |
    awk '{ ticks += $14 + $15 } END { print ticks }'
}

# measure CLASSES: prints the microseconds of CPU per SET.
measure() {
  local before
  redis-cli -u "$CANTLE_RESP" -e config set notify-keyspace-events "$1" >/dev/null
  before=$(cpu_ticks)
  redis-benchmark -u "$CANTLE_RESP" -c 64 -n "$sets" -r 20000 -q set 'key:__rand_int__' \
    "__rand_int__$(printf '%088d' 0)" ex 1800 >/dev/null
  echo $((($(cpu_ticks) - before) * 1000000 / $(getconf CLK_TCK) / sets))
}

up --resp
measure '' >/dev/null
for _ in 1 2 3 4 5; do
  measure '' >>"$work/none"
  measure Egx >>"$work/events"
done
paste "$work/events" "$work/none" | sed 's/^/µs per SET with and without events: /'
report 'CPU of SET with a TTL, Egx / no events' "$(median "$work/events")" "$(median "$work/none")" max 1.5
exit "$missed"
