#!/usr/bin/env bats
# zkctl recover, and the procedures for lost servers in cantle-operations(7) and mdserver(8).
load ../../lib/cluster
load ../../lib/man/examples

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() { own_cluster_down; }

# lose SERVER...: kills them, each partd with its replpush, and waits until they are no longer registered.
lose() {
  local id
  for id in "$@"; do
    server kill "$id"
    [[ $id != p* ]] || server kill "r${id#p}"
  done
  for id in "$@"; do zkctl wait "node:$id:gone"; done
}
# both_kinds FLAG...: a push and a quorum table, each with one record.
both_kinds() {
  zkctl table create push --replication push "$@"
  zkctl table create quorum --replication quorum "$@"
  partc put push old 1 --level all
  partc put quorum old 1
  verified quorum
}
holders() { zkctl table show "$1" --json | jq -r '[.partitions[].assignments[].server] | unique | join(" ")'; }
members() { zkctl table show "$1" --json | jq -r '.metadata_servers | sort | join(" ")'; }
keys() { partc scan "$1" --level majority --keys-only -o name --timeout 30s | xargs; }
recover() { zkctl recover --accept-loss --timeout 90s "$@"; }
# interrupt ARGUMENT...: runs zkctl and sends SIGINT once it has a handler for it and, with --progress, is waiting.
interrupt() {
  local status=0
  spawn interrupted zkctl "$@"
  wait_for 60 catches_interrupt zkctl "$SPAWN_PID" || return
  [[ $* != *--progress* ]] || wait_for 60 grep 'left to recover' interrupted || return
  kill -INT "$SPAWN_PID"
  wait "$SPAWN_PID" || status=$?
  cat interrupted
  return $status
}

@test "the manual's procedure recovers push tables, quorum tables, groups and maps in one command" {
  cluster_up --servers 5 --mdservers 3
  both_kinds --servers p1,p2,p3 --keyspace hash --buckets 4
  zkctl table create first --replication push --group g --servers p1,p2,p3
  zkctl table create second --group g --replication quorum
  zkctl table create mild --replication push --servers p1,p2,p4
  run -0 zkctl recover
  lose p2 p3 m2 m3
  server add mdserver
  server add mdserver

  zkctl table list >before
  run -2 --separate-stderr zkctl recover --json
  assert_equal "$(jq -r 'select(.region) | "\(.table) \(.action) \(.loss)"' <<<"$output" | sort -u | xargs -d'\n')" \
    "first force possible mild copy level-one push force possible quorum force possible second force possible"
  # shellcheck disable=SC2154 # run sets it
  [[ $stderr == *"zkctl recover --lost m2,m3,p2,p3 --accept-loss"* ]]
  [[ $stderr == *"may end up applied in part"* ]]
  zkctl table list | diff before -
  run -1 grep dead <(zkctl node list)

  example cantle-operations.7 'LOST MAJORITY' >steps
  run -2 bash -c "$(head -n 1 steps)"
  tail -n +2 steps | timeout 120 bash -e
  for table in push quorum first second mild; do
    assert_equal "$(holders $table), $(members $table)" "p1 p4 p5, m1 m4 m5"
  done
  run -0 zkctl recover
  wait_for 60 zkctl status -x
  server kill p1
  for table in push quorum; do
    partc put $table new 1 --timeout 30s
    assert_equal "$(keys $table | xargs -n 1 | sort | xargs)" "new old"
  done
}

# bats test_tags=full
@test "leader transfers in a healthy cluster are no reason to recover" {
  cluster_up --servers 3 --mdservers 1
  both_kinds --keyspace hash --buckets 8
  for id in p1 p2 p3; do zkctl node set $id rack $id; done
  for id in p1 p2 p3; do
    zkctl table set quorum leader_racks $id
    for _ in {1..100}; do run -0 zkctl recover; done
  done
}

# bats test_tags=full
@test "without spare servers the tables take writes, and they grow again as servers arrive or return" {
  cluster_up --servers 3 --mdservers 1
  both_kinds
  lose p2 p3
  run -4 zkctl recover --lost p1
  run -2 recover --lost p2
  assert_output --partial "not recovered: push, region 1: p3 is down but not lost"
  assert_equal "$(holders push), $(holders quorum)" "p1 p2 p3, p1 p2 p3"

  run -0 recover
  assert_output --partial "table push: no spare server for 2 replicas"
  for table in push quorum; do partc put $table new 1 --timeout 30s; done
  server add server
  recover
  assert_equal "$(holders push), $(holders quorum)" "p1 p4, p1 p4"
  server start p3 r3
  zkctl node undrain p3
  recover
  for table in push quorum; do
    assert_equal "$(holders $table): $(keys $table)" "p1 p3 p4: new old"
    verified $table
  done
}

# hang_p2: a server that is silent and still registered, as after a crash with ZooKeeper.
hang_p2() {
  cluster_up --servers 4 --mdservers 1
  zkctl table create quorum --replication quorum --servers p1,p2,p3
  server kill p2 r2 --signal STOP
}
assert_p2_replaced() {
  lose p2
  assert_equal "$(holders quorum)" "p1 p3 p4"
  wait_for 20 zkctl status -x
}

@test "node replace directly after a crash marks the old server dead" {
  hang_p2
  zkctl node replace p2 p4
  assert_p2_replaced
}

# bats test_tags=full
@test "node dead directly after a crash needs no --force" {
  hang_p2
  zkctl node dead p2
  assert_p2_replaced
}

# bats test_tags=full
@test "recover directly after a crash counts the server as lost" {
  hang_p2
  recover
  assert_p2_replaced
}

# bats test_tags=full
@test "node drain directly after a crash asks for --force, and a short timeout changes nothing" {
  cluster_up --servers 4 --mdservers 1 --partd-arg --session-ms=10s
  zkctl table create quorum --replication quorum --servers p1,p2,p3
  server kill p2 r2 --signal STOP
  run -75 zkctl node drain p2 --timeout 1s
  assert_output --partial 'no answer from p2, still registered; nothing was changed'
  run -5 zkctl node drain p2
  assert_output --partial 'p2 is down and would be marked dead'
  lose p2
}

# bats test_tags=full
@test "md leave works directly after most metadata servers have crashed" {
  cluster_up --servers 1 --mdservers 3
  zkctl table create quorum --replication quorum --replicas 1
  server kill m2 m3 --signal STOP
  zkctl md leave quorum m2
  lose m2 m3
  assert_equal "$(members quorum)" "m1 m3"
}

# bats test_tags=full
@test "a stuck move or split blocks neither other repairs nor the recovery, which can be interrupted" {
  cluster_up --servers 5 --mdservers 1 --partd-arg --session-ms=8s
  both_kinds --servers p1,p2,p3 --option move_rate=1K
  zkctl table create splitting --replication quorum --servers p1,p2,p3
  zkctl table create mild --replication push --servers p1,p3,p4
  partc bench put push --count 200 --value-size 1000 --level all
  server kill p2 p3 --signal STOP # still registered, so the split starts
  splitter split splitting 1 --at m --detach
  lose p2 p3
  run -4 zkctl node replace p2 p4 --no-wait
  assert_output --partial "most replicas are down; if they are lost, run zkctl recover"
  run -4 zkctl node dead p3
  assert_equal "$(holders mild)" "p1 p4 p5"

  run -75 interrupt recover --accept-loss --progress
  assert_output --partial "detached"
  recover --no-wait
  for table in push quorum splitting; do
    partc put $table new 1 --timeout 30s
    zkctl table set $table move_rate 0
  done
  recover
  for table in push quorum splitting; do
    assert_equal "$(holders $table)" "p1 p4 p5"
    verified $table
  done
  assert_equal "$(keys push | wc -w), $(keys quorum)" "202, new old"
  zkctl fsck
}

# bats test_tags=full
@test "only --accept-loss empties a partition that has no replica left" {
  cluster_up --servers 2 --mdservers 1
  zkctl table create first --replication push --group g --replicas 1 --servers p1
  both_kinds --replicas 1 --servers p2
  partc watch push --initial --until-synced --json | tail -n 1 | jq -er .cursor >cursor
  lose p2
  run -4 zkctl node remove p2 --force
  run -2 zkctl node replace p2 p1
  run -2 zkctl node dead p2
  run -2 zkctl recover
  assert_line --regexp '^push .* p2 +empty +all '
  assert_line --regexp '^quorum .* p2 +empty +all '
  assert_equal "$(holders push), $(holders quorum)" "p2, p2"

  recover
  for table in push quorum; do partc put $table new 1 --timeout 30s; done
  run -1 partc watch push --from @cursor --until-synced
  assert_output --partial FEED_LOST
  server stop p1
  server start p1
  for table in push quorum; do assert_equal "$(holders $table): $(keys $table)" "p1: new"; done
  zkctl node remove p2
  zkctl fsck
}

# bats test_tags=full
@test "node remove needs --force for a down server that holds only a secondary table" {
  cluster_up --servers 2 --mdservers 1
  zkctl table create first --replication push --group g --replicas 1 --servers p1
  zkctl table create second --replication push --replicas 1 --servers p2
  lose p2
  zkctl table set second group g
  run -5 zkctl node remove p2 --timeout 5s
  run -1 grep dead <(zkctl node list)
  recover
  partc put second k v --timeout 30s
}

# bats test_tags=full
@test "lost metadata servers leave before new ones join, and a map with no copy left is restored" {
  cluster_up --servers 1 --mdservers 3 --mdserver-arg --map-copies=0
  zkctl table create t --replication push --replicas 1
  partc put t k v
  lose m2 m3
  server add mdserver
  run -69 zkctl md leave t m1 --timeout 2s
  zkctl md leave t m2
  zkctl md join t m4
  zkctl md leave t m3
  assert_equal "$(members t)" "m1 m4"

  lose m1 m4
  run -2 recover
  assert_output --partial "not recovered: t, map: too few of its metadata servers"
  server add mdserver
  run -0 recover
  assert_output --partial "the map will be on m5, restored from a partition server"
  server stop m5 p1
  server start m5 p1
  splitter split t 1 --at m
  assert_equal "$(members t): $(keys t)" "m5: k"
}

# bats test_tags=full
@test "Ctrl-C detaches from node replace and node dead, and the same command resumes waiting" {
  cluster_up --servers 4 --mdservers 1
  zkctl table create t --replication quorum --servers p1,p2,p3 --option move_rate=1K
  partc bench put t --count 500 --in-flight 32 --value-size 1000
  run -75 interrupt node replace p2 p4
  assert_output --partial "detached; the moves continue"
  run -75 zkctl node replace p2 p4 --timeout 1s
  lose p2
  run -75 interrupt node dead p2
  zkctl table set t move_rate 0
  zkctl node replace p2 p4 --timeout 60s
  assert_equal "$(holders t)" "p1 p3 p4"
}
