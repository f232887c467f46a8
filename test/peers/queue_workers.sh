#!/bin/bash
# Compares two ways in which Python workers take jobs from one queue: the first record of a transaction's scan, and a
# random one from a snapshot scan. Exit status 2: the target was missed.
#
#   [ROUNDS=3] [WORKERS=8] [SERVERS=3] test/peers/queue_workers.sh [JOBS]     default: 4000
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../bench/lib.bash"
PYTHONPATH=$(dirname "$(command -v partd)")/../python
export PYTHONPATH PYTHONDONTWRITEBYTECODE=1

up --servers "${SERVERS:-3}"
for _ in $(seq "${ROUNDS:-3}"); do
  for system in scan snapshot; do
    /usr/bin/python3 "$here/queue_workers.py" "$system" "${WORKERS:-8}" "${1:-4000}" |
      jq -c --arg system "$system" '{$system, test: "jobs", values: [.]}' >>"$work/results"
  done
done
compare_rates jobs snapshot scan 4
exit "$missed"
