#!/usr/bin/env bats
# zkctl rebuild: recovery from lost coordination data.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() {
  kill_jobs KILL
  own_cluster_down
}

up() {
  local mode
  cluster_up "$@"
  records input 100
  for mode in push quorum; do
    zkctl table create "$mode" --replication "$mode" --servers p1,p2,p3
    partc load "$mode" input --format tsv
  done
}

lose_coordination() {
  server down
  rm -rf c/coord c/zk?/data
  if [ "${COORD:-file}" = zk ]; then server start zk1 zk2 zk3; fi
}

serves_everything() {
  local mode
  for mode in push quorum; do
    partc put "$mode" new v --timeout 60s
    partc delete "$mode" new
    verified "$mode" --against input --format tsv
  done
}

field() { zkctl cat "$1" | sed -n "s/^$2: //p"; }

recovers() {
  local epoch number
  up --servers 3 --mdservers 2
  splitter split quorum 1 --at k0000050
  zkctl table create buckets --replication push --keyspace hash --buckets 2 --option move_copies=7
  partc put buckets k v
  epoch=$(field distribution/1_quorum/regions/2/government epoch)
  number=$(field nodes/info/p3 number)
  run -4 zkctl rebuild c/[mp]?
  assert_output --partial 'stop all servers'
  server kill p1 p2 p3 m1 m2
  lose_coordination

  run -2 zkctl rebuild --dry-run c/[mp]?
  assert_line --regexp '^quorum +active +quorum .* m1,m2$'
  run -3 zkctl status
  zkctl init # a natural first reaction, which must do no harm
  run server start m1 p1
  wait_for 20 not_running m1
  wait_for 20 not_running p1
  zkctl inventory c/p3 p3.inventory
  zkctl inventory c/m2 m2.inventory
  head -c -1 p3.inventory >short
  run -1 zkctl rebuild c/{m1,p1,p2} short
  zkctl rebuild c/{m1,p1,p2} ./*.inventory
  run -5 zkctl rebuild c/[mp]?
  (($(field distribution/1_quorum/regions/2/government epoch) > epoch + 1))

  server up
  serves_everything
  assert_equal "$(partc get buckets k)" v
  assert_equal "$(field distribution/1_buckets/config option.move_copies)" 7
  assert_equal "$(field nodes/info/p3 number)" "$number"
  server add server
  (($(field nodes/info/p4 number) > 1000))
  splitter split push 1 --at k0000050
  wait_for 30 zkctl fsck
}

# bats test_tags=full
@test "a cluster serves again after its embedded coordination data is lost" { COORD='file' recovers; }

# bats test_tags=slow
@test "a cluster serves again after its ZooKeeper data is lost" {
  # shellcheck source=test/lib/zk.sh
  source "$BATS_TEST_DIRNAME/../../lib/zk.sh"
  zk_have || skip "needs Java and ZooKeeper"
  COORD=zk recovers
}

# bats test_tags=full
@test "a lost server must be named, cannot rejoin, and can be replaced" {
  up --servers 4 --mdservers 1
  server stop p2
  printf 'late\tv\n' >>input
  partc put push late v
  partc put quorum late v
  lose_coordination
  run -5 zkctl rebuild c/{m1,p1,p2,p4}
  assert_output --partial 'pass --lost p3'
  zkctl rebuild c/{m1,p1,p2,p4} --lost p3
  server start m1 {p,r}{1,2,4}
  run ! server start p3
  zkctl node dead p3
  zkctl wait table:{push,quorum}:settled --timeout 60s
  serves_everything
}

# bats test_tags=full
@test "an archiver and a controller that run through a rebuild continue" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication quorum --replicas 1
  spawn archive.log partc archive store --interval 500ms --job log
  spawn routegen.log routegen watch
  wait_for 30 partc archive store --list
  wait_for 30 zkctl cat tasks/routegen-watch
  lose_coordination
  wait_for 60 zkctl rebuild c/m1 c/p1
  server up
  partc put t k v
  written=$(date -u +%FT%T.%3NZ)
  archived() { [[ $(partc archive store --list --json | jq -rs last.to) > $written ]]; }
  wait_for 60 archived
  wait_for 30 zkctl cat jobs/log
  wait_for 30 zkctl cat tasks/routegen-watch
  partc restore store --table t --as copy
  assert_equal "$(partc get copy k)" v
}

# bats test_tags=full
@test "outdated coordination data is replaced, and an unfinished split completes" {
  COORD='file' up --servers 3 --mdservers 3
  zkctl table create gone --replication push
  server down
  cp -r c/coord old
  server start m1 m2 {p,r}{1,2,3}
  zkctl table drop gone --accept-loss
  splitter split push 1 --at k0000050
  splitter split quorum 1 --at k0000050 --no-wait
  server down
  rm -r c/coord
  mv old c/coord
  run -3 zkctl rebuild --replace c/m3 c/p?
  assert_output --partial 'pass the other metadata servers'
  zkctl rebuild --replace c/[mp]?
  server up
  zkctl wait table:{push,quorum}:settled --timeout 60s
  serves_everything
  assert_equal "$(zkctl table list -o name | xargs)" 'push quorum'
  wait_for 30 zkctl fsck
}

# bats test_tags=full
@test "acknowledged writes survive a crash during a replica move" {
  up --servers 4 --mdservers 1
  zkctl table create q --replication quorum --servers p1,p2,p3
  spawn load.log partc bench put q --in-flight 4 --records 500 --rate 500 --duration 600s --keep-going --timeout 2s \
    --history history
  WRITER=$SPAWN_PID
  wait_for 30 grep -q '"ok"' history
  zkctl node replace p1 p4 --detach
  server kill p1 p2 p3 p4 m1
  kill -INT "$WRITER"
  wait "$WRITER" || true
  unset WRITER
  lose_coordination
  zkctl rebuild c/[mp]?
  server up
  zkctl wait table:{q,push,quorum}:settled --timeout 60s
  partc scan q --json >records
  "$BATS_TEST_DIRNAME/../../lib/acked.py" records history
  serves_everything
}

@test "groups, points and TTLs survive a rebuild" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create places --keyspace space:2 --replication quorum --replicas 1 --group geo
  zkctl table create cars --replication push --group geo --option ttl=1h
  partc put cars k v --point 1,2
  partc dump cars >expected
  lose_coordination
  zkctl rebuild c/[mp]?
  server up
  splitter split places 1 --at 0,0
  assert_equal "$(zkctl tree --json | jq -c '.groups[].tables')" '["places","cars"]'
  assert_equal "$(partc route cars -o name | wc -l)" 2
  partc dump cars --box 0:5,0:5 | diff expected -
}
