#!/usr/bin/env bats
# Readers that stall cannot fill the disk or block other readers. Set SEED to repeat a run.
# bats file_tags=full
load ../../lib/cluster

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() {
  own_cluster_down
  [ -z "${MOUNTED:-}" ] || umount "$MOUNTED"
}

# on_small_disk CHECK: runs a check of stalled_readers.py against a server whose index has 200 MiB.
on_small_disk() {
  use_python_package
  mkdir "$BATS_TEST_TMPDIR/index"
  mount -t tmpfs -o size=200m tmpfs "$BATS_TEST_TMPDIR/index" || skip "cannot mount a tmpfs here"
  MOUNTED=$BATS_TEST_TMPDIR/index
  cluster_up --servers 1 --mdservers 1 --partd-arg --overlay-mib=4 \
    --partd-arg "--index-dir=$MOUNTED" --replpush-arg "--index-dir=$MOUNTED"
  timeout 280 /usr/bin/python3 -B "$BATS_TEST_DIRNAME/stalled_readers.py" "$1" "$MOUNTED" "${SEED:-$RANDOM}" 3>&-
  run -1 grep -w read-only "$CLUSTER_DIR/run/p1.log"
}

@test "writes succeed and counts answer while random readers stall on a small disk, with compactions" {
  on_small_disk readers_stall
  grep -q scan-cut-off "$CLUSTER_DIR/run/p1.log"
}

@test "overwrites do not take back the space that a compaction has returned" {
  on_small_disk space_stays_free
}
