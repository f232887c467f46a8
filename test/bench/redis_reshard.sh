#!/bin/bash
# Loads DIR/records (TSV) into one of two Redis Cluster primaries, moves all slots to the other, and prints the seconds.
set -euo pipefail
dir=$1 pids=()
trap 'kill "${pids[@]}"; wait' EXIT

read -r -a ports < <(python3 -c '
import socket
print(*(s.getsockname()[1] for s in [socket.create_server(("127.0.0.1", 0)) for _ in range(4)]))')
cli() { redis-cli -h 127.0.0.1 -p "${ports[$1]}" "${@:2}"; }
await() {
  for _ in {1..300}; do
    [[ $(cli "$1" cluster info 2>&1) != *"$2"* ]] || return 0
    sleep 0.1
  done
  echo "Redis server $1 did not report $2 within 30 s" >&2
  return 1
}

for n in 0 1; do
  mkdir "$dir/redis$n"
  redis-server --bind 127.0.0.1 --port "${ports[n]}" --cluster-enabled yes --cluster-port "${ports[n + 2]}" \
    --cluster-allow-replica-migration no --dir "$dir/redis$n" --save '' --appendonly yes --appendfsync always \
    --auto-aof-rewrite-percentage 0 >"$dir/redis$n/log" &
  pids+=($!)
  await "$n" cluster_state
done
cli 0 cluster addslotsrange 0 16383 >/dev/null
cli 0 cluster meet 127.0.0.1 "${ports[1]}" "${ports[3]}" >/dev/null
for n in 0 1; do await "$n" cluster_state:ok; done
sed 's/^/SET /' "$dir/records" | cli 0 --pipe >/dev/null

begun=$EPOCHREALTIME
timeout 600 redis-cli --cluster reshard "127.0.0.1:${ports[0]}" --cluster-from "$(cli 0 cluster myid)" \
  --cluster-to "$(cli 1 cluster myid)" --cluster-slots 16384 --cluster-pipeline 100 --cluster-yes >/dev/null
awk "BEGIN { print $EPOCHREALTIME - $begun }"
[ "$(cli 1 dbsize)" = "$(wc -l <"$dir/records")" ]
