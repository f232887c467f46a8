#!/usr/bin/env bats
# What a server reports when it cannot keep disk reads off its event loop.

load ../lib/cluster

setup_file() { gcc -shared -fPIC -o "$BATS_FILE_TMPDIR/no_probes.so" "$TEST_LIB/no_probes.c"; }
setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

# without MODE COMMAND...: see no_probes.c.
without() { NO_PROBES=$1 LD_PRELOAD=$BATS_FILE_TMPDIR/no_probes.so "${@:2}"; }

load_and_stop() {
  zkctl table create q --replication quorum --replicas 1 >/dev/null
  seq -f "k%015.0f"$'\t'"$(printf '%0400d' 7)" 0 19999 | partc load q - --format tsv >/dev/null
  server stop p1
}

reported() {
  partc bench get q --records 20000 --rate 500 --duration 500ms >/dev/null
  zkctl status | grep -q 'p1: blocking-reads'
}

read_from_disk() {
  local file=$CLUSTER_DIR/p1/index/data.mdb
  wait_for 20 leads
  dd if="$file" iflag=nocache count=0 status=none
  (($(fincore -bn -o RES "$file") < 4 << 20)) || skip "this file system keeps its page cache"
  wait_for 30 reported
  run -2 zkctl status
}

@test "status reports disk reads on the event loop if mincore is refused" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --cache-mib=1
  load_and_stop
  without mincore server start p1
  read_from_disk
  assert_line --regexp 'p1: blocking-reads: .*; fix: allow mincore'
  server stop p1
  server start p1
  wait_for 20 leads
  run -1 reported
}

# bats test_tags=full
@test "status reports disk reads on the event loop if the index has larger pages than the kernel" {
  (($(getconf PAGESIZE) < 32768)) || skip "LMDB has no pages larger than this kernel's"
  without page-size cluster_up --servers 1 --mdservers 1 --partd-arg --cache-mib=1
  load_and_stop
  server start p1
  read_from_disk
  assert_line --regexp 'p1: blocking-reads: .*larger pages; fix: .*zkctl node drain p1'
}
