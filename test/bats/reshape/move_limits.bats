#!/usr/bin/env bats
# Moves of many quorum partitions: batching, the throttle, and bootstrap by snapshot.
# bats file_tags=full
load ../../lib/cluster

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

# loaded_table PARTITIONS [FLAG...]: 4 MB on three of four servers.
loaded_table() {
  cluster_up --servers 4 --mdservers 1
  seq -f 'k%04.0f' $((4000 / $1)) $((4000 / $1)) 3999 >"$BATS_TEST_TMPDIR/points"
  zkctl table create t --replication quorum --servers p1,p2,p3 --points "$BATS_TEST_TMPDIR/points" "${@:2}"
  seq -f "k%04.0f"$'\t'"$(printf '%01000d' 0)" 0 3999 >"$BATS_TEST_TMPDIR/records"
  partc load t "$BATS_TEST_TMPDIR/records" --format tsv
}
replicas_on() { zkctl table show t --json | jq --arg s "$1" '[.partitions[].assignments[] | select(.server == $s)] | length'; }
emptied() { [ "$(replicas_on "$1")" = 0 ]; }

throttled_then_released() {
  zkctl table set t move_rate 10K
  run -75 zkctl node replace p3 p4 --timeout 3s
  assert_output --partial "backfilled"
  zkctl table set t move_rate 0
  wait_for 60 emptied p3
  run -0 partc verify t --against "$BATS_TEST_TMPDIR/records" --format tsv
}

@test "node replace needs fewer transactions than partitions, and keeps format 1" {
  loaded_table 32 "${FIXED_LAYOUT[@]}"
  run -0 zkctl node replace p3 p4 --timeout 60s
  assert_equal "$(replicas_on p4)" 32
  zkctl table show t --json | jq -e '.txnseq < 32 and .format == 1'
}

@test "move_rate holds back copies from the log until it is raised" {
  loaded_table 8
  throttled_then_released
}

@test "move_rate holds back snapshots until it is raised" {
  loaded_table 32
  throttled_then_released
  grep -q rebuilt "$CLUSTER_DIR/run/p4.log"
}
