#!/usr/bin/env bats
# How long writes pause when a quorum leader's disk fills up or its links to the other servers are cut.
#
#   bats test/bench/half_working.bats      as root; ROUNDS (default 5) and CANTLE_BIN apply
#
# One client writes sequentially while the fault begins. Its slowest write, retries included, is the pause.
#
# The client sends 200 puts per second, and the slowest should take at most 2 s.
load ../lib/cluster
load ../lib/netns

TARGET_MS=2000
LOAD=(bench put q --in-flight 1 --rate 200 --duration 10s --timeout 30s --json)

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  MOUNTED=()
}
teardown() {
  if [ -n "${NET_SERVERS:-}" ]; then net_down; else cluster_down; fi
  for dir in "${MOUNTED[@]}"; do umount "$dir"; done
}

# measure LABEL START_LOAD BREAK MEND: BREAK and MEND get the leader's name.
measure() {
  local round old pauses
  for ((round = 0; round < ${ROUNDS:-5}; round++)); do
    wait_for 60 zkctl status -x
    "$2"
    sleep 2
    old=$(leader)
    "$3" "$old"
    wait "$SPAWN_PID"
    leader_is_not "$old"
    grep '^{' writer | jq -e 'select(.failed == 0) | .latency_us_max / 1000 | round' >>pauses
    "$4" "$old"
  done
  pauses=$(jq -rs 'sort | "median \(.[length / 2 | floor]) ms, worst \(.[-1]) ms"' pauses)
  echo "# $1: $pauses (target $TARGET_MS ms)" >&3
  jq -es "max <= $TARGET_MS" pauses
}

write_locally() { spawn writer "$CANTLE_BIN/partc" "${LOAD[@]}"; }
fill_disk() { fallocate -l "$(($(df -k --output=avail "$CLUSTER_DIR/$1" | tail -n 1) - 64))K" "$CLUSTER_DIR/$1/filler"; }
free_disk() { rm "$CLUSTER_DIR/$1/filler"; }

@test "writes resume after the leader's disk fills up" {
  unset -f zkctl partc # they run in a network namespace
  quorum_up
  for p in p1 p2 p3; do
    server stop "r${p#p}" "$p"
    mv "$CLUSTER_DIR/$p" "$p"
    mkdir "$CLUSTER_DIR/$p"
    mount -t tmpfs -o size=200m tmpfs "$CLUSTER_DIR/$p" || skip "cannot mount a tmpfs here"
    MOUNTED+=("$CLUSTER_DIR/$p")
    cp -a "$p/." "$CLUSTER_DIR/$p"
    server start "$p" "r${p#p}"
  done
  measure "full disk" write_locally fill_disk free_disk
}

write_over_network() { client writer "$CANTLE_BIN/partc" "${LOAD[@]}"; }
cut_links() { for peer in p1 p2 p3; do [ "$peer" = "$1" ] || lose "$1" "$peer"; done; }

@test "writes resume after the leader's links to its peers are cut" {
  net_have || skip "$(net_why)"
  net_up 3
  zkctl table create q --replication quorum
  measure "cut links" write_over_network cut_links heal
}
