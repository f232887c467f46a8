#!/usr/bin/env bats
# Servers of release 0.5.0 read only one page at a time from snapshots that were taken together.
load ../lib/cluster

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }
setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() { own_cluster_down; }

reads_agree() {
  partc scan t --consistent -o tsv | cmp - expected
  partc scan t --consistent --reverse -o tsv | tac | cmp - expected
  old partc scan t --consistent -o tsv | cmp - expected
  assert_equal "$(partc count t --consistent)" 12000
  partc backup t backup --full --json | jq -e '.records == 12000'
}

@test "consistent scans and backups of many partitions work with an old and a new server" {
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1 --coord "${COORD:-file}"
  cluster_env
  old zkctl table create t --replication quorum --replicas 1 --keyspace hash --buckets 16
  seq -f $'k%g\t'"$(printf %02000d 0)" 12000 | partc load t - --format tsv
  old partc scan t -o tsv >expected
  reads_agree
  server stop r1 p1
  server start p1 r1
  reads_agree
}
