#!/usr/bin/env bats
# Clusters that grow, shrink and repair themselves under load, with processes killed along the way.
# bats file_tags=full
load ../../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  if [ -n "${STANDBY:-}" ]; then kill "$STANDBY" 2>/dev/null || true; fi
  own_cluster_down
}

replicas() { routegen table t --json | jq -rs 'map(.servers[]) | group_by(.) | map("\(.[0])=\(length)") | join(" ")'; }
status_is() { routegen status t --json | jq -e "$1"; }
settled_on() { [ "$(replicas)" = "$1" ] && status_is '.state == "balanced"'; }
rpc() { "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
stores() { [ "$(rpc "$1" status | jq '[.tables[].partitions[]] | length')" = "$2" ]; } # SERVER COPIES

# start_load REPLICATION: table t with 1,000 records that are never rewritten, and a client that records its history.
start_load() {
  KIND=$1
  zkctl table create t --keyspace hash --buckets 16 --replication "$KIND"
  records data 1000 4000
  sed -i 's/^/old-/' data
  partc load t data --format tsv
  spawn bench.log partc bench "$([ "$KIND" = quorum ] && echo mixed || echo put)" t --connections 2 --in-flight 2 \
    --records 500 --rate 100 --duration 1800s --keep-going --timeout 60s --history history
  WRITER=$SPAWN_PID
}

nothing_is_lost() {
  kill -INT "$WRITER"
  wait "$WRITER" || fail "$(cat bench.log)"
  WRITER=
  assert_file_not_empty history
  verified t
  partc scan t --json >dump
  jq -r 'select(.key | startswith("old-")) | [.key, .value] | @tsv' dump | sort | cmp - data
  jq -c 'select(.key | startswith("old-") | not)' dump >written
  "$BATS_TEST_DIRNAME/../../lib/acked.py" written history
  if [ "$KIND" = quorum ]; then "${CANTLE_BIN%/*}/test/lincheck" history; fi
  wait_for 30 zkctl fsck
}

grow_and_shrink() {
  cluster_up --servers 3 --mdservers 3
  start_load "$1"
  server add server
  routegen plan t >plan.json || [ $? = 2 ]
  # The rate limit keeps the moves in progress until it is lifted.
  spawn apply.log routegen apply plan.json --rate 1000
  wait_for 60 status_is '.moving > 0'
  kill -KILL "$SPAWN_PID"
  server add server
  routegen apply --table t --no-wait
  server kill p1 r1 m1
  status_is '.copies_left > 0'
  zkctl table set t move_rate --default
  server start p1 r1 m1
  routegen status t --wait --timeout 120s
  run -0 routegen plan t

  zkctl table set t move_rate 1000
  spawn remove.log zkctl node remove p2
  wait_for 60 status_is '.moving > 0'
  kill -KILL "$SPAWN_PID"
  server kill p5
  zkctl table set t move_rate --default
  server start p5
  zkctl node remove p2 --timeout 120s
  stores p2 0
  server stop r2 p2
  run -3 zkctl node show p2
  routegen apply --table t --timeout 120s
  settled_on 'p1=12 p3=12 p4=12 p5=12'
  nothing_is_lost
  local name
  for name in p1 p3 p4 p5; do wait_for 60 stores "$name" 12; done
  rpc p5 get '{"table": "t", "key": "old-k0000007"}' | jq -e '.value | startswith("v1.7.")'
}

change_replicas() {
  cluster_up --servers 4 --mdservers 1
  start_load "$1"
  zkctl table set t replicas 1 --timeout 120s
  settled_on 'p1=4 p2=4 p3=4 p4=4'
  zkctl table set t replicas 3 --timeout 120s
  settled_on 'p1=12 p2=12 p3=12 p4=12'
  nothing_is_lost
}

@test "quorum: three to five to four servers, with kills" { grow_and_shrink quorum; }
@test "push: three to five to four servers, with kills" { grow_and_shrink push; }
@test "quorum: the replica count changes under load" { change_replicas quorum; }
@test "push: the replica count changes under load" { change_replicas push; }

@test "push: a dead server's slot stays until the other replicas have exchanged their records" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create t --keyspace range --replication push
  server stop r1 p2
  partc put t k v
  server kill p3 r3
  server start p2 --no-wait
  zkctl wait node:p3:gone --timeout 60s
  zkctl node dead p3 --mark-only
  wait_for 60 zkctl table set t replicas 2 --no-wait
  run ! wait_for 5 settled_on 'p1=1 p2=1'
  server start r1
  wait_for 60 settled_on 'p1=1 p2=1'
  rpc p2 get '{"table":"t","key":"k","level":1}'
}

@test "a server that is down is removed only with --force" {
  cluster_up --servers 4 --mdservers 1
  start_load push
  server kill p2 r2
  wait_for 30 status_is '.state == "degraded" and .down == ["p2"]'
  run -75 routegen plan t
  run -5 zkctl node remove p2
  zkctl node remove p2 --force --timeout 120s
  settled_on 'p1=16 p3=16 p4=16'
  nothing_is_lost
}

@test "watch fills a new server, ignores a restart, and its standby replaces a lost server by the reserve" {
  cluster_up --servers 3 --mdservers 1 --auto
  start_load quorum
  server add server --rack b
  wait_for 120 settled_on 'p1=12 p2=12 p3=12 p4=12'
  printf '[routegen]\nlevel = "off"\n' >conf
  spawn standby.log routegen watch --config conf --dead-timeout 2s --hold-down 1s --interval 200ms
  STANDBY=$SPAWN_PID
  wait_for 30 grep standby standby.log

  local before
  before=$(zkctl table show t --json | jq .txnseq)
  server kill p4
  wait_for 30 status_is '.down == ["p4"]'
  server start p4
  assert_equal "$(zkctl table show t --json | jq .txnseq)" "$before"
  assert_equal "$(zkctl node show p4 --json | jq -r .rack)" b

  server kill routegen
  wait_for 30 grep active standby.log
  server add server
  zkctl node reserve p5
  sed -i s/off/repair/ conf
  kill -HUP "$STANDBY"
  server kill p2
  wait_for 120 settled_on 'p1=12 p3=12 p4=12 p5=12'
  wait_for 30 grep 'reserve-promoted server=p5' standby.log
  server start p2
  wait_for 30 grep 'rejoined server=p2' standby.log
  wait_for 60 stores p2 0
  nothing_is_lost
  kill "$STANDBY"
  wait "$STANDBY"
  STANDBY=
}
