#!/bin/bash
# Compares partc backup and restore with etcdctl snapshot save and restore on the same records.
#
#   test/bench/backup.sh [RECORDS]     default: 500000, with 16-byte keys and 100-byte random Base64 values
#
# Prints the wall time and peak memory of each command, and the size of the backup. etcd has one member, which
# corresponds to the table with one replica. Needs `make peers-deps`.
#
# A restore writes every replica, while etcd restores one member offline. A push backup merges a majority of the
# replicas. The target is to be as fast as etcd, in at most 200 MiB.
set -euo pipefail
PATH=${CANTLE_BIN:-$(cd "$(dirname "$0")/../.." && pwd)/build/release/bin}:$PATH
records=${1:-500000}
work=$(mktemp -d)
etcd_pid=
cleanup() {
  [ $? = 0 ] || tail -n 5 "$work"/*.log >&2 || true
  [ -z "$etcd_pid" ] || kill "$etcd_pid" || true
  cantle-local --dir "$work/cluster" down >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT
cd "$work"

# measure LABEL BACKUP COMMAND...
measure() {
  /usr/bin/time -o usage -f '%e %M' "${@:3}" >command.log 2>&1
  awk -v label="$1" -v bytes="$(du -sb "$2" | cut -f1)" \
    '{ printf "%-30s %8.2f %9.1f %11.1f\n", label, $1, $2 / 1024, bytes / 1048576 }' usage
}
free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
etcd_client() { etcdctl --endpoints "$url" --dial-timeout 30s --command-timeout 60s "$@"; }

head -c $((records * 75)) /dev/urandom | base64 -w 100 | awk '{ printf "k%015d\t%s\n", NR, $0 }' >records.tsv
printf '%-30s %8s %9s %11s\n' "$records records" seconds 'peak MiB' 'backup MiB'

export ETCDCTL_API=3
url=http://127.0.0.1:$(free_port)
peer=http://127.0.0.1:$(free_port)
member=(--name bench --initial-cluster "bench=$peer" --initial-advertise-peer-urls "$peer")
etcd "${member[@]}" --data-dir etcd --listen-client-urls "$url" --advertise-client-urls "$url" \
  --listen-peer-urls "$peer" --max-txn-ops 5000 --quota-backend-bytes 8000000000 >etcd.log 2>&1 &
etcd_pid=$!
split -l 5000 records.tsv part.
for part in part.*; do
  awk 'BEGIN { print "" } { print "put", $1, $2 } END { print "\n" }' "$part" | etcd_client txn >/dev/null
done
[ "$(etcd_client get k --prefix --limit 1 -w json | jq .count)" = "$records" ]
measure 'etcd save' etcd.db etcdctl --endpoints "$url" snapshot save etcd.db
kill "$etcd_pid"
wait "$etcd_pid" || true
etcd_pid=
measure 'etcd restore' etcd.db etcdctl snapshot restore etcd.db "${member[@]}" --data-dir restored

cantle-local --dir cluster up --servers 3 --mdservers 1 >cluster.log 2>&1
eval "$(cantle-local --dir cluster env)"
for table in quorum-1 quorum-3 push-3; do
  zkctl table create "$table" --replication "${table%-*}" --replicas "${table#*-}" >/dev/null
  partc load "$table" records.tsv --format tsv >/dev/null
  partc verify "$table" --quick >/dev/null
  measure "cantle $table backup" "$table" partc backup "$table" "$table"
  measure "cantle $table restore" "$table" partc restore "$table" --as "$table-copy"
  [ "$(partc count "$table-copy")" = "$records" ]
done
