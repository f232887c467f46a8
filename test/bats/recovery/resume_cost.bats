#!/usr/bin/env bats
# The cost of catching up and of purging does not depend on a server's history.
# bats file_tags=full
load ../../lib/cluster

SEGMENT_MIB=64

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

mib_read() { awk '/^rchar/ { print int($2 / 1048576) }' "/proc/$(cut -d' ' -f1 "$CLUSTER_DIR/run/$1.pid")/io"; }
write_mib() { partc bench put "$1" --records 1000 --value-size 4096 --count $(($2 * 256)) --in-flight 64; }
save_cursor() { partc watch t --until-synced --json | tail -n 1 | jq -er .cursor >"$BATS_TEST_TMPDIR/cursor"; }
resumes_within() { # CHANGES MIB
  local start changes cost
  start=$(mib_read p1)
  changes=$(partc watch t --from "@$BATS_TEST_TMPDIR/cursor" --until-synced | wc -l)
  cost=$(($(mib_read p1) - start))
  echo "read $cost MiB"
  assert_equal "$changes" "$1"
  [ "$cost" -le "$2" ]
}
trash_has() { [ "$(zkctl trash list --json | jq -s 'map(.count) | add // 0')" = "$1" ]; }
starts_after() { [ "$(cat "$CLUSTER_DIR/p1/push/journal-start")" -gt "$1" ]; }
p2_has() { [ "$(zkctl table size t --json | jq 'select(.server == "p2").records')" = "$1" ]; }

@test "after a restart, a watch of 256 buckets reads only the journal since its cursor" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication quorum --replicas 1 --keyspace hash --buckets 256
  write_mib t 256
  save_cursor
  write_mib t 16
  server stop p1
  server start p1
  zkctl wait table:t:settled
  resumes_within 4096 $((3 * 16 + SEGMENT_MIB))
}

@test "a watch reads the log of a split partition once" {
  cluster_up --servers 1 --mdservers 1
  for kind in quorum push; do
    zkctl table create t --replication "$kind" --replicas 1
    save_cursor
    printf 'k%s\t%016384d\n' {1..4096} >"$BATS_TEST_TMPDIR/in"
    partc load t "$BATS_TEST_TMPDIR/in" --format tsv
    for key in k{2..6}; do splitter split t "$(partc route t -o name | tail -n 1)" --at "$key"; done
    partc put t k9999 v
    resumes_within 2049 64
    zkctl table drop t --accept-loss
  done
}

@test "after a restart, replpush reads only the journal that a lagging replica needs" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create history --replication quorum --replicas 3
  zkctl table create t --replication push --replicas 3 --keyspace hash --buckets 256
  write_mib history 256
  wait_for 60 starts_after 3
  server stop p2
  partc bench put t --count 2000
  server stop r1
  server start r1
  server start p2
  wait_for 60 streams_caught_up r1
  wait_for 60 p2_has 2000
  echo "read $(mib_read r1) MiB"
  [ "$(mib_read r1)" -le $((2 * SEGMENT_MIB)) ]
}

@test "1,024 small replicas are purged in five seconds" {
  cluster_up --servers 1 --mdservers 1
  for kind in push quorum; do
    zkctl table create t --replication "$kind" --replicas 1 --keyspace hash --buckets 512
    partc bench put t --count 5000
    zkctl table drop t --accept-loss
  done
  wait_for 60 trash_has 1024
  time zkctl trash purge --accept-loss --timeout 5s
  trash_has 0
}
