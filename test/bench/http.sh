#!/bin/bash
# Compares httpgate with etcd's JSON gateway under wrk. Needs `make peers-deps`.
#
#   test/bench/http.sh [SECONDS [CONNECTIONS [KEYS]]]     default: 10 64 10000
#
# wrk, with one thread and 64 connections, sends durable puts and linearizable gets for 10 s each, uniformly over 10,000
# keys, to one httpgate or to the JSON gateway of etcd's leader. Any error fails the run. The targets are three times
# the rates of etcd, in at most 100 MiB.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=test/bench/etcd.bash
source "$here/etcd.bash"
PATH=${CANTLE_BIN:-$here/../../build/release/bin}:$PATH
seconds=${1:-10} connections=${2:-64} keys=${3:-10000}
work=$(mktemp -d)
etcd_pids=()
declare -A rate
cleanup() {
  [ $? = 0 ] || tail -n 12 "$work"/*.log >&2 || true
  [ "${#etcd_pids[@]}" = 0 ] || kill -KILL "${etcd_pids[@]}" || true
  cantle-local --dir "$work/cluster" down >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT
cd "$work"

# measure SYSTEM URL PID
measure() {
  local operation p50 p99 errors
  for operation in put get; do
    wrk -t 1 -c "$connections" -d "${seconds}s" --timeout 10s -s "$here/http.lua" "$2" -- "$1" "$operation" >wrk.log
    read -r "rate[$1.$operation]" p50 p99 errors < <(tail -n 1 wrk.log)
    [ "$errors" = 0 ]
    printf '%-9s %-4s %11s %8s %8s %9s\n' "$1" "$operation" "${rate[$1.$operation]}" "$p50" "$p99" \
      "$(awk '/^VmHWM/ { printf "%.1f", $2 / 1024 }' "/proc/$3/status")"
  done
}

python3 - "$keys" >records.tsv <<'END'
import base64, os, sys
for n in range(int(sys.argv[1])):
    key, value = b"k%015d" % n, base64.b64encode(os.urandom(75))
    print(b"\t".join([key, value, base64.b64encode(key), base64.b64encode(value)]).decode())
END
printf '%-14s %11s %8s %8s %9s\n' '' requests/s 'p50 ms' 'p99 ms' 'peak MiB'

etcd_up
split -l 1000 records.tsv part.
for part in part.*; do
  awk 'BEGIN { print "" } { print "put", $1, $2 } END { print "\n" }' "$part" |
    etcdctl --endpoints "${urls[0]}" --dial-timeout 30s --command-timeout 60s txn >/dev/null
done
leader=$(etcd_leader)
[ "$(etcdctl --endpoints "${urls[leader]}" get k --prefix --limit 1 -w json | jq .count)" = "$keys" ]
measure etcd "${urls[leader]}" "${etcd_pids[leader]}"
etcd_down

cantle-local --dir cluster up --mdservers 1 --http --tcp-only >up.log 2>&1
eval "$(cantle-local --dir cluster env)"
zkctl table create bench --keyspace range --replication quorum --replicas 3 >>up.log 2>&1
cut -f 1,2 records.tsv | partc load bench - --format tsv >>up.log 2>&1
measure httpgate "$CANTLE_HTTP" "$(cut -d' ' -f1 cluster/run/httpgate.pid)"

for operation in put get; do
  awk -v name="$operation" -v ours="${rate[httpgate.$operation]}" -v theirs="${rate[etcd.$operation]}" \
    'BEGIN { printf "%s: %.1f x etcd\n", name, ours / theirs }'
done
