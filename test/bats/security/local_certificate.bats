#!/usr/bin/env bats
# Certificates on a host that runs servers, where connections start on Unix sockets.
# bats file_tags=full
load ../../lib/cluster

teardown() { own_cluster_down; }

@test "a certificate identifies a local caller, unless its Unix user does" {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  cluster_up --servers 1 --mdservers 1 --tls --roles
  zkctl table create t --replication quorum --replicas 1
  tokenless() { env -u CANTLE_TOKEN_FILE "$@"; }
  run -77 tokenless partc put t k v
  assert_output --partial "certificate 'admin' is not in the roles file"

  printf '[admin]\ncertificate = admin\noperator = true\nwriter = t\n' >>c/roles.conf
  server reload
  wait_for 20 zkctl roles status
  wait_for 20 tokenless zkctl status -x
  tokenless partc put t k v
  tokenless zkctl table create u --replicas 1

  printf '[local]\nuser = %s\nreader = t\n' "$(id -u)" >>c/roles.conf
  server reload
  wait_for 20 zkctl roles status
  run -77 tokenless partc put t k w
  assert_output --partial "permission denied for local"
}
