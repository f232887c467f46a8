#!/usr/bin/env bats
# Release 0.8.0 beside the profile, and the correction of its sites.
load ../lib/cluster

old() { "$COMPAT_080_BIN/$1" "${@:2}"; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() { own_cluster_down; }

@test "a cluster of 0.8.0 adopts the profile, and its old servers and tools keep working" {
  old cantle-local --dir c up --mdservers 1
  cluster_env
  old zkctl table create before
  zkctl profile set 1
  zkctl table create after
  old partc incr after n
  old partc put before k v
  old cantle-local --dir c stop m1
  old cantle-local --dir c start m1
  wait_for 30 old zkctl fsck
  zkctl profile show --json | jq -e '.profile == "1"'
}

@test "setup removes slot order from a site of 0.8.0, and changes no other setting" {
  old zkctl setup site db1 db2 db3 --resp --backup db1
  grep -v '^pipeline-order = "slot"$' site/hosts/db1/cantle.conf >expected
  run -1 cmp -s expected site/hosts/db1/cantle.conf
  zkctl setup site
  diff expected site/hosts/db1/cantle.conf
}
