#!/bin/bash
# Compares respgate with a replicated Redis under redis-benchmark. See "Redis gateway" in README.md.
#
#   test/bench/resp.sh [REQUESTS [IDLE_CONNECTIONS]]     default: 200000 10000
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
PATH=${CANTLE_BIN:-$here/../../build/release/bin}:$PATH
requests=${1:-200000} idle=${2:-10000}
work=$(mktemp -d)
redis_pids=()
declare -A rate
cleanup() {
  [ $? = 0 ] || tail -n 12 "$work"/*.log >&2 || true
  [ "${#redis_pids[@]}" = 0 ] || kill -KILL "${redis_pids[@]}" || true
  cantle-local --dir "$work/cluster" down >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT
cd "$work"

# measure SYSTEM URL. redis-benchmark fails at the first error reply.
measure() {
  local depth operation p50 p99
  for depth in 1 16; do
    for operation in set get; do
      redis-benchmark -u "$2" -t "$operation" -n "$requests" -c 64 -P "$depth" -r 10000 -d 100 --csv >benchmark.log
      IFS=, read -r _ "rate[$1.$operation.$depth]" _ _ p50 _ p99 _ < <(tail -n 1 benchmark.log | tr -d '"')
      printf '%-9s %-3s -P %-2s %11.0f %8s %8s\n' "$1" "$operation" "$depth" "${rate[$1.$operation.$depth]}" "$p50" "$p99"
    done
  done
}

printf '%-19s %11s %8s %8s\n' '' requests/s 'p50 ms' 'p99 ms'
mapfile -t ports < <(python3 -c '
import socket
for s in [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]: print(s.getsockname()[1])')
role=(--repl-diskless-sync-delay 0)
for port in "${ports[@]}"; do
  mkdir "$port"
  redis-server --bind 127.0.0.1 --port "$port" --dir "$port" --save '' --appendonly yes --appendfsync always \
    "${role[@]}" >"redis$port.log" 2>&1 &
  redis_pids+=($!)
  role=(--replicaof 127.0.0.1 "${ports[0]}")
done
until [ "$(redis-cli -p "${ports[0]}" info replication 2>&1 | grep -c state=online)" = 2 ]; do
  ((SECONDS < 60))
  sleep 0.1
done
measure redis "redis://127.0.0.1:${ports[0]}"
{ kill -KILL "${redis_pids[@]}" && wait; } 2>/dev/null
redis_pids=()

cantle-local --dir cluster up --mdservers 1 --tcp-only >up.log 2>&1
eval "$(cantle-local --dir cluster env)"
zkctl table create resp --keyspace hash --buckets "${BUCKETS:-1}" --replication quorum --replicas 3 \
  --option redis_format=2 >>up.log 2>&1
cantle-local up --resp --respgate-arg --max-connections=$((idle + 100)) >>up.log 2>&1
eval "$(cantle-local env)"
measure respgate "$CANTLE_RESP"

for case in {set,get}.{1,16}; do
  awk -v name="${case/./ -P }" -v ours="${rate[respgate.$case]}" -v theirs="${rate[redis.$case]}" \
    'BEGIN { printf "%s: %.2f x Redis\n", name, ours / theirs }'
done

ulimit -n $((idle + 100))
PYTHONPATH=$here/../lib python3 -B - "$CANTLE_RESP" "$idle" "$(cut -d' ' -f1 cluster/run/respgate.pid)" <<'END'
import re, sys
from resp import Connection
url, count, pid = sys.argv[1:]
connections = []
for _ in range(int(count)):
    connections.append(Connection(url))
    assert connections[-1].call("ping") == ("+", b"PONG")
kib = int(re.search(r"VmRSS:\s*(\d+)", open(f"/proc/{pid}/status").read())[1])
print(f"respgate with {count} idle connections: {kib / 1024:.1f} MiB")
END
