#!/bin/bash
# Compares the Python package with redis-py through respgate, and with python3-etcd3 on etcd.
# See "Python" in ../bench/README.md. Exit status 2: a target was missed.
#
#   [ROUNDS=3] [THREADS='1 8'] test/peers/python_client.sh [SECONDS]     default: 2
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../bench/lib.bash"
# shellcheck source=test/bench/etcd.bash
source "$here/../bench/etcd.bash"
here=$(realpath "$here")
PYTHONPATH=$(dirname "$(command -v partd)")/../python
export PYTHONPATH PYTHONDONTWRITEBYTECODE=1
read -ra thread_counts <<<"${THREADS:-1 8}"

cd "$work"
up --tcp-only --resp
zkctl table create native --keyspace hash >/dev/null
etcd_up
until leader=$(etcd_leader 2>/dev/null) && [ -n "$leader" ]; do
  ((SECONDS < 120)) || { tail e?.log >&2 && exit 1; }
  sleep 0.1
done
declare -A addresses=([cantle]=$CANTLE_LOCAL_ENDPOINTS [redis]=$CANTLE_RESP [etcd]=${urls[leader]})

for _ in $(seq "${ROUNDS:-3}"); do
  for threads in "${thread_counts[@]}"; do
    for test in get put; do
      for system in cantle redis etcd; do
        /usr/bin/python3 "$here/python_client.py" "$system" "${addresses[$system]}" "$test" "$threads" "${1:-2}" |
          jq -c --arg system "$system" --arg test "$test, $threads threads" '{$system, $test, values: [.]}' >>results
      done
    done
  done
done

echo 'The range of the rounds, and the ratio of the medians, per second'
for threads in "${thread_counts[@]}"; do
  for test in get put; do
    compare_rates "$test, $threads threads" cantle redis 1
    compare_rates "$test, $threads threads" cantle etcd 3
  done
done
exit "$missed"
