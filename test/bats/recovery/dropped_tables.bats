#!/usr/bin/env bats
# The state that dropped tables leave in the coordination service and on the servers.
# bats file_tags=full
load ../../lib/cluster

setup_file() { cluster_up --servers 1; }
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

timeline() { zkctl table show "$1" --json | jq -e .timeline; }
drop_records() { zkctl ls dropped | grep -cE '[0-9a-f-]{32}'; }
few_drop_records() { (($(drop_records) <= 64 + 16 + 1)); }

# create_and_drop TABLE REPLICATION
create_and_drop() {
  zkctl table create "$1" --replicas 1 --replication "$2"
  partc put "$1" k v
  zkctl table drop "$1" --accept-loss
}

@test "old drops are forgotten, but undrop works and a reused name gets a later timeline" {
  create_and_drop reused quorum
  zkctl table create reused --replicas 1 --replication quorum
  before=$(timeline reused)
  zkctl table drop reused --accept-loss
  for i in {1..50}; do
    create_and_drop "p$i" push
    create_and_drop "q$i" quorum
  done >/dev/null
  zkctl trash purge --accept-loss
  create_and_drop trashed push
  wait_for 75 few_drop_records

  run -3 zkctl table undrop reused
  zkctl table create reused --replicas 1 --replication quorum
  (($(timeline reused) > before))
  partc put reused k v
  zkctl table undrop trashed
  run -0 partc get trashed k
  assert_output v
  (($(grep -c '^seen:' "$CLUSTER_DIR/p1/partd") <= 16 + 1))
  zkctl fsck
}
