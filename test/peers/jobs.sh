#!/bin/bash
# Runs no-op BullMQ jobs through one and two gateways, and on Valkey or Redis. `make queue-deps` installs BullMQ.
#
#   [ROUNDS=3] [WORKERS='1 8 32'] [GATEWAYS='1 2'] test/peers/jobs.sh [JOBS]     default: 2000
#
# One Node.js process has as many producers as workers, each with one job in flight. With two gateways they alternate,
# and a single worker uses another gateway than its producer. The table has 16 buckets and three replicas. The peer is
# one server that syncs every write. CPU time is the sum over servers and gateways. Journal bytes are those of one
# replica, or of the append-only file. Figures are medians of alternating rounds. Exit status 2: a target was missed.
# With far fewer jobs, the warm-up of Node.js dominates and moves every ratio towards 1.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../bench/lib.bash"
# shellcheck source=test/lib/ports.sh
source "$here/../lib/ports.sh"
export NODE_PATH=${NODE_PATH:-$here/../../build/node/node_modules}
job_count=${1:-2000}
read -ra worker_counts <<<"${WORKERS:-1 8 32}"
gateways=${GATEWAYS:-1 2}
[[ $gateways =~ ^1( 2)?$ ]] || { echo "GATEWAYS is '$gateways'; use 1 or '1 2'" >&2 && exit 64; }
peer=$(command -v "${REDIS_SERVER:-valkey-server}" || command -v redis-server)

# costs SYSTEM: its CPU microseconds and journal bytes so far, one per line.
costs() {
  if [ "$1" = "${peer##*/}" ]; then
    "$here/../bench/costs/costs.py" "$peer_pid" | jq '.[0]'
    redis-cli -u "$peer_url" info persistence | grep -oP '^aof_current_size:\K\d+'
  else
    "$here/../bench/costs/costs.py" "${cantle_pids[@]}" | jq '.[0]'
    count p1 journal_written_bytes
  fi
}

# measure SYSTEM WORKERS URL...
measure() {
  { costs "$1" && node "$here/jobs.js" "$job_count" "${@:2}" && costs "$1"; } |
    jq -sc --arg system "$1" --argjson workers "$2" --argjson jobs "$job_count" \
      '{$system, $workers, test: "\($workers) workers", values: [.[2], (.[3] - .[0]) / $jobs, (.[4] - .[1]) / $jobs]}' \
      >>"$work/results"
}

port=$(free_port 2)
peer_url=redis://127.0.0.1:$port second=127.0.0.1:$((port + 1))
"$peer" --bind 127.0.0.1 --port "$port" --dir "$work" --save '' --appendonly yes --appendfsync always \
  --auto-aof-rewrite-percentage 0 >"$work/peer.log" 2>&1 &
peer_pid=$!
up --tcp-only --resp
respgate run --listen "$second" >"$work/respgate.log" 2>&1 &
echo $! >"$work/respgate.pid"
mapfile -t cantle_pids < <(cut -d' ' -f1 "$work/respgate.pid" "$work"/cluster/run/*.pid)
for url in "$peer_url" "$CANTLE_RESP" "redis://$second"; do
  until redis-cli -e -u "$url" dbsize >/dev/null 2>&1; do
    ((SECONDS < 120)) || { tail "$work"/*.log >&2 && exit 1; }
    sleep 0.1
  done
done

for _ in $(seq "${ROUNDS:-3}"); do
  for workers in "${worker_counts[@]}"; do
    measure "${peer##*/}" "$workers" "$peer_url"
    measure 'one gateway' "$workers" "$CANTLE_RESP"
    [ "$gateways" = 1 ] || measure 'two gateways' "$workers" "$CANTLE_RESP" "redis://$second"
  done
done

jq -rs '["WORKERS", "JOBS/S", "CPU US/JOB", "JOURNAL BYTES/JOB", "SYSTEM"],
  (group_by([.workers, .system])[] |
    [.[0].workers, (map(.values) | transpose[] | sort | .[length / 2 | floor] | round), .[0].system]) |
  @tsv' "$work/results" | expand -t 9,17,29,48
printf '\nOne gateway against the peer, and two against one: the range of the rounds, and the ratio of the medians\n'
for workers in "${worker_counts[@]}"; do
  compare_rates "$workers workers" 'one gateway' "${peer##*/}" 0.6
  [ "$gateways" = 1 ] || compare_rates "$workers workers" 'two gateways' 'one gateway' 0.8
done
exit "$missed"
