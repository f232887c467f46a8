#!/bin/bash
# Regenerates the snapshots of servers that Debian 12 does not package, and those in the fuzzer's corpus.
# The committed files are from Redis 6.2.6, Redis 7.4.7 and Valkey 9.1.0.
set -euo pipefail
[ $# = 3 ] || { echo "usage: $0 REDIS_6_SERVER VALKEY_9_SERVER REDIS_7_4_SERVER" >&2 && exit 64; }
here=$(dirname "$(realpath "$0")")
tests=$here/../../..
work=$(mktemp -d)
trap 'jobs -pr | xargs -r kill; rm -rf "$work"' EXIT

send() { redis-cli -e -s "$work/socket" "$@" >/dev/null; }
save() { send save && install -m 644 "$work/dump.rdb" "$1" && rm "$work/dump.rdb"; }
stop() { send shutdown nosave && wait; }

# snapshot NAME SERVER [FLAG...]
snapshot() {
  "${@:2}" --port 0 --unixsocket "$work/socket" --dir "$work" --save '' >/dev/null &
  until send ping 2>/dev/null; do kill -0 $!; sleep 0.1; done
  PYTHONPATH=$tests/lib python3 -B "$tests/lib/resp/dataset.py" small "unix://$work/socket"
  save "$here/$1.rdb"
  send config set rdbcompression no
  save "$tests/fuzz/corpus/rdb/$1"
}

snapshot redis6 "$1"
stop
snapshot redis74 "$3" --enable-debug-command yes
stop
snapshot valkey9 "$2" --enable-debug-command yes
send flushall
send function flush
send hset session user ann token abc
send hpexpireat session 4102444800000 fields 1 token
send -n 1 set after 1
save "$here/valkey9-field-ttl.rdb"
cp "$here/valkey9-field-ttl.rdb" "$tests/fuzz/corpus/rdb/field-ttl"
stop
