#!/bin/bash
# Measures blocking commands on the default table of `cantle-local up --resp`, with three servers and two gateways.
#
#   test/bench/waits/run.sh [SECONDS]     of each measurement; default: 10
#
# * Wake-up time runs from sending a push until a blocked client has the element, so it includes both commits.
# * A busy queue has one producer that pushes one job at a time, and workers that call BLPOP in a loop.
# * CPU time is that of the gateways and partition servers. The idle cost is its increase with 300 blocked clients,
#   each on its own key.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../lib.bash"

up --tcp-only --resp
respgate run --listen "unix:$work/other.sock" >"$work/respgate.log" 2>&1 &
mapfile -t pids < <(echo $! && cut -d ' ' -f 1 "$work"/cluster/run/{respgate,p?}.pid)
until redis-cli -e -s "$work/other.sock" dbsize >/dev/null 2>&1; do
  ((SECONDS < 120)) || { tail "$work/respgate.log" >&2 && exit 1; }
  sleep 0.1
done

PYTHONPATH=$here/../../lib python3 -B "$here/measure.py" "${1:-10}" "$CANTLE_RESP" "unix://$work/other.sock" \
  "${pids[@]}" >"$work/results"
while IFS=$'\t' read -ra row; do report "${row[@]}"; done <"$work/results"
exit "$missed"
