#!/usr/bin/env bats
# What the next failover depends on: copies of the maps, open ports and a ZooKeeper that starts.
load ../../lib/cluster
load ../../lib/recovery

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  stop_background
  own_cluster_down
}

@test "status reports a map with two of three copies, and a server with --map-copies joins it" {
  CANTLE_MAP_COPIES=0 cluster_up --servers 1 --mdservers 3
  zkctl table create t --replication quorum --replicas 1 --metadata-servers m1,m3
  run -2 zkctl status -x
  assert_output --partial 'only two copies left'
  server stop m2
  server start m2 -- --map-copies 3
  wait_for 60 zkctl status -x
  zkctl table list | grep m2
}

@test "link.check accepts a refusal only from a port that may be unused" {
  cluster_up --servers 1 --mdservers 1
  check() { "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" link.check "{\"targets\": {\"$1\": \"$2\"}, \"timeout_ms\": 5000}"; }
  local closed
  closed=127.0.0.1:$(free_port)
  check "$(zkctl cat nodes/active/m1 | grep -oE '127[0-9.:]+:[0-9]+')" server | jq -e '.errors | length == 0'
  check "$closed" unused | jq -e '.errors | length == 0'
  check "$closed" open | jq -e --arg at "$closed" '.errors[$at] | test("refused")'
  run -1 check /run/other.sock open
  run -1 check "$closed" other
}

@test "ZooKeeper's start script deletes only the logs that were never written" {
  env -u CANTLE_COORD zkctl setup site 127.0.0.1
  mkdir bin version-2
  ln -s /bin/true bin/java
  truncate -s 0 version-2/log.3
  truncate -s 1M version-2/log.{1,2}
  echo transaction >>version-2/log.1
  RUNTIME_DIRECTORY='' PATH=$PWD/bin:$PATH bash site/hosts/127.0.0.1/zoo.sh start site/hosts/127.0.0.1 1 127.0.0.1
  assert_equal "$(ls version-2)" log.1
  grep -x quorum.auth.serverRequireSasl=true zoo.cfg
}
