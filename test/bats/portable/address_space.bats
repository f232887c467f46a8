#!/usr/bin/env bats
# Small address spaces, such as the 512 GiB of an arm64 kernel with 39-bit addresses.
load ../../lib/cluster

setup() {
  [[ $CANTLE_BIN != */@(address*|thread)/bin ]] || skip "sanitizers need a large address space"
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() { own_cluster_down; }

mapped_gib() { awk '$1 == "VmSize:" { print int($2 / 1048576) }' "/proc/$(cut -d' ' -f1 "c/run/$1.pid")/status"; }

@test "a cluster starts in 512 GiB of address space, and its index may use most of it" {
  ulimit -v $((512 << 20))
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication push --replicas 1
  partc put t k v
  limit_mib=$(sed -nE 's/.*index-map-lowered .*to_mib=([0-9]+).*/\1/p' c/run/p1.log)
  ((limit_mib > 420 << 10))
  # replpush can read an index of that size.
  covers_index() { (($(mapped_gib r1) >= (limit_mib >> 10) + 16)); }
  wait_for 30 covers_index
  # The same holds for a rebuilt index.
  server stop p1
  touch c/p1/index/suspect
  server start p1
  reattached() { [ "$(grep -c ' attached ' c/run/r1.log)" = 2 ]; }
  wait_for 30 reattached
  covers_index
  server stop r1 p1
  partd verify --data-dir c/p1
}
