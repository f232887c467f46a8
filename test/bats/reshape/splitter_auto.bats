#!/usr/bin/env bats
# splitter auto with real servers. test/unit/splitter/auto_split_test.cc covers its decisions.
load ../../lib/cluster

setup_file() { cluster_up --servers 4 --mdservers 1; }
teardown_file() { cluster_down; }
setup() {
  STARTED=()
  INPUT=$BATS_TEST_TMPDIR/input.tsv
  records "$INPUT" 1500 1000
  start_auto first
}
teardown() {
  kill "${STARTED[@]}" 2>/dev/null || true
  wait "${STARTED[@]}" || true
  tail -n 30 "$BATS_TEST_TMPDIR"/*.log
  cluster_diagnose
}

start() { # NAME COMMAND...
  spawn "$BATS_TEST_TMPDIR/$1.log" "${@:2}"
  STARTED+=("$SPAWN_PID")
}
start_auto() { start "$1" splitter auto --interval 300ms; }
logged() { grep -q "$2" "$BATS_TEST_TMPDIR/$1.log"; }
partitions() { zkctl table show "$1" --json | jq -e ".partitions | length $2 and all(.state == \"active\")"; }
below() { partc hash "$1" --json | jq -se "all(.bytes != null and .bytes <= $2)"; }

@test "tables of every kind split as they grow and merge as they shrink" {
  tables=(range-push range-quorum hash-push hash-quorum)
  for table in "${tables[@]}"; do
    if [[ $table == hash* ]]; then layout=(--buckets 2); else layout=(--option min_partitions=2); fi
    zkctl table create "$table" --keyspace "${table%-*}" --replication "${table#*-}" "${layout[@]}" \
      --option split_bytes=600000 --option split_cooldown=1
    partc load "$table" "$INPUT" --format tsv
  done
  records "$INPUT.small" 1500 16
  for table in "${tables[@]}"; do
    wait_for 90 partitions "$table" ">= 3"
    wait_for 90 below "$table" 600000
    verified "$table" --against "$INPUT" --format tsv
    partc load "$table" "$INPUT.small" --format tsv
  done
  for table in "${tables[@]}"; do
    wait_for 90 partitions "$table" "== 2"
    verified "$table" --against "$INPUT.small" --format tsv
  done
}

# bats test_tags=full
@test "a small partition is split when it takes too many writes" {
  zkctl table create hot --replication quorum --option split_writes=5
  start bench partc bench put hot --rate 200 --records 1000 --duration 600s --keep-going
  wait_for 90 partitions hot ">= 2"
  logged first "auto-split table=hot"
}

# bats test_tags=full
@test "a standby takes over, and moves neighbours to the same servers to merge them" {
  wait_for 30 logged first state=active
  start_auto second
  wait_for 30 logged second state=standby
  zkctl table create apart --replication push --servers p1,p2,p3 --option split_cooldown=1
  partc load apart "$INPUT" --format tsv
  splitter split apart 1 --high p2,p3,p4
  kill -KILL "${STARTED[0]}"
  zkctl table set apart split_bytes 10000000
  wait_for 90 partitions apart "== 1"
  logged second "auto-merge table=apart"
  verified apart --against "$INPUT" --format tsv
  kill -TERM "${STARTED[1]}"
  wait "${STARTED[1]}"
}

# bats test_tags=full
@test "it stops cleanly, like partd, while the metadata servers are down" {
  zkctl table create idle --replication push
  server stop p4 m1
  server start p4 --no-wait
  start_auto late
  wait_for 30 logged late state=
  wait_for 30 zkctl cat nodes/active/p4
  kill -TERM "${STARTED[@]}"
  for pid in "${STARTED[@]}"; do wait "$pid"; done
  server stop p4
  server start m1 p4
  run ! grep check-failed "$CLUSTER_DIR/run/p4.log"
}
