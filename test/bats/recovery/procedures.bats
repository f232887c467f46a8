#!/usr/bin/env bats
# The procedures of cantle-operations(7) that the tests of single features do not cover.
# bats file_tags=full
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() { own_cluster_down; }

up() {
  cluster_up "$@"
  zkctl table create orders --replication push
  partc put orders old balance=1000 --level all
}
keys() { partc scan "$1" --level all --keys-only -o name | xargs; }
reports() { zkctl status --json | jq -e --arg kind "$1" 'any(.conditions[]; .kind == $kind)'; }

# Runs the command that zkctl status prints for a condition, which must then be gone.
apply_fix() {
  wait_for 30 reports "$1"
  run -2 zkctl status
  assert_line --regexp ": $1: .*; fix: partc repair orders"
  bash -c "$(sed -n "s/.*: $1: .*; fix: //p" <<<"$output" | head -n 1)"
  wait_for 30 zkctl status -x
}

@test "status reports diverged and damaged replicas, and the fixes that it prints work" {
  up --mdservers 1 --partd-arg --scrub-rate-kib=0
  "$BATS_TEST_DIRNAME/../../lib/snapshot_chunk.py" c/run/p1.sock orders lonely
  run -2 partc verify orders --deep
  apply_fix diverged
  verified orders
  push_logs_delivered

  for name in p1 p2 p3; do corrupt_index "$name" balance=1 balance=9; done
  run -2 partc repair orders
  apply_fix damaged
  assert_equal "$(keys orders)" lonely
}

@test "a push table returns to three replicas after one is rolled back and another is lost" {
  up --mdservers 1
  splitter split orders 1 --at o
  server stop r1 p1
  cp -a --sparse=always c/p1 copy
  server start p1 r1
  partc put orders new 1 --level all
  partc delete orders old --level all
  server stop r1 p1 r2 p2
  rm -r c/p1 c/p2
  mv copy c/p1
  server start p1 r1 --no-wait
  server add server
  wait_for 30 reports rebuilding

  run -5 zkctl node replace p2 p4
  run -5 zkctl node replace p2 p4 --table orders --accept-loss
  run -5 zkctl node dead p2
  run -5 zkctl node remove p2 --force
  run -2 zkctl recover
  assert_line --regexp '^orders .* p2 +force +possible '
  zkctl node replace p2 p4 --accept-loss --timeout 60s
  wait_for 60 zkctl status -x
  verified orders --deep
  assert_equal "$(partc hash orders --json | jq -r .server | sort -u | xargs)" "p1 p3 p4"
  assert_equal "$(keys orders)" new
}

@test "a timeout does not give up the only server with a write while another replica is being rebuilt" {
  up --mdservers 1
  zkctl table create fewer --replication push
  server stop r1 p1
  cp -a --sparse=always c/p1 copy
  server start p1 r1
  server stop r3 p3
  for table in orders fewer; do wait_for 30 partc put $table new 1 --level majority; done
  server stop r1 p1 r2 p2
  rm -r c/p1
  mv copy c/p1
  server start p3 r3 p1 r1 --no-wait
  wait_for 60 reports rebuilding

  spawn watch.log routegen watch --level repair --dead-timeout 2s --hold-down 1s --interval 200ms
  WRITER=$SPAWN_PID
  wait_for 60 grep -q 'marked-dead server=p2' watch.log
  zkctl table set fewer replicas 2 --no-wait
  server add server
  for name in p1 p4; do wait_for 60 partc get orders old --direct c/$name --index-only; done
  for table in orders fewer; do
    run partc get $table new --level majority --timeout 2s
    assert_output --regexp 'CATCHING_UP|NO_QUORUM|UNAVAILABLE'
    zkctl table show $table --json | jq -e 'any(.partitions[0].assignments[]; .server == "p2")'
  done
  server start p2 r2
  wait_for 60 zkctl status -x
  for table in orders fewer; do wait_for 60 partc get $table new --level majority; done
  wait_for 60 partc get orders new --direct c/p4
}

@test "a metadata server with a damaged store rejoins with an empty directory" {
  up --mdservers 3 --mdserver-arg --map-copies=0
  server stop m1
  dd if=/dev/zero of=c/m1/meta/data.mdb bs=4096 seek=2 count=16 conv=notrunc status=none
  run server start m1
  wait_for 30 not_running m1
  grep CORRUPT c/run/m1.log

  zkctl md leave orders m1
  rm -r c/m1
  server start m1
  zkctl md join orders m1
  server stop m2
  splitter split orders 1 --at m # needs m1 for a majority
}

@test "the README's backup commands run, and backups below a full one can be removed" {
  cluster_up --mdservers 1
  zkctl table create orders
  partc put orders old balance=1000
  sed -n '/^## Backup/,/^## /s/^    //p' "$BATS_TEST_DIRNAME/../../../README.md" >example.sh
  bash -eu example.sh
  assert_equal "$(keys orders_copy)" old

  partc backup orders backup/orders --full
  partc put orders new 1
  partc backup orders backup/orders
  rm backup/orders/000001.*
  partc backup --verify backup/orders
  partc restore backup/orders --as newest --verify
  assert_equal "$(keys newest)" "new old"
}

# bats test_tags=slow
@test "status names a process that holds an index snapshot until it is stopped" {
  command -v mdb_dump || skip "needs lmdb-utils"
  up --mdservers 1
  records input 1000 1000
  partc load orders input --format tsv
  verified orders
  mkfifo pipe
  exec 8<>pipe # never read, so the dump blocks
  spawn dump.log mdb_dump -s records -f pipe c/p1/index
  WRITER=$SPAWN_PID
  write_and_check() { partc put orders k v && sleep 1 && reports stale-reader; }
  wait_for 180 write_and_check
  run -2 zkctl status
  assert_output --partial "p1: stale-reader: process $WRITER "
  kill -KILL "$WRITER"
  wait_for 60 zkctl status -x
  zkctl node compact p1
}
