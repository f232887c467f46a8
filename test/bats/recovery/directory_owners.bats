#!/usr/bin/env bats
# A server changes only its own directories, and starts no new store in place of a disk that is not mounted.
load ../../lib/cluster
load ../portable/containers

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() {
  own_cluster_down
  [ -z "${MOUNTED:-}" ] || umount "$MOUNTED"
}

up() { # INDEX_DIR
  cluster_up --servers 1 --mdservers 1 --{partd,replpush}-arg="--index-dir=$1"
  zkctl table create t --replicas 1
  partc put t k v
}
second_server() { # INDEX_DIR
  timeout 30 partd run --id p2 --data-dir p2 --index-dir "$1" --listen 127.0.0.1:0 --socket "$PWD/p2.sock"
}

@test "a server refuses another's index directory, whether that server runs or not" {
  up "$PWD/index"
  inode=$(stat -c %i index/data.mdb)
  run -78 second_server index
  assert_output --partial 'the index directory index belongs to server p1 of cluster'
  server stop r1 p1
  run -78 second_server index
  run -78 partd hash --data-dir p2 --index-dir index

  rm index/owner # as an earlier release left it
  run -78 second_server index
  assert_output --partial 'belongs to server p1'
  run -78 second_server c/m1/meta
  assert_output --partial 'belongs to another program'

  server start p1
  assert_equal "$(partc get t k)" v
  assert_equal "$(stat -c %i index/data.mdb)" "$inode"
  assert_file_contains index/owner '^server p1 '
  assert_not_exists index.bad
  refute zkctl ls nodes/info/p2
}

# bats test_tags=full
@test "a copy of a data directory cannot take the index of the running original" {
  up "$PWD/index"
  mkdir copy
  cp c/p1/id copy
  run -4 timeout 30 partd run --id p1 --data-dir copy --index-dir index --listen 127.0.0.1:0 --socket "$PWD/copy.sock"
  assert_output --partial 'another process is using the index directory index'
  assert_equal "$(partc get t k)" v
}

# bats test_tags=full
@test "an index is not rebuilt because its disk is not mounted" {
  mkdir fast
  mount -t tmpfs -o size=40m tmpfs fast || skip "cannot mount a tmpfs here"
  MOUNTED=$PWD/fast
  up "$MOUNTED/p1"
  server stop r1 p1
  umount "$MOUNTED"
  MOUNTED=
  server_command p1
  run -78 timeout 30 "${COMMAND[@]}" --socket "$PWD/p1.sock" --index-dir "$PWD/fast/p1"
  assert_output --partial "$PWD/fast, which is not mounted now"
  assert_equal "$(ls fast)" ''

  rm c/p1/index-mount
  server start p1
  assert_equal "$(partc get t k)" v
}

@test "a metadata server starts no new store while a table needs its old one" {
  cluster_up --servers 1 --mdservers 2 --mdserver-arg --map-copies=0
  zkctl table create t --replicas 1
  server stop m2
  mv c/m2 unmounted
  mkdir c/m2
  server_command m2
  COMMAND+=(--socket "$PWD/m2.sock")
  run -78 timeout 30 "${COMMAND[@]}"
  assert_output --partial 'table t keeps its partition map on m2'
  assert_equal "$(ls c/m2)" ''
  cp unmounted/id c/m2
  run -78 timeout 30 "${COMMAND[@]}"

  zkctl md leave t m2
  server start m2
  zkctl md join t m2
}
