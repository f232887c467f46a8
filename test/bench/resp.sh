#!/bin/bash
# Compares respgate with Valkey or Redis, and with Kvrocks if it is on PATH. See "Redis gateway" in README.md.
#
#   [ROUNDS=3] [DURATION=2s] [BUCKETS='16 256'] [ROWS='MGET,GET -P 16'] [IDLE_CONNECTIONS=10000] test/bench/resp.sh
#
# rounds.bash defines the rows; the default is all. With ROWS, idle connections are measured only if IDLE_CONNECTIONS
# is set. The targets apply to the first of BUCKETS. Exit status 2: a target was missed.
set -euo pipefail
# shellcheck source=test/bench/rounds.bash
source "$(dirname "$0")/rounds.bash"
# shellcheck source=test/lib/ports.sh
source "$here/../lib/ports.sh"
[ $# = 0 ] || { echo "$0 takes no arguments; set ROUNDS, DURATION, BUCKETS, ROWS or IDLE_CONNECTIONS" >&2 && exit 64; }
duration=${DURATION:-2s} idle=${IDLE_CONNECTIONS:-${ROWS:+0}} idle=${idle:-10000}
read -ra bucket_counts <<<"${BUCKETS:-16 256}"
declare -A valkey_targets=(['SET -P 16']=0.5)
declare -A kvrocks_targets=([SET]=1.5 ['SET -P 16']=1.5 [GET]=1.5 ['GET -P 16']=1.3 [MGET]=1.2 [HSET]=1.5)
peers=("$(command -v "${REDIS_SERVER:-valkey-server}" || command -v redis-server)")
if kvrocks=$(command -v "${KVROCKS:-kvrocks}"); then peers+=("$kvrocks"); fi

# measure_peer PROGRAM: a primary and two replicas, all of which sync every write.
measure_peer() {
  local primary port servers=() deadline=$((SECONDS + 60))
  local flags=() options=('save ""' 'appendonly yes' 'appendfsync always' 'repl-diskless-sync-delay 0')
  if [ "$1" = "$kvrocks" ]; then flags=(-c) options=('rocksdb.write_options.sync yes'); fi
  primary=$(free_port 3)
  for port in "$primary" $((primary + 1)) $((primary + 2)); do
    mkdir -p "$work/peer/$port"
    printf '%s\n' 'bind 127.0.0.1' "port $port" "dir $work/peer/$port" "${options[@]}" >"$work/peer/$port.conf"
    [ "$port" = "$primary" ] || echo "slaveof 127.0.0.1 $primary" >>"$work/peer/$port.conf"
    LD_PRELOAD='' "$1" "${flags[@]}" "$work/peer/$port.conf" >"$work/peer/$port.log" 2>&1 &
    servers+=($!)
    until [[ $(redis-cli -p "$port" info replication 2>&1) =~ role:master|master_link_status:up ]]; do
      ((SECONDS < deadline)) || { tail "$work"/peer/*.log >&2 && exit 1; }
      sleep 0.1
    done
  done
  system=${1##*/} measure_redis "redis://127.0.0.1:$primary" "$duration"
  # Every system gets the same keys and requests, so one count of misses covers them all.
  if [ "$1" != "$kvrocks" ] && [[ $(redis-cli -p "$primary" info stats) != *$'keyspace_misses:0\r'* ]]; then
    echo 'a row read keys that do not exist; load them in measure_redis' >&2 && exit 1
  fi
  { kill -KILL "${servers[@]}" && wait "${servers[@]}"; } 2>/dev/null || true
  rm -r "$work/peer"
}

for _ in $(seq "${ROUNDS:-3}"); do
  for peer in "${peers[@]}"; do measure_peer "$peer"; done
  for buckets in "${bucket_counts[@]}"; do
    up_resp "$buckets"
    system="respgate, $buckets buckets" measure_redis "$CANTLE_RESP" "$duration"
    down
  done
done
print_medians "${peers[-1]##*/}"
ours="respgate, ${bucket_counts[0]} buckets"
printf '\n%s: the range of the rounds, and the ratio of the medians\n' "$ours"
for row in "${redis_rows[@]}"; do
  compare_rates "$row" "$ours" "${peers[0]##*/}" "${valkey_targets[$row]:-}"
  [ -z "$kvrocks" ] || compare_rates "$row" "$ours" "${kvrocks##*/}" "${kvrocks_targets[$row]:-}"
done
[ -n "$kvrocks" ] || echo 'kvrocks is not on PATH, so its targets were not checked'

[ "$idle" != 0 ] || exit "$missed"
up_resp 16 --respgate-arg --max-connections=$((idle + 100))
ulimit -n $((idle + 100))
PYTHONPATH=$here/../lib python3 -B - "$CANTLE_RESP" "$idle" "$(cut -d' ' -f1 "$work/cluster/run/respgate.pid")" <<'END'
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
exit "$missed"
