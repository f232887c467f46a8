# Helpers for the tests of archives and mirrors. They work in the test's directory.
# shellcheck shell=bash

STARTED=()
background() {
  spawn "$@"
  STARTED+=("$SPAWN_PID")
}
crash() {
  kill -KILL "$1"
  wait "$1" 2>/dev/null || true
}
stop_background() {
  local pid
  for pid in "${STARTED[@]}"; do
    if jobs -pr | grep -qx "$pid"; then crash "$pid"; fi
  done
  [ "${BATS_TEST_COMPLETED:-}" = 1 ] || tail -n 15 ./*.log || true
}

contents() {
  partc scan "$@" --json --show-ttl | jq -c '[.key // {key_b64}, .point, .value // {value_b64}, .expires_ms]'
}
has_finding() { zkctl status --json | jq -e --arg kind "$1" 'any(.findings[]; .kind == $kind)'; }
no_tables() { [ -z "$(zkctl ls distribution)" ]; }
drop_tables() {
  local table
  for table in $(zkctl table list -o name); do zkctl table drop "$table" --accept-loss || true; done
  wait_for 60 no_tables
}

# Starts transfers among 100 accounts in the tables left and right, which have several partitions. Sets BANK.
start_bank() {
  echo a50 >points
  zkctl table create left --replication quorum --points points --servers p1,p2,p3
  zkctl table create right --replication quorum --keyspace hash --buckets 2
  background bank.log /usr/bin/python3 "$TEST_LIB/transfers.py" bank "$CLUSTER_DIR"/run/p?.sock
  export BANK=$SPAWN_PID
  wait_for 60 test -s transfers
}
# assert_total LEFT RIGHT
assert_total() {
  assert_equal "$({ partc dump "$1" --format tsv && partc dump "$2" --format tsv; } |
    awk '/^a/ { n++; sum += $2 } END { print n, sum }')" '100 100000'
}

# unit_command NAME INSTANCE: prints the unit's command, with its state directory in the current one.
unit_command() {
  sed -n "s|%i|$2|g; s|%S|$PWD|g; s| \$PARTC_ARGS||; s|^ExecStart=@PREFIX@/bin/||p" \
    "$TEST_LIB/../../systemd/$1@.service"
}

# set_restore_progress TABLE MARKER RECORDS: stores progress as on_timeline() in lib/control/copy/logic/fill_stage.h does.
set_restore_progress() {
  local timeline
  timeline=$(zkctl table show "$1" --json | jq -e .timeline)
  zkctl table set "$1" restoring "${2%-*}-$(printf %u $((timeline * 0x9e3779b97f4a7c15 & 0x3fffff << 40 | $3)))"
}
