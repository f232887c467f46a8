#!/usr/bin/env bats
# Running a cluster: resource use, reloads, start order, and the status that scripts read.
load ../../lib/cluster

setup_file() {
  export CANTLE_CONFIG=$BATS_FILE_TMPDIR/conf
  : >"$CANTLE_CONFIG"
  # The first scrub pass opens a connection to each peer, which would look like a descriptor leak.
  cluster_up --servers 3 --mdservers 1 --partd-arg --scrub-rate-kib=0
  zkctl table create q --keyspace range --replication quorum --replicas 3
  wait_for 20 leads
  zkctl table create t --replication push
}
teardown_file() { cluster_down; }
teardown() {
  : >"$CANTLE_CONFIG"
  cluster_diagnose
}

proc() { echo "/proc/$(cut -d' ' -f1 "$CLUSTER_DIR/run/$1.pid")"; }
logged() { grep -c "$2" "$CLUSTER_DIR/run/$1.log" || true; }
logged_more() { [ "$(logged "$1" "$2")" -gt "$3" ]; }
has_info() { zkctl cat "nodes/info/$1" | grep -x "$2"; }
# reload NAME PATTERN: sends SIGHUP and waits for a new log line that matches.
reload() {
  local before
  before=$(logged "$@")
  kill -HUP "$(basename "$(proc "$1")")"
  wait_for 10 logged_more "$@" "$before"
}

# bats test_tags=full
@test "watches, descriptors and memory stay flat across polls and requests for missing tables" {
  local socket=$CLUSTER_DIR/run/p1.sock watches descriptors memory
  watches() {
    "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$socket" status | jq '.counts[] | select(.name == "coord_watches").value'
  }
  descriptors() { find "$(proc p1)/fd" -mindepth 1 | wc -l; }
  memory_kib() { awk '$1 == "RssAnon:" { print $2 }' "$(proc p1)/status"; }
  at_most() { [ "$("$1")" -le "$2" ]; }
  "$BATS_TEST_DIRNAME/../../lib/missing_tables.py" "$socket" 500
  sleep 2.1 # partd polls the coordination service every 2 s
  watches=$(watches) descriptors=$(descriptors) memory=$(memory_kib)
  ((watches > 0 && watches < 20))
  "$BATS_TEST_DIRNAME/../../lib/missing_tables.py" "$socket" 3000
  sleep 2.1
  assert_equal "$(watches)" "$watches"
  wait_for 10 at_most descriptors "$descriptors"
  [ -n "${SAN_REPORTS:-}" ] || at_most memory_kib $((memory + 512)) # sanitizers keep freed memory
}

@test "SIGHUP changes the log level of every daemon and names settings that need a restart" {
  local name
  for name in m1 p1 r1; do
    printf 'log-level = "warn"\ndrain-seconds = 7\n' >"$CANTLE_CONFIG"
    reload "$name" "restart-required setting=drain-seconds"
    reload "$name" "restart-required setting=drain-seconds"
    assert_equal "$(logged "$name" restart-required)" 2
    assert_equal "$(logged "$name" reloaded)" 0 # a notice, so it is below the new level
    : >"$CANTLE_CONFIG"
    reload "$name" reloaded
  done
}

# bats test_tags=full
@test "SIGHUP publishes rack and weight, and an invalid file changes nothing" {
  local line
  printf '[partd]\nrack = "east"\nweight = 250\n[mdserver]\nrack = "west"\n' >"$CANTLE_CONFIG"
  reload p1 reloaded
  reload m1 reloaded
  wait_for 10 has_info p1 "weight: 250"
  wait_for 10 has_info m1 "rack: west"
  for line in 'weight = 0' 'weight = "many"' 'log-level = "loud"' 'wieght = 5'; do
    printf '[partd]\nrack = "north"\n%s\n' "$line" >"$CANTLE_CONFIG"
    reload p1 reload-refused
  done
  rm "$CANTLE_CONFIG"
  reload p1 reload-refused
  : >"$CANTLE_CONFIG"
  has_info p1 "rack: east"
  reload p1 reloaded
  wait_for 10 has_info p1 "weight: 100"
  run ! has_info p1 "rack: east"
}

# bats test_tags=full
@test "a flag still overrides the file after SIGHUP" {
  server stop p2
  server start p2 -- --weight 7
  printf '[partd]\nrack = "south"\nweight = 250\n' >"$CANTLE_CONFIG"
  reload p2 reloaded
  wait_for 10 has_info p2 "rack: south"
  has_info p2 "weight: 7"
}

# bats test_tags=full
@test "replpush is not ordered after partd, and works when it starts first" {
  run -1 grep -E '^(After|Before)=.*(partd|replpush)' "$BATS_TEST_DIRNAME"/../../../systemd/{partd,replpush}@.service
  server stop p3
  partc put t missed v
  server stop p1 p2 r1 r2 r3
  server start r1 r2 r3 --no-wait
  server start p1 p2 p3
  verified t
}

# bats test_tags=full
@test "explain --json reports leader, epoch and lag" {
  local lead other
  explains() { zkctl explain "${@:2}" --json | jq -e --arg lead "$lead" --arg other "$other" "$1"; }
  partc put q a v
  lead=$(leader)
  other=$(printf '%s\n' p1 p2 p3 | grep -vxm1 "$lead")
  wait_for 20 explains ".leader == \$lead and .epoch > 1 and .lag == 0 and .writable and .explanation != []" q a
  server stop "$other"
  partc put q b v
  explains ".lag > 0 and (.replicas[] | select(.server == \$other) | .lag > 0 and .end_lsn == null)" q a
  explains ".replication == \"quorum\" and .partitions[0].leader == \$lead" q
  explains '.live and .ready and (.replicas[] | select(.table == "q").role == "leader")' "$lead"
  explains '.leader == null and .epoch == null and .readable' t a
  server start "$other"
}

# bats test_tags=full
@test "status does not wait for the maps of a stopped cluster" {
  no_servers() { [ -z "$(zkctl ls nodes/active -o name)" ]; }
  server kill p1 p2 p3 m1
  wait_for 20 no_servers
  run -2 timeout 60 zkctl status -x --timeout 1h
  assert_line "table q: cannot fetch the partition map: all its metadata servers are down"
  assert_line "p1 is down"
}
