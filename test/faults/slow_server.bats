#!/usr/bin/env bats
# One slow server is reported and stops leading. Slowness that all servers share causes no election.
load ../lib/cluster
load ../lib/slow_disks

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c CANTLE_METRICS_LISTEN=127.0.0.1:0
  cd "$BATS_TEST_TMPDIR" || return
  with_slow_disks quorum_up
  partc put q k v
  OLD=$(await_leader)
}
teardown() {
  kill_jobs TERM
  server kill p1 p2 p3 || true # a clean shutdown would wait for the disks
  own_cluster_down
}

write() { spawn bench.log partc bench put "$1" --in-flight 4 --rate 50 --duration 300 --keep-going; }
reported() { zkctl status --json | jq -e --arg id "$1" '[.findings[] | select(.kind == "slow").server] == [$id]'; }
epoch() { zkctl cat distribution/1_q/regions/1/government | grep '^epoch:'; }

@test "a server with a slow disk is reported and stops leading, but can hold a new table" {
  write q
  sync_delay 400 "$OLD"
  wait_for 60 reported "$OLD"
  wait_for 30 leader_is_not "$OLD"
  run -2 zkctl status -x
  assert_output --partial "$OLD: slow: its disk has been much slower"
  run -0 curl -sSf --noproxy '*' "http://$(grep -oP 'metrics address=\K\S+' "c/run/$OLD.log")/metrics"
  assert_line 'cantle_unfit{reason="slow"} 1'
  zkctl table create t --replication push --keyspace hash --buckets 2
}

# bats test_tags=full
@test "an idle server recovers from being slow" {
  write q
  sync_delay 400 "$OLD"
  wait_for 60 reported "$OLD"
  kill_jobs TERM
  sync_delay 0 "$OLD"
  wait_for 60 zkctl status -x
}

# bats test_tags=full
@test "a process that keeps pausing is reported and stops leading" {
  local pid
  read -r pid _ <"c/run/$OLD.pid"
  spawn pauses.log sh -c "while kill -STOP $pid; do sleep 0.2; kill -CONT $pid; sleep 0.05; done"
  wait_for 60 reported "$OLD"
  wait_for 30 leader_is_not "$OLD"
  run -2 zkctl status -x
  assert_output --partial 'its process pauses'
}

# bats test_tags=full
@test "with 2 s syncs everywhere the leader stays, also at a map change, and a crashed one is replaced" {
  local before
  before=$(epoch)
  sync_delay 2000 p1 p2 p3
  for n in 1 2 3; do partc put q k $n --timeout 60s; done
  zkctl table set q pipeline star
  for n in 4 5 6; do partc put q k $n --timeout 60s; done
  assert_equal "$(epoch)" "$before"
  run -0 zkctl status -x
  server kill "$OLD"
  partc put q k 7 --timeout 60s
}

# bats test_tags=full
@test "hung disks are reported even if all of them hang" {
  sync_delay 100000 p1 p2 p3
  write q
  wait_for 60 fails_with 'has not completed a sync' zkctl status -x
  assert_equal "$(partc get q k)" v
}
