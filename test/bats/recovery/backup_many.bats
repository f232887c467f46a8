#!/usr/bin/env bats
# Backups and archives of more tables than a server lets one connection watch at once.
# bats file_tags=slow
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/cluster
}
teardown() { own_cluster_down; }

@test "all of 800 tables are backed up and archived, with progress" {
  local tables=800 table
  cluster_up --servers 1 --mdservers 1
  seq $tables | xargs -P 4 -I {} zkctl table create t{} --replication quorum --replicas 1 >/dev/null
  for table in t1 t99; do partc put $table k first; done
  partc backup --all dir --progress --json >report 2>log
  jq -es "length == $tables and all(.consistent)" report
  grep -x "copied $tables of $tables tables" log
  for table in t1 t99; do partc put $table k second; done
  partc archive dir --once
  for table in t1 t99; do
    partc restore dir --table $table --as $table-copy
    assert_equal "$(partc get $table-copy k)" second
  done
}
