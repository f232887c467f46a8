#!/usr/bin/env bats
# TTLs under wrong clocks and failover.
# bats file_tags=full
load ../lib/cluster
load ../lib/clock

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  need_faketime
  quorum_up
  zkctl table create t --replication push
}
teardown() { own_cluster_down; }

absent() {
  partc get "$@" && return 1
  [ $? = 3 ]
}
# restart_with_clock SECONDS
restart_with_clock() {
  local name
  server kill p1 p2 p3
  set_clock "$1" p1 p2 p3
  for name in p1 p2 p3; do start_with_clock $name; done
  for name in p1 p2 p3; do wait_for 30 is_fit $name; done # an unconfirmed clock expires nothing
}

@test "an expired record does not return after a crash, a failover and a clock that steps back" {
  local table read
  for table in q t; do
    for read in get scan; do partc put $table $read v --ttl 1h; done
    partc put $table stays v --ttl 1d
    verified $table
  done
  partc put q cas v --ttl 1h
  run -3 with_clock +2h partc get q get --direct "$CLUSTER_DIR/p1"
  assert_equal "$(with_clock +2h partc scan t --direct "$CLUSTER_DIR/p1" -o name)" stays

  restart_with_clock 7200
  for table in q t; do
    absent $table get --timeout 60s
    assert_equal "$(partc count $table --prefix scan)" 0
  done
  run -4 partc cas q cas new --expect-value v
  restart_with_clock 0
  server kill "$(await_leader)"
  for table in q t; do assert_equal "$(partc scan $table -o name --timeout 60s)" stays; done
}

@test "a leader whose clock jumps ahead expires nothing early" {
  restart_with_clock 0
  partc put q stays v --ttl 1h --timeout 60s
  verified q
  set_clock 864000 "$(await_leader)"
  partc put q marker v --ttl 5s --timeout 60s # outlasts the time for which a step is ignored
  wait_for 60 absent q marker
  assert_equal "$(partc get q stays)" v
  partc put q later v --ttl 1h
  assert [ "$(partc get q later --show-ttl --json | jq .ttl_ms)" -le 3610000 ]
}

# bats test_tags=slow
@test "a lagging push replica neither revives an older version nor expires a renewed record" {
  partc put t overwritten old --level all
  partc put t renewed old --ttl 2s --level all
  server kill p1 r1
  partc put t overwritten new --ttl 1ms
  partc put t renewed new --ttl 1h
  wait_for 20 absent t overwritten
  server stop r2 r3 p2 p3
  server start p1
  wait_for 60 absent t renewed --level one
  server start p2 p3 r1 r2 r3 --no-wait
  verified t
  assert_equal "$(partc dump t --direct "$CLUSTER_DIR/p1" | jq -r '.key + "=" + .value')" renewed=new
}
