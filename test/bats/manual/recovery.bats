#!/usr/bin/env bats
# The examples of cantle-operations(7) and cantle-recovery(7). ../recovery has those for lost and returning servers.
# bats file_tags=full
load ../../lib/cluster
load ../../lib/man/examples
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 1 --mdservers 2
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  zkctl table create orders
  partc put orders 2023-001 apples
}
teardown() {
  kill_jobs KILL
  if [ -d west ]; then CLUSTER_DIR=$PWD/west cluster_down; fi
  cluster_diagnose
  drop_tables
}

# procedure HEADING [OLD NEW]...
procedure() { run_example cantle-operations.7 "$@"; }
restored() { assert_equal "$(partc get "$1" 2023-001)" apples; }
in_trash() { zkctl trash list -o name | grep -x orders; }
drop_orders() {
  zkctl table drop orders --accept-loss
  zkctl wait table:orders:gone
}
# Archives the last 400 seconds, and then a mistaken delete.
archive_mistake() {
  partc archive archive --once
  "$TEST_LIB/segments.py" extend archive 41
  partc delete orders 2023-001
  partc archive archive --once
}
# start_job HEADING [OLD NEW]...: starts the job on the first line of an example of cantle-recovery(7), and repeats the
# other commands until the job is ready for them.
start_job() {
  example cantle-recovery.7 "$@" >steps
  eval "$(head -n 1 steps)" >job.log 2>&1 3>&-
  wait_for 60 bash -ec "$(tail -n +2 steps)"
}
mirror_shows() { partc mirror status east --json | jq -e "$1"; }

# This test is first, because the others leave tables of the same name in the trash.
@test "a dropped table returns from the trash, and a purge empties the trash" {
  local heading
  drop_orders
  wait_for 60 in_trash
  procedure 'DROPPED TABLE'
  restored orders
  for heading in 'DISK FILLING UP' 'DAMAGED INDEX FILE'; do
    drop_orders
    wait_for 60 in_trash
    procedure "$heading"
    run -1 in_trash
    zkctl table create orders
  done
}

@test "the commands for diagnosis and repair find a healthy cluster" {
  zkctl table create resp --redis
  wait_for 60 zkctl status -x
  procedure DESCRIPTION NAME orders '--id p1' "--id p1 --socket $CLUSTER_DIR/run/r1.sock"
  procedure 'DAMAGED OR DIVERGED REPLICAS'
  procedure 'A RECORD WITH NO INTACT COPY'
  procedure 'DAMAGED REDIS KEYS'
  restored orders
}

@test "backups restore a table" {
  run_example cantle-recovery.7 DESCRIPTION:1 /backup "$PWD"
  restored orders_copy
  partc backup orders orders
  drop_orders
  procedure 'LOST TABLE OR CLUSTER' /backup "$PWD"
  restored orders
  restored orders_old

  drop_orders
  zkctl table create orders --replication push
  partc put orders 2023-001 apples
  procedure 'DAMAGED SOURCE OF A NEW REPLICA' /backup "$PWD"
  restored orders2
}

@test "an archive undoes a mistake" {
  local before
  partc put orders 2023-002 pears
  partc put orders 2023-003 ordered
  before=$(date -u +%FT%TZ)
  archive_mistake
  partc put orders 2023-002 mistake
  partc put orders 2023-003 shipped
  procedure 'RECORDS DELETED OR OVERWRITTEN BY MISTAKE' /backup "$PWD"
  restored orders
  assert_equal "$(partc get orders 2023-002) $(partc get orders 2023-003)" 'pears shipped'
  run_example cantle-recovery.7 'RESTORING A TIME' /backup "$PWD" 2026-03-01T14:04:59Z "$before"
  restored orders_undo
  run_example cantle-recovery.7 'Expired records' /backup "$PWD" 2026-03-01T14:04:59Z "$before"
  restored orders_kept

  zkctl table drop orders_undo --accept-loss
  zkctl wait table:orders_undo:gone
  start_job DESCRIPTION:2 /backup "$PWD"
  restored orders_undo
}

@test "backups go to the encrypted remote" {
  local option
  command -v rclone || skip "needs rclone"
  example cantle-recovery.7 'REMOTE STORAGE:1' >printed.conf
  rclone config providers | jq -r '.[] | select(.Name == "s3").Options[].Name' >options
  for option in $(rclone config dump --config printed.conf | jq -r '.s3 | del(.type) | keys[]'); do
    grep -x "$option" options
  done
  # A local directory replaces the bucket.
  export RCLONE_CONFIG=$PWD/rclone.conf
  example cantle-recovery.7 'REMOTE STORAGE:1' 'type = s3' 'type = local' \
    'password = ...' "password = $(rclone obscure secret)" >rclone.conf
  run_example cantle-recovery.7 'REMOTE STORAGE:2'
  find bucket/cantle -type f | grep .
  run -1 grep -rl orders bucket

  example cantle-recovery.7 'REMOTE STORAGE:3' %i daily >drop-in
  bash -ec "$(sed -n 's/^ExecStart=//p' drop-in)"
  zkctl jobs | grep -E '^daily +backup .*\bok\b'
  zkctl jobs --remove daily
}

@test "a mirror starts, resyncs a table, and exchanges the clusters' roles" {
  local east=$CANTLE_COORD west
  west=$(CLUSTER_DIR=$PWD/west cluster_up --servers 1 --mdservers 1 && echo "$CANTLE_COORD")
  CANTLE_COORD=$west start_job DESCRIPTION:3 /backup "$PWD" zks://east1:2181 "$east"
  wait_for 60 mirror_shows '.promotable == ["orders"]'
  drop_orders
  zkctl table create orders
  partc put orders 2024-001 pears
  wait_for 60 mirror_shows '.stopped | length == 1'
  procedure 'MIRROR STOPPED FOR A TABLE' /backup "$PWD" zks://west1:2181 "$west"
  wait_for 60 partc get orders 2024-001 --coord "$west"
  partc restore orders --as rescued --accept-inconsistent --coord "$west"
  CANTLE_COORD=$west restored rescued

  procedure 'LOST PRIMARY CLUSTER:1' /backup "$PWD"
  partc put orders promoted 1 --coord "$west"
  procedure 'LOST PRIMARY CLUSTER:3' /backup "$PWD"
  partc put orders back 1
  procedure 'PLANNED MOVE TO THE STANDBY CLUSTER' /backup "$PWD" zks://west1:2181 "$west"
  partc put orders moved 1 --coord "$west"
  procedure 'LOST PRIMARY CLUSTER:2' /backup "$PWD"
  partc put orders forced 1
}

@test "lost coordination data is rebuilt" {
  local id
  server down
  rm -rf "$CLUSTER_DIR"/{coord,zk?/data}
  if [ "${COORD:-file}" = zk ]; then server start zk1 zk2 zk3; fi
  for id in m1 m2 p1; do procedure 'LOST COORDINATION DATA:1' p1 $id /var/lib/cantle "$CLUSTER_DIR"; done
  procedure 'LOST COORDINATION DATA:2'
  assert_line --regexp '^orders +active '
  server up
  restored orders
}

@test "a lost metadata server is replaced" {
  server stop m2
  server add mdserver
  procedure 'LOST METADATA SERVERS' m4 m3
  assert_equal "$(zkctl table show orders --json | jq -r '.metadata_servers | sort | join(" ")')" 'm1 m3'
}
