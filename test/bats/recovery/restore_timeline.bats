#!/usr/bin/env bats
# bats file_tags=full
# A restore whose target is recovered before it finishes.
load ../../lib/cluster
load ../../lib/interrupt
load ../../lib/recovery

teardown() { own_cluster_down; }

@test "progress from before a recovery is discarded" {
  leave_closed() {
    zkctl table drop "$1" --accept-loss || true
    zkctl table create "$1" --replicas 1 --replication quorum --servers p2
    interrupt_after 6 partc restore backup --as "$1" && is_incomplete "$1" | grep -e '-0"$'
  }
  cd "$BATS_TEST_TMPDIR"
  export CLUSTER_DIR=$PWD/c
  cluster_up --servers 2 --mdservers 1 --roles
  records input 50
  zkctl table create t --replicas 1 --replication quorum --servers p1
  partc load t input --format tsv
  partc backup t backup
  for table in partial filled; do wait_for 60 leave_closed "$table"; done
  set_restore_progress partial "$(is_incomplete partial | jq -r .)" 30
  set_restore_progress filled "$(is_incomplete filled | jq -r .)" $((1 << 63))
  server kill p2
  zkctl wait node:p2:gone
  zkctl recover --accept-loss
  for table in partial filled; do
    partc restore backup --as "$table"
    assert_equal "$(partc count "$table")" 50
  done
}
