#!/usr/bin/env bats
# zkctl node space: the figures, and the reasons why space is not freed.
# bats file_tags=full
load ../../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  kill_jobs
  own_cluster_down
}

shows() { zkctl node space p1 --json | jq -e "$1"; }
# held SPACE REASON [CONDITION]
held() { shows "any(.holds[]; .space == \"$1\" and .reason == \"$2\" and (${3:-true}))"; }
released() { shows "all(.holds[]; .reason != \"$1\")"; }
# A push table spreads its keys over the replicas, and p1 must accept some of the writes.
fill_segment() { partc bench put "$1" --records 40 --value-size 500000 --count 150; }
disk_bytes() { du -scB1 "$@" | tail -n 1 | cut -f1; }

@test "space moves from records to the trash, to free pages and to the file system" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication push --replicas 1
  head -c 7500000 /dev/urandom | base64 -w 100000 | nl -n rz -w 3 | partc load t --format tsv
  partc delete t 001 002
  wait_for 30 shows '.records == 98 and .tombstones == 2 and .live_logical_bytes == 98 * 100003 and .exact'
  shows ".index_bytes > 7000000 and (.index_bytes + .free_page_bytes - $(disk_bytes c/p1/index) | fabs) < 500000"
  shows "(.journal_bytes - $(disk_bytes c/p1/journal/*.seg) | fabs) < 500000"
  held tombstones grace '.tables == ["t"]'
  run -0 zkctl node space
  assert_line "    records     98, 9.3 MiB logical"
  assert_line "      held: the grace period is 24 h (t)"
  zkctl table set t tombstone_grace 0
  held tombstones disabled

  zkctl table drop t --accept-loss
  wait_for 30 shows '.records == 0 and .trash_logical_bytes == 98 * 100003'
  held trash expiry
  zkctl trash purge --accept-loss
  shows '.trash_logical_bytes == 0 and .index_bytes < 1000000 and .free_page_bytes > 7000000'
  held free-pages reuse
  zkctl node compact
  shows '.free_page_bytes < 2000000 and .holds == []'
  run -3 zkctl node space m1
}

@test "a stopped replica holds the journal and tombstones of a push table until it returns" {
  cluster_up --mdservers 1
  zkctl table create t --replication push --option tombstone_grace=1s
  server stop p3
  partc delete t gone
  fill_segment t
  wait_for 60 held journal replica-down '.tables == ["t"] and (.fix | endswith("zkctl node dead p3"))'
  wait_for 30 held tombstones replica-down
  run -69 zkctl node space
  assert_output --partial "server p3: not registered"
  server start p3
  wait_for 90 shows '.tombstones == 0 and all(.holds[]; .space != "journal" or .reason == "checkpoint")'
}

@test "retention holds the journal of a quorum table" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --retention-mib=512 --partd-arg --retention-hours=3
  zkctl table create t --replicas 1 --replication quorum
  fill_segment t
  wait_for 60 held journal retention '.text | endswith("3 h or 512.0 MiB")'
}

write_and_find_reader() { partc put t k v && held free-pages reader ".text | startswith(\"process $1 \")"; }
@test "a process that holds an index snapshot is named" {
  command -v mdb_dump || skip "needs lmdb-utils"
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication push --replicas 1
  seq -f $'k%g\tv' 5000 | partc load t --format tsv
  wait_for 30 shows '.records == 5000'
  mkfifo pipe
  exec 8<>pipe # never read, so the dump blocks
  spawn dump.log mdb_dump -s records -f pipe c/p1/index
  wait_for 60 write_and_find_reader "$SPAWN_PID"
  kill -KILL "$SPAWN_PID"
  wait_for 60 released reader
}

@test "silent partition and metadata servers do not hide the others" {
  cluster_up --mdservers 1
  zkctl table create t --replication push
  partc delete t gone --level all
  wait_for 30 held tombstones grace
  server kill p2 p3 m1 --signal STOP
  run -69 --separate-stderr timeout 20 zkctl node space --timeout 2s --json
  assert_equal "$(jq -cs 'map([.server, .tombstones, .error != null])' <<<"$output")" \
    '[["p1",1,false],["p2",null,true],["p3",null,true]]'
  jq -es 'any(.[0].holds[]; .reason == "unknown")' <<<"$output"
}

@test "the operator role is necessary and sufficient" {
  cluster_up --servers 1 --mdservers 1 --roles
  zkctl token create operator --operator >operator.token
  zkctl token create reader --reader t >reader.token
  server reload
  zkctl table create t --replication push --replicas 1
  partc delete t gone
  CANTLE_TOKEN_FILE=operator.token wait_for 30 held tombstones grace
  run -77 zkctl node space --token-file reader.token
}
