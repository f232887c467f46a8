#!/usr/bin/env bats
# Programs that are PID 1 of a container, and so all have the same PID.
load ../../lib/cluster
load containers

setup_file() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication quorum --replicas 1
}
teardown_file() { cluster_down; }
setup() { needs_containers; }
teardown() {
  containers_down
  cluster_diagnose
  CLUSTER_DIR=$BATS_TEST_TMPDIR/standby cluster_down
  server up
}

contain_server() {
  server_command "$1"
  contain "$1" "${COMMAND[@]}" --socket "$CLUSTER_DIR/run/$1.sock"
  partc status --at "unix:$CLUSTER_DIR/run/$1.sock" --ready --wait 30s
}
reader_slots() { mdb_stat -r "$1" | awk -v pid="$2" '$1 == pid' | wc -l; }
# Its event loop exists, and it has had a second to install its own handlers.
is_waiting() {
  local pid
  pid=$(container_pid "$1") && readlink "/proc/$pid/fd"/* | grep -q eventpoll && (($(ps -o etimes= "$pid") >= 1))
}

# ends_with SIGNAL STATUS COMMAND...
ends_with() {
  echo "starting ${*:3}"
  contain command "${@:3}"
  wait_for 30 is_waiting command
  end_container command "$1"
  cat command.log
  assert_regex "$status" "^($2)\$"
}

@test "servers with the same PID share the index and the embedded coordination service" {
  server stop r1 p1 m1
  for name in m1 p1 r1; do contain_server "$name"; done
  partc put t k v
  # Closing a store must not free the reader slots of the other process with this PID.
  end_container r1 TERM
  assert_equal "$status" 0
  (($(reader_slots "$CLUSTER_DIR/p1/index" 1) > 0))
  run -0 unshare --pid --fork partc get t k
  assert_output v
  (($(reader_slots "${CANTLE_COORD#file://}" 1) > 0))
  end_container m1 INT
  assert_equal "$status" 0
  end_container p1 ABRT
  assert_equal "$status" 134
}

# bats test_tags=full
@test "a restarted container does not keep the reader slots of its dead predecessor" {
  [[ $CANTLE_COORD == file://* ]] || skip "needs the embedded backend"
  contain old zkctl wait node:p9:ready --timeout 5m
  has_slots() { (($(reader_slots "${CANTLE_COORD#file://}" 1) > 0)); }
  wait_for 30 has_slots
  end_container old KILL
  contain new zkctl wait node:p9:ready --timeout 5m
  has_none() { ! has_slots; }
  wait_for 30 has_none
}

@test "signals end a command that is PID 1" {
  ends_with TERM 143 partc top --interval 5m
  ends_with INT 130 partc top --interval 5m
  ends_with ABRT 134 partc lock t lock -- sleep 300
}

# bats test_tags=full
@test "SIGTERM and SIGINT end every long-running command that is PID 1" {
  local signal
  cantle-local --dir standby up --servers 1 --mdservers 1
  for signal in TERM INT; do
    local ended="0|$((128 + $(kill -l "$signal")))"
    ends_with "$signal" "$ended" httpgate run --listen 127.0.0.1:0
    ends_with "$signal" "$ended" respgate run --listen 127.0.0.1:0 --table t
    ends_with "$signal" "$ended" routegen watch
    ends_with "$signal" "$ended" splitter auto
    ends_with "$signal" "$ended" partc watch t
    ends_with "$signal" "$ended" partc top --count 0
    ends_with "$signal" "$ended" partc archive archive t
    ends_with "$signal" "$ended" partc mirror run mirror t --from "$CANTLE_COORD" --coord "file://$PWD/standby/coord"
    ends_with "$signal" "$ended" partc lock t "$signal" -- sleep 300
    ends_with "$signal" "$ended" partc bench put t --rate 10 --duration 5m
    ends_with "$signal" "$ended" zkctl wait node:p9:ready --timeout 5m
  done
}

# bats test_tags=full
@test "partc and zkctl reap the orphans of their children" {
  mkdir bin
  # Leaves a zombie to PID 1, and counts the zombies of earlier calls.
  cat >bin/ssh <<'END'
#!/bin/bash
pgrep -c -r Z -x sleep >>zombies
orphan=$(sleep 0.05 >/dev/null & echo $!)
until grep -q '^State:.Z' "/proc/$orphan/status"; do sleep 0.02; done
[[ $0 == *ssh ]] || PATH=${PATH#*:} exec rclone "$@"
END
  chmod +x bin/ssh
  ln bin/ssh bin/rclone
  env -u CANTLE_COORD zkctl setup site db1 db2 db3
  PATH=$PWD/bin:$PATH run -4 unshare --pid --fork --mount-proc zkctl deploy site --dry-run
  assert_equal "$(xargs <zombies)" '0 0 0'
  command -v rclone || skip "needs rclone"
  rm zombies
  export RCLONE_CONFIG_DISK_TYPE=local
  PATH=$PWD/bin:$PATH unshare --pid --fork --mount-proc partc backup t "rclone:disk:$PWD/backup"
  assert_regex "$(xargs <zombies)" '^0( 0)+$'
}
