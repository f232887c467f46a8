#!/usr/bin/env bats
# Backups and archives are interchangeable with those of release 0.5.0, on a cluster of that release.
load ../lib/cluster
load ../lib/recovery

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true CLUSTER_DIR=$BATS_FILE_TMPDIR/c
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1
  cluster_env
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  old zkctl table create t --replication quorum --replicas 1
}
teardown() {
  cluster_diagnose
  drop_tables
}

@test "both releases continue and restore each other's backups and archives" {
  local dir tool n=0
  for tool in old command old command; do
    n=$((n + 1))
    partc put t "k$n" v
    "$tool" partc backup t single --json | jq -e --argjson n "$n" '.records == $n and .puts == 1'
    "$tool" partc backup --all sets --json | jq -e '.puts == 1'
    "$tool" partc archive log --once --json | jq -er .instant >"instant$n"
  done
  assert_not_exists log/t/000002.manifest
  for tool in old command; do
    for dir in single sets log; do
      "$tool" partc backup --verify "$dir"
      "$tool" partc restore "$dir" --as "$tool-$dir"
      assert_equal "$(contents "$tool-$dir")" "$(contents t)"
    done
  done
  partc restore log --at "$(<instant1)" --as first
  assert_equal "$(partc count first)" 1
}

@test "an archive without a cluster ID warns if no table continues, and pruning keeps its last state" {
  partc put t k v
  old partc backup --all dir
  drop_tables
  old zkctl table create t --replication quorum --replicas 1
  run -0 partc backup --all dir --keep 0s
  assert_output --partial 'may be from another cluster'
  assert_not_exists dir/000001.segment
  old partc restore dir/t.final-000001 --as kept
  assert_equal "$(partc get kept k)" v
}
