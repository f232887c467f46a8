#!/usr/bin/env bats
# A backup, an archive and a mirror that fall behind the journal of their source. The tests share one outage.
# bats file_tags=full
load ../../lib/cluster
load ../../lib/clock
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cd "$BATS_FILE_TMPDIR" || return
  CLUSTER_DIR=$BATS_FILE_TMPDIR/west
  cluster_up --servers 1 --mdservers 1
  export WEST=$CANTLE_COORD
  export CLUSTER_DIR=$BATS_FILE_TMPDIR/east
  cluster_up --servers 1 --mdservers 1 --partd-arg --retention-mib=1

  local table key
  for table in t filler; do zkctl table create "$table" --replication quorum --replicas 1; done
  for key in kept changed deleted; do partc put t "$key" old; done
  contents t >before
  partc archive archive t --once --json | jq -er .instant >instant
  partc backup t ranges --backup-range-mib 1
  partc mirror run mirror t --once --from "$CANTLE_COORD" --coord "$WEST"
  partc watch t --until-synced --json | jq -ers '.[-1].cursor' >cursor
  partc put t changed new --ttl 1d
  partc put t added new
  partc delete t deleted
  for _ in 1 2; do BATS_TEST_TMPDIR=$PWD load_big filler; done
  # The server also keeps the newest changes of a watched table in memory.
  server stop p1
  server start p1
  wait_for 120 cursor_is_lost
}
teardown_file() {
  CLUSTER_DIR=$BATS_FILE_TMPDIR/west cluster_down
  cluster_down
}
setup() { cd "$BATS_FILE_TMPDIR" || return; }
teardown() { cluster_diagnose; }

# Segments are released at checkpoints, which need writes.
cursor_is_lost() { partc put filler k v && partc watch t --from @cursor --limit 1 --json 2>&1 | grep FEED_LOST; }

@test "an archive reports the gap, takes a new backup and keeps the earlier instants" {
  need_faketime
  run -0 with_clock -30d partc archive archive t --once --job log # a slow clock must not hide the gap
  assert_output --partial 'changes of table t are lost'
  has_finding job-gap
  assert_equal "$(partc archive archive --verify --json | jq -s length)" 2
  partc restore archive --as newest
  assert_equal "$(contents newest)" "$(contents t)"
  partc restore archive --at "$(<instant)" --as earlier
  assert_equal "$(contents earlier)" "$(<before)"
}

@test "an incremental backup of ranges scans the partition instead" {
  run -0 partc backup t ranges --progress
  assert_output --partial 'read 3 records'
  partc restore ranges --as from_ranges
  assert_equal "$(contents from_ranges)" "$(contents t)"
}

@test "a mirror copies the table again, including deletes, and can then be promoted" {
  run -0 partc mirror run mirror --once
  assert_output --partial 'changes of table t are lost'
  assert_equal "$(contents t --coord "$WEST")" "$(contents t)"
  run -75 partc put t k v --coord "$WEST"
  partc put t later v
  run -0 partc mirror run mirror --once
  refute_output --partial lost
  partc mirror failover mirror
  assert_equal "$(partc scan t -o name --coord "$WEST" | xargs)" 'added changed kept later'
  partc put t k v --coord "$WEST"
}
