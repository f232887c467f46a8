#!/usr/bin/env bats
# Pipelines of GETs and SETs, which respgate merges across connections.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/resp

setup_file() {
  cluster_up --servers 3 --mdservers 1 --resp --respgate-arg --timeout=120s
  cli -e dbsize
}
teardown_file() { cluster_down; }
teardown() {
  resp_down
  cluster_diagnose
}

check() { resp_python resp/pipelines.py "$1" "$RESP_PID" "${@:2}"; }

@test "clients of two gateways see each pipeline take effect in order" {
  resp_up --timeout 120s
  check order
}

@test "merged commands keep their own replies, errors, TTLs and databases" {
  resp_up --timeout 120s
  check replies
}

@test "divided pipelines keep their replies, and the order of each slot" {
  resp_up --timeout 120s --pipeline-order slot
  cli -e flushall
  check order '{%d}:%d'
  check replies
  check large
  cli -e flushall
}

@test "values that exceed one transaction fail no pipeline" {
  resp_up --timeout 120s
  check large
}

# bats test_tags=full
@test "an unavailable partition fails only the commands on its keys" {
  zkctl table create single --keyspace hash --replication quorum --replicas 1 --option redis_format=4
  wait_for 60 partc scan single
  server kill p3
  for command in get set; do
    resp_up --table single --timeout 3s
    check outage "$command"
    resp_down
    resp_up --table single --timeout 3s --pipeline-order slot
    check outage "$command"
    resp_down
  done
  server start p3
}

# bats test_tags=full
@test "pipelines of refused writes do not starve another client of the same key" {
  zkctl table create full --keyspace hash --replication quorum --replicas 1 --servers p1 --option redis_format=4
  wait_for 60 partc scan full
  resp_up --table full --timeout 120s
  URL=$RESP_URL cli -e rpush queue first second third fourth fifth
  zkctl table set full max_bytes 1
  wait_for 60 fails_with 'table full is full' partc put full probe value
  check refused_writes
}

# bats test_tags=full
@test "a pipeline of refused reads does not starve another client of the same key" {
  resp_up --timeout 120s
  check refused_reads
}
