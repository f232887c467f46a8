#!/usr/bin/env bats
# Compressed values in the index.
# bats file_tags=full,san
load ../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() { own_cluster_down; }

# index_percent SERVER: the size of its compacted index, relative to the file `input`.
index_percent() {
  zkctl node compact "$1" >/dev/null
  echo $(($(du -sB1 "$CLUSTER_DIR/$1/index" | cut -f1) * 100 / $(stat -c %s input)))
}
load_input() {
  partc load "$1" input --format tsv --no-header
  verified "$1" # flushes the memtables
}
holds_input() { partc dump "$@" --format tsv | sort | cmp - input; }

@test "JSON takes at most half its size, and every reader sees the original bytes" {
  cluster_up --servers 1 --mdservers 1
  json_records input 2000
  zkctl table create t --replication quorum --keyspace hash --buckets 4 --replicas 1
  load_input t
  assert [ "$(index_percent p1)" -le 50 ]
  assert [ "$(zkctl table size t --json | jq .bytes)" -ge "$(stat -c %s input)" ]
  holds_input t
  holds_input t --direct c/p1
  partc backup t backup
  partc restore backup --as restored
  holds_input restored
  partc append t k0000000 '!'
  assert_equal "$(partc get t k0000000)" "$(head -n 1 input | cut -f2)!"
  server stop p1
  partd verify --data-dir c/p1
}

@test "compression=none survives an index rebuild, and unsetting it compresses new writes" {
  cluster_up --servers 1 --mdservers 1
  json_records input 1000
  zkctl table create t --replication push --replicas 1 --option compression=none
  run -1 zkctl table set t compression gzip
  assert_output --partial 'must be one of zstd none'
  load_input t
  assert [ "$(index_percent p1)" -ge 100 ]
  server stop r1 p1
  rm -r c/p1/index
  server start p1 r1
  verified t
  assert [ "$(index_percent p1)" -ge 100 ]
  zkctl table set t compression --default
  wait_for 30 sh -c '! grep -q uncompressed c/p1/partd'
  load_input t
  assert [ "$(index_percent p1)" -le 50 ]
  holds_input t
}

@test "a damaged compressed value is not served, and is repaired from another replica" {
  cluster_up --servers 3 --mdservers 1
  # Random text stays readable inside a frame. The long frame is in pieces, which have no row checksum.
  local short long
  short=$(incompressible 200) long=$(incompressible 9000)
  printf '%s\t%s%09000d\n' long "$long" 0 short "$short" 0 >input
  for kind in push quorum; do
    zkctl table create $kind --replication $kind
    load_input $kind
  done
  server stop r1 p1
  run ! grep -qaF "$(printf %0500d 0)" c/p1/index/data.mdb
  corrupt_index p1 "${short:100:10}" ..........
  corrupt_index p1 "${long:100:10}" ..........
  run ! partd verify --data-dir c/p1
  assert_output --partial damaged
  server start p1 r1
  for kind in push quorum; do
    holds_input $kind
    partc repair $kind
    wait_for 30 holds_input $kind --direct c/p1
    verified $kind
  done
  grep -q damage-found c/run/p1.log
}
