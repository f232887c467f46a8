#!/usr/bin/env bats
# Readers share snapshots, which end with them. See "Snapshots" in partd(8).
load ../../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  kill_jobs KILL
  own_cluster_down
}

# The principal `reader` may only read table q.
start_with_roles() {
  cluster_up --servers 3 --mdservers 1 --roles
  cp "$CANTLE_TOKEN_FILE" admin.token
  zkctl token create reader --reader q >reader.token
  server reload
  zkctl table create q --keyspace hash --buckets 4
  records rows 2000 200
  sed -i s/^k/r/ rows # apart from the keys of partc bench
  partc load q rows --format tsv >/dev/null
}
check() {
  PYTHONPATH=$TEST_LIB /usr/bin/python3 -B "$BATS_TEST_DIRNAME/snapshot_readers.py" "$@" "$CLUSTER_DIR"/run/p?.sock
}
# start_scans COUNT FLAG...: each prints its number of records into a file of its own. Sets SCANS.
start_scans() {
  local n
  SCANS=()
  for n in $(seq "$1"); do
    # shellcheck disable=SC2016
    spawn "scan$n.log" bash -c 'set -o pipefail; partc scan q -o tsv "$@" | wc -l >"$0"' "scan$n.count" "${@:2}"
    SCANS+=("$SPAWN_PID")
  done
}
# scans_return RECORDS
scans_return() {
  local pid
  for pid in "${SCANS[@]}"; do wait "$pid" || { grep -hv 'as of LSN' scan*.log && return 1; }; done
  assert_equal "$(cat scan*.count | sort | uniq -c | xargs)" "${#SCANS[@]} $1"
}

@test "read-only readers share snapshots, can repeat a last page, and leave none behind" {
  start_with_roles
  check shared
  spawn writes.log partc bench put q --connections 2 --rate 200 --duration 300s
  CANTLE_TOKEN_FILE=$PWD/reader.token start_scans 20 --consistent --prefix r --timeout 60s
  scans_return 2000
  wait_for 30 check none
}

@test "the snapshots of a reader that is killed end with its connection" {
  start_with_roles
  check disconnected
  mkfifo pipe
  # shellcheck disable=SC2016
  spawn scan.log bash -c 'exec partc scan q --consistent -o tsv >"$0"' pipe
  exec 7<pipe
  read -r -u 7
  kill -KILL "$SPAWN_PID"
  exec 7<&-
  wait_for 30 check none
}

# bats test_tags=full
@test "a scan waits beyond its timeout while other readers use all snapshots, and idle readers give way" {
  start_with_roles
  check queued
}

# bats test_tags=slow
@test "200 scans of a million records finish beside writes, within the memory budget" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --memory-mib=256
  zkctl table create q --keyspace range --replicas 1
  records rows 1000000 16
  sed -i s/^k/r/ rows # apart from the keys of partc bench
  partc load q rows --format tsv --timeout 60s >/dev/null
  local pid writer
  pid=$(server status | awk '$1 == "p1" { print $3 }')
  spawn memory.log bash -c "while grep RssAnon /proc/$pid/status; do sleep 0.2; done"
  spawn writes.log partc bench put q --connections 2 --rate 500 --duration 3000s
  writer=$SPAWN_PID
  start_scans 200 --prefix r --timeout 120s
  scans_return 1000000
  kill -0 "$writer"
  assert [ "$(awk '$2 > most { most = $2 } END { print most }' memory.log)" -lt $((256 << 10)) ]
  no_snapshots() {
    "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" status |
      jq -e '.counts | from_entries | .scans_kept == 0 and .snapshots_open == 0 and .snapshot_marks > 0'
  }
  wait_for 30 no_snapshots
}
