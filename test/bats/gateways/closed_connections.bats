#!/usr/bin/env bats
# What respgate and httpgate do with the writes of a client that has closed its connection.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/resp

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cluster_up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=200s --http --httpgate-arg --timeout=200s
  zkctl table create web
  wait_for 60 partc put web warm 1
}
teardown() { own_cluster_down; }

@test "the writes of a closed connection run once, but are not retried through an outage" {
  resp_python resp/closed_connections.py
}
