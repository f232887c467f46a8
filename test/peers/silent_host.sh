#!/bin/bash
# Measures how long writes pause when one of three hosts falls silent, beside etcd. Needs `make peers-deps`.
#
# A host is a partd, its replpush, an mdserver and a ZooKeeper server, all stopped with SIGSTOP, which resets no
# connection. For etcd it is the leader. A client of a surviving gateway or member then writes 64 keys, one at a time and
# with 0.5 s for each try, to a quorum hash table with the default buckets. Each figure is the median of ROUNDS (5) new
# clusters.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../bench/lib.bash"
# shellcheck source=test/bench/etcd.bash
source "$here/../bench/etcd.bash"
here=$(realpath "$here") lib=$(dirname "$(command -v partd)")/../lib rounds=${ROUNDS:-5}
cd "$work"
g++ -std=c++23 -I"$here/../../lib/api" "$here/../library/put_lines.cc" "$lib/libcantle.so.1" -Wl,-rpath,"$lib" -o put_lines

port() { awk -v name="$1" '$1 == name { print $2 }' cluster/ports; }
host_of_zookeeper() { # leader|follower
  for n in 1 2 3; do
    if [[ $(printf srvr | nc -w 5 127.0.0.1 "$(port "zk$n")") == *"Mode: $1"* ]]; then echo "$n" && return; fi
  done
  return 1
}
middle() { awk -v kind="$2" '$1 == kind { print $2 }' "$1.ms" | sort -n | sed -n "$(((rounds + 1) / 2))p"; }

for ((round = 0; round < rounds; round++)); do
  etcd_up
  for n in 0 1 2; do etcdctl --endpoints "${urls[n]}" --dial-timeout 30s --command-timeout 30s put up 1 >/dev/null; done
  n=$(etcd_leader)
  "$here/silent_host.py" "${etcd_pids[n]}" "etcd=${urls[(n + 1) % 3]}" >>etcd.ms
  etcd_down
  rm -r e[012]
  for role in follower leader; do
    up --mdservers 3 --coord zk --tcp-only --http --resp
    zkctl table create t --replication quorum --keyspace hash >/dev/null
    n=$(host_of_zookeeper "$role")
    "$here/silent_host.py" "$(cut -d' ' -f1 cluster/run/{p,r,m,zk}"$n".pid)" "http=$CANTLE_HTTP" "redis=$CANTLE_RESP" \
      "libcantle=127.0.0.1:$(port p1),127.0.0.1:$(port p2),127.0.0.1:$(port p3)" >>"$role.ms"
    down
  done
done
for role in etcd follower leader; do echo "$role, all rounds: $(xargs <"$role.ms")"; done
for kind in http redis libcantle; do
  report "$kind, ZooKeeper follower / etcd, ms" "$(middle follower "$kind")" "$(middle etcd etcd)" max 1
  report "$kind, ZooKeeper leader / etcd, ms" "$(middle leader "$kind")" "$(middle etcd etcd)" max 2
done
exit "$missed"
