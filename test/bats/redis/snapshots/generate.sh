#!/bin/bash
# Regenerates the files of servers that Debian 12 does not package, and those in the fuzzer's corpus.
# The committed files are from Redis 6.2.6, 7.4.7 and 8.8.0, and Valkey 9.1.0.
set -euo pipefail
[ $# = 4 ] || { echo "usage: $0 REDIS_6_SERVER VALKEY_9_SERVER REDIS_7_4_SERVER REDIS_8_SERVER" >&2 && exit 64; }
here=$(dirname "$(realpath "$0")")
tests=$here/../../..
work=$(mktemp -d)
trap 'jobs -pr | xargs -r kill; rm -rf "$work"' EXIT

send() { redis-cli -e -s "$work/socket" "$@" >/dev/null; }
save() { send save && install -m 644 "$work/dump.rdb" "$1" && rm "$work/dump.rdb"; }
stop() { send shutdown nosave && wait; }

dataset() { PYTHONPATH=$tests/lib python3 -B "$tests/lib/resp/dataset.py" "$1" "unix://$work/socket" "${@:2}"; }
start() {
  "$@" --port 0 --unixsocket "$work/socket" --dir "$work" --save '' >/dev/null &
  until send ping 2>/dev/null; do kill -0 $!; sleep 0.1; done
}

# aof NAME SERVER: writes an append-only file, and a snapshot of what the server loads from it.
aof() {
  start "$2" --enable-debug-command yes --appendonly yes --appendfsync always
  dataset newer 12 1
  send hsetex session pxat 4102444800000 fields 1 token abc
  if [ "$1" = redis8 ]; then
    send arinsert array short 5 1.5 'a longer string'
    send vadd vectors values 2 1 2 element
  fi
  send debug loadaof
  save "$here/$1-replayed.rdb"
  stop
  cat "$work"/appendonlydir/*.{rdb,aof} >"$work/aof"
  gzip -9n <"$work/aof" >"$here/$1.aof.gz"
  if [ "$1" = redis8 ]; then
    cp "$here/$1-replayed.rdb" "$tests/fuzz/corpus/rdb/$1"
    head -c 2500 "$work/aof" >"$tests/fuzz/corpus/rdb/aof"
    cp "$work"/appendonlydir/*.manifest "$tests/fuzz/corpus/rdb/manifest"
  fi
  rm -r "$work/appendonlydir"
}

# snapshot NAME SERVER [FLAG...]
snapshot() {
  start "${@:2}"
  dataset small
  save "$here/$1.rdb"
  send config set rdbcompression no
  save "$tests/fuzz/corpus/rdb/$1"
}

aof redis8 "$4"
aof valkey9 "$2"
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
