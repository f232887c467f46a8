#!/usr/bin/env bats
# partc mirror, from a cluster of four servers (east, the default) to a cluster of one (west).
# bats file_tags=san
load ../../lib/cluster
load ../../lib/clock
load ../../lib/recovery

setup_file() {
  CLUSTER_DIR=$BATS_FILE_TMPDIR/west
  cluster_up --servers 1 --mdservers 1
  export WEST=$CANTLE_COORD
  export CLUSTER_DIR=$BATS_FILE_TMPDIR/east
  cluster_up --servers 4 --mdservers 1
  export EAST=$CANTLE_COORD
}
teardown_file() {
  CLUSTER_DIR=$BATS_FILE_TMPDIR/west cluster_down
  cluster_down
}
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  stop_background
  cluster_diagnose
  drop_tables
  west drop_tables
}

west() { CANTLE_COORD=$WEST CLUSTER_DIR=$BATS_FILE_TMPDIR/west "$@"; }
start_mirror() { west background "mirror${#STARTED[@]}.log" partc mirror run dir --from "$EAST" "$@"; }
mirrored() { partc mirror status dir --json | jq -e --arg time "$2" ".tables == $1 and .instant > \$time"; }
catches_up() { wait_for 60 mirrored "$1" "$(date -u +%FT%T.%3NZ)"; }
same() { [ "$(contents "$1")" = "$(west contents "$1")" ]; }

# Writes numbered keys to whichever cluster accepts them.
write_anywhere() {
  local n=0 coord
  while [ ! -e stop ]; do
    for coord in "$EAST" "$WEST"; do
      n=$((n + 1))
      if partc put t "k$n" v --coord "$coord"; then echo "k$n $coord" >>acknowledged; fi
    done
  done
}
writes_reach() { tail -n 1 acknowledged | grep -F " $1"; }

@test "switchover and back under load loses no acknowledged write, and a killed mirror resumes" {
  local writer
  zkctl table create t --replication quorum --keyspace hash --buckets 4 --option ttl=1d
  partc put t permanent v --ttl never
  start_mirror --job west
  catches_up 1
  crash "$SPAWN_PID"
  background writer.log bash -c "$(declare -f write_anywhere); write_anywhere"
  writer=$SPAWN_PID
  wait_for 60 writes_reach "$EAST"
  start_mirror --job west
  catches_up 1
  wait_for 60 west bash -c 'zkctl jobs | grep -E "^west +mirror"'

  partc mirror switchover dir --json | jq -e --arg coord "$WEST" '.primary | endswith($coord)'
  run -75 partc put t k v
  assert_output --partial 'the table is a standby'
  wait_for 60 writes_reach "$WEST"
  partc mirror switchover dir
  wait_for 60 writes_reach "$EAST"
  touch stop
  wait "$writer"
  assert_equal "$(comm -23 <(cut -d ' ' -f 1 acknowledged | sort) <(partc scan t -o name | sort))" ''
  wait_for 60 same t
}

# bats test_tags=full
@test "failover promotes a state with the right total, and failback saves what was lost" {
  start_bank
  start_mirror --interval 100ms
  catches_up 2
  splitter split left key:a10 --at a20
  west splitter split left key:a70 --at a80
  zkctl node replace p1 p4 --table left
  server kill p2
  catches_up 2
  crash "$SPAWN_PID"
  partc put left lost 1
  server kill p1 p3 p4
  crash "$BANK"

  run -0 --separate-stderr partc mirror failover dir --accept-loss --accept-unfenced --json
  jq -e '.phase == "detached" and .writes_lost_after and .old_primary_fenced == false' <<<"$output"
  west assert_total left right
  west partc put left new 2
  run -4 partc mirror switchover dir

  server start p1 p2 p3 p4
  run -0 partc mirror failback dir --timeout 60s
  assert_output --partial dir/lost-1-left.jsonl
  jq -es 'any(.key == "lost")' dir/lost-1-left.jsonl
  run -3 partc get left lost
  assert_equal "$(partc incr left new)" 3
  assert_total left right
  run -75 west partc put left k v
}

# bats test_tags=full
@test "a mirror on a host with a wrong clock keeps expiry times and reports the real loss window" {
  local offset
  need_faketime
  zkctl table create t --replication quorum
  for offset in +30d -30d; do
    partc put t "k$offset" v --ttl 1h
    west with_clock "$offset" partc mirror run dir --from "$EAST" --once
    same t
  done
  with_clock +30d partc mirror switchover dir
  assert_equal "$(west partc scan t -o name | xargs)" 'k+30d k-30d'
  partc mirror run dir --once
  west server kill p1
  with_clock +30d partc mirror failover dir --accept-loss --accept-unfenced --json >report
  west server start p1
  jq -e '.loss_window_ms > 0 and .loss_window_ms < 600000' report
}

# bats test_tags=full
@test "a standby stays fenced through splits, merges and restarts, and never overwrites other records" {
  zkctl table create t --replication quorum
  zkctl table create taken --replication quorum
  zkctl table create p --replication push
  west zkctl table create taken --replication quorum --replicas 1
  west partc put taken mine v
  partc put t a 1
  run -64 partc mirror run dir --from "$EAST"
  run -64 west partc mirror run dir p --from "$EAST"
  run -4 west partc mirror run dir --from "$EAST" --once
  assert_output --partial 'the standby has other records'
  assert_equal "$(west partc scan taken -o name)" mine
  west zkctl table drop taken --accept-loss
  partc mirror run dir --once

  refuses() {
    run -75 west partc put t a 2
    run -75 west partc incr t z
    assert_output --partial 'the table is a standby'
  }
  west splitter split t 1 --at m
  refuses
  west splitter merge t key:a key:z
  west server kill p1
  west server start p1
  refuses
  partc delete t a
  partc put t z 1
  partc mirror run dir --once
  same t

  run -5 west partc mirror open t
  west partc mirror open t --accept-loss
  west partc put t z 2
  run -4 partc mirror run dir --once
  assert_equal "$(west partc get t z)" 2
}
