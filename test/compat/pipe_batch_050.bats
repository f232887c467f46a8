#!/usr/bin/env bats
# Release 0.5.0 ignores pipe.batch, so newer servers must send it separate messages.
load ../lib/cluster

teardown() {
  cluster_diagnose
  cluster_down
}

old_local() { "$COMPAT_050_BIN/cantle-local" --dir "$CLUSTER_DIR" "$@"; }

# If a server that the majority needs ignored its messages, each sequential write would wait for a replication timeout.
write_both_tables() {
  for table in chain star; do
    partc bench put "$table" --count 2000 --connections 4 --in-flight 16 --timeout 30s
    timeout 30 partc bench put "$table" --count 1000 --connections 1 --in-flight 1 --timeout 30s
  done
}

write_and_verify() {
  write_both_tables
  for table in chain star; do partc verify "$table" --timeout 60s; done
}

@test "replication works at each step of an upgrade from 0.5.0, and after one server is rolled back" {
  export CLUSTER_DIR=$BATS_FILE_TMPDIR/c
  old_local up --mdservers 1
  cluster_env
  for table in chain star; do
    "$COMPAT_050_BIN/zkctl" table create "$table" --replication quorum --keyspace hash --buckets 16
  done
  "$COMPAT_050_BIN/zkctl" table set star pipeline star
  for n in 1 2 3; do
    server stop "r$n" "p$n"
    write_both_tables
    server start "p$n" "r$n"
    write_and_verify
  done

  server stop r3 p3
  old_local start p3 r3
  write_and_verify
  server stop r2 p2
  write_both_tables
  server start p2 r2
  write_and_verify
}
