#!/bin/bash
# Compares respgate with Kvrocks on large collections.
#
#   [KVROCKS=kvrocks] test/bench/resp_collections.sh [ELEMENTS [ROUND_SECONDS]]     default: 1000000 1.5
#
# respgate serves the default table of `cantle-local up --resp`, which has 16 buckets and three replicas. Kvrocks is one
# server with `rocksdb.write_options.sync yes`. Each holds a hash, a list, a sorted set and a stream of a million
# elements. The load is not measured; it sends members in the order of respgate's pages.
# * Rates come from redis-benchmark at 64x1 on one key. They are medians of three alternating rounds of about 1.5 s,
#   after a warm-up. HSET, HGET and ZADD choose existing members uniformly, and ZRANGE reads the top ten with their
#   scores.
# * The cost of an element is the mean latency of 100 requests at 1x1, on a million elements and on a thousand. It is
#   the median of three alternating rounds.
# * Wake-up time runs from sending a push to one gateway until a client blocked on another has the element, so it
#   includes both commits. There are 100 samples each for BLPOP and XREADGROUP.
# * Memory is the gateway's peak RSS. `test/bats/redis/large.bats` prints it for three collections of 2 million
#   elements.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/lib.bash"
# shellcheck source=test/lib/ports.sh
source "$here/../lib/ports.sh"
kvrocks=$(command -v "${KVROCKS:-kvrocks}") || { echo 'install kvrocks from conda-forge, or set KVROCKS' >&2 && exit 1; }

port=$(free_port 2)
printf '%s\n' 'bind 127.0.0.1' "port $port" "dir $work/kvrocks" 'rocksdb.write_options.sync yes' >"$work/kvrocks.conf"
"$kvrocks" -c "$work/kvrocks.conf" >"$work/kvrocks.log" 2>&1 &
up --tcp-only --resp
respgate run --listen "127.0.0.1:$((port + 1))" >"$work/respgate.log" 2>&1 &
until { redis-cli -p "$port" ping && redis-cli -p $((port + 1)) ping; } >/dev/null 2>&1; do
  ((SECONDS < 120)) || { tail "$work"/*.log >&2 && exit 1; }
  sleep 0.1
done

PYTHONPATH=$here/../lib:$here/../lib/resp python3 -Bu "$here/resp_collections.py" "${1:-1000000}" "${2:-1.5}" \
  "$CANTLE_RESP" "redis://127.0.0.1:$((port + 1))" "redis://127.0.0.1:$port" >"$work/results"
while IFS=$'\t' read -ra row; do report "${row[@]}"; done <"$work/results"
read -r pid _ <"$work/cluster/run/respgate.pid"
report 'peak memory of the gateway, MiB / target' "$(awk '/^VmHWM/ { print $2 / 1024 }' "/proc/$pid/status")" 256 max 1
exit "$missed"
