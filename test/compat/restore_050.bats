#!/usr/bin/env bats
# partc restore and zkctl table undrop against the servers of release 0.5.0.
load ../lib/cluster
load ../lib/interrupt

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1 --roles
  cluster_env
}
teardown() { own_cluster_down; }

@test "the new tools finish an old restore, and warn of what old servers cannot do" {
  leave_incomplete() {
    zkctl table drop "$1" --accept-loss && interrupt_after 2 "$COMPAT_050_BIN/partc" restore "$1" && is_incomplete "$1"
  }
  for kind in push quorum; do
    old zkctl table create "$kind" --replication "$kind" --replicas 1
    old partc put "$kind" k v
    old partc backup "$kind" "$kind"
    wait_for 120 leave_incomplete "$kind"
    run -0 partc restore "$kind" --verify
    assert_output --partial 'without cluster format 6'
    old partc put "$kind" restored v
    run -0 zkctl table undrop "$(zkctl table drop "$kind" --accept-loss --json | jq -r .uuid)"
    [ "$kind" = push ] || assert_output --partial 'too old to list the transactions'
    old partc put "$kind" undropped v
    assert_equal "$(old partc count "$kind")" 3
  done
}
