#!/usr/bin/env bats
# Servers that run with a wrong clock, a full disk or broken links, while others restart and partitions split and move.
# No acknowledged write is lost, probe writes succeed, and zkctl status tells the truth.
#
# SEED repeats the choices of the long run; ROUNDS sets its length.
load ../lib/cluster
load ../lib/clock
load ../lib/netns

readonly SERVERS=(p1 p2 p3 p4) TABLES=(q t)
readonly NOTICE_SECONDS=15 SETTLE_SECONDS=60

setup() {
  net_have || skip "$(net_why)"
  need_faketime
  cd "$BATS_TEST_TMPDIR" || return
  WRITERS=() RESHAPES=0
  PROBE_KEYS=(!) # one in each partition
  local name
  net_machines c m1 "${SERVERS[@]}"
  mkdir coord
  export CANTLE_COORD=file://$PWD/coord CANTLE_CLUSTER=cantle
  zkctl init
  net_start m1
  for name in "${SERVERS[@]}"; do
    mkdir "$NET_DIR/$name"
    on "$name" mount -t tmpfs -o size=600m tmpfs "$NET_DIR/$name"
    set_clock 0 "$name"
    start_server "$name"
  done
  net_ready "${SERVERS[@]}"
  zkctl wait node:m1:active --timeout 60s
  zkctl table create q --replication quorum --servers p1,p2,p3
  zkctl table create t --replication push --servers p1,p2,p3
  settles
}
teardown() {
  if [ "${#WRITERS[@]}" != 0 ]; then kill -KILL "${WRITERS[@]}" 2>/dev/null || true; fi
  net_diagnose
  net_down
}

start_server() {
  LD_PRELOAD=$FAKETIME_LIB FAKETIME_TIMESTAMP_FILE=$PWD/$1.clock FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1 \
    net_start "$1" "r${1#p}"
}
restart() { net_kill KILL "$1" "r${1#p}" 2>/dev/null && start_server "$1"; }
# Fails if the server allocates space meanwhile.
fill_disk() {
  local free
  free=$(on "$1" df -k --output=avail "$NET_DIR/$1" | tail -n 1)
  on "$1" fallocate -l "$((free - 1024))K" "$NET_DIR/$1/foreign"
}
isolate() {
  local peer
  for peer in "${SERVERS[@]}"; do [ "$peer" = "$1" ] || { lose "$1" "$peer"; lose "$peer" "$1"; }; done
}
repair() {
  heal
  set_clock 0 "$1"
  on "$1" rm -f "$NET_DIR/$1/foreign"
}

# reports KINDS SERVER: status is not "all is well", and names the server in a problem whose kind matches.
reports() {
  zkctl status --json >status.json || true
  jq -e --arg kinds "^($1)$" --arg name "$2" \
    '(.healthy | not) and any(.findings[]; (.kind | test($kinds)) and (.text | contains($name)))' status.json >/dev/null
}
settles() { wait_for "$SETTLE_SECONDS" zkctl status -x || { zkctl status && false; }; }
probe() {
  local table key
  for table in "${TABLES[@]}"; do
    for key in "${PROBE_KEYS[@]}"; do partc put "$table" "$key" probe --timeout 10s >/dev/null || return; done
  done
}

@test "status reports a cut-off server once, and a single broken link" {
  isolate p3
  wait_for 30 reports cut-off p3
  probe
  others_are_fine() {
    zkctl status --json | jq -e '[.findings[] | .kind + " " + .server + .table] | sort ==
      ["cut-off p3", "missing-replica q", "missing-replica t"]'
  }
  wait_for 30 others_are_fine
  run -2 zkctl status -x
  assert_line '  fix: repair the network between p3 and the other servers'
  heal
  settles
  lose p1 p2
  wait_for 30 reports broken-link 'p1 cannot exchange messages with p2'
  probe
  heal
  settles
}

@test "status reports a wrong clock once, and does not call the tables unavailable" {
  set_clock 86400 p1
  wait_for 30 reports clock p1
  probe
  only_the_clock() { zkctl status --json | jq -e '[.findings[] | .kind + " " + .server] == ["clock p1"]'; }
  wait_for 30 only_the_clock
  set_clock 0 p1
  settles
}

# change_tables SERVER: creates, uses and drops a table with the Python client, which knows only that server at first.
change_tables() {
  use_python_package
  on c /usr/bin/python3 -B - "$(net_ip "$1"):7410" <<'END'
import sys, cantle
with cantle.Client(sys.argv[1], timeout=30) as db:
    for _ in range(2):
        db.create_table("made")
        assert db.get("made", "key") is None
        db.put("made", "key", "value")
        assert db.get("made", "key").text == "value"
        db.drop_table("made")
        assert [table.name for table in db.tables()] == ["q", "t"]
END
}

# bats test_tags=full
@test "a client creates and drops tables beside a wrong clock, a full disk and a cut-off server" {
  local offset
  for offset in 86400 -86400; do
    set_clock $offset p1
    wait_for 30 reports clock p1
    change_tables p1
    repair p1
    settles
  done
  wait_for 30 fill_disk p1
  wait_for 30 reports disk-full p1
  change_tables p1
  repair p1
  settles
  isolate p1
  wait_for 30 reports cut-off p1
  change_tables p1
  repair p1
  settles
  zkctl fsck
}

# Starts a split or a move and leaves it to the metadata server. Either may be refused while another one runs.
reshape() {
  local table=${TABLES[RANDOM % 2]} line=$((RANDOM % 100 + 1)) key from to
  if ((++RESHAPES % 2)); then
    key=$(jq -r .key <(head -n 100 "$table.history") | sed -n "${line}p")
    echo "split $table at $key"
    if on c splitter split "$table" "key:$key" --at "$key" --no-wait --timeout 10s >/dev/null; then PROBE_KEYS+=("$key!"); fi
  else
    # With three replicas on four servers, each partition has one possible target.
    read -r from to < <(zkctl table show "$table" --json | jq -r --argjson n "$line" '
      [.partitions[$n % (.partitions | length)].assignments[].server] | "\(.[$n % 3]) \(($ARGS.positional - .)[0])"' \
      --args "${SERVERS[@]}")
    echo "move $table from $from to $to"
    zkctl node replace "$from" "$to" --table "$table" --detach --timeout 10s || true
  fi
}

round() { # FAULT
  local at=$((RANDOM % 4)) kinds began
  local victim=${SERVERS[at]} peer=${SERVERS[(at + 1 + RANDOM % 3) % 4]}
  echo "--- $(date +%T) $1 on $victim (peer $peer)"
  RESHAPES=$RANDOM
  reshape
  if ((RANDOM % 2)); then echo "kill $peer"; restart "$peer"; net_ready "$peer"; fi
  case $1 in
    clock) set_clock $((RANDOM % 2 ? 86400 : -86400)) "$victim"; kinds=clock ;;
    disk) wait_for 30 fill_disk "$victim"; kinds=disk-full ;;
    isolation) isolate "$victim"; kinds=cut-off ;;
    link) lose "$victim" "$peer"; kinds=broken-link ;;
  esac
  began=$SECONDS
  reshape
  if ((RANDOM % 2)); then echo "kill $victim"; restart "$victim"; fi
  while ((SECONDS - began < NOTICE_SECONDS)); do sleep 0.2; done
  for _ in 1 2 3; do
    reports "$kinds" "$victim" || fail "status misses the fault: $(jq .problems status.json)"
    probe || fail "a probe write failed; status said: $(jq .problems status.json)"
    reports "$kinds" "$victim" || fail "status misses the fault: $(jq .problems status.json)"
    jq -e 'all(.tables[]; .short_of_majority == 0)' status.json >/dev/null ||
      fail "probe writes succeed, but status says: $(jq .problems status.json)"
  done
  repair "$victim"
  settles
  probe || fail "all is well, but a probe write failed"
}

no_operations() { zkctl status --json | jq -e '.operations == []'; }

# bats test_tags=slow
@test "wrong clocks, full disks and cut links lose no write and never pass for healthy" {
  local table n first seed=${SEED:-$((SRANDOM % 32768))} faults=(clock disk isolation link)
  echo "SEED=$seed"
  RANDOM=$seed
  for table in "${TABLES[@]}"; do
    partc put "$table" expiring probe --ttl 6h
    client "$table.log" "$CANTLE_BIN/partc" bench put "$table" --connections 4 --records 100000 --rate 40 \
      --duration 24h --keep-going --timeout 5s --history "$PWD/$table.history"
    WRITERS+=("$SPAWN_PID")
    wait_for 60 awk 'END { exit NR <= 100 }' "$table.history"
  done
  first=$RANDOM
  for ((n = 0; n < ${ROUNDS:-12}; n++)); do round "${faults[(first + n) % 4]}"; done
  kill -INT "${WRITERS[@]}"
  wait "${WRITERS[@]}" || true
  WRITERS=()
  wait_for 120 no_operations || { zkctl status && false; }
  for table in "${TABLES[@]}"; do
    partc verify "$table" --timeout 60s
    assert_equal "$(partc get "$table" expiring)" probe
    partc scan "$table" --json | jq -c 'select(.value != "probe")' >"$table.dump"
    "$BATS_TEST_DIRNAME/../lib/acked.py" "$table.dump" "$table.history"
  done
  settles
  zkctl fsck
}
