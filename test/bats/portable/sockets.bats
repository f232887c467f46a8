#!/usr/bin/env bats
# An advertised socket path that is stale, or leads to another server, in the caller's mount namespace.
load ../../lib/cluster
load containers

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() {
  containers_down
  own_cluster_down
  kill_jobs TERM
}

@test "clients reach the right servers when their paths are stale or lead elsewhere" {
  cluster_up --servers 3 --mdservers 1
  cd "$CLUSTER_DIR/run"
  ln -f p1.sock p2.sock
  ln -f p1.sock m1.sock
  rm p3.sock
  touch p3.sock
  zkctl table create t --replication quorum
  partc put t k v
  verified t
  for id in p1 p2 p3; do
    partc status --server "$id" --json | jq -e ".server == \"$id\""
  done
}

@test "a token is not sent to a stranger on a server's socket path" {
  cd "$BATS_TEST_TMPDIR"
  echo the-cluster-secret >token
  cluster_up --servers 1 --mdservers 1 --token-file token
  zkctl table create t --replicas 1
  rm "$CLUSTER_DIR/run/p1.sock"
  spawn socat.log socat -u -T 0.2 "UNIX-LISTEN:$CLUSTER_DIR/run/p1.sock,fork" OPEN:received,creat,append
  wait_for 10 test -S "$CLUSTER_DIR/run/p1.sock"
  partc put t k v
  wait_for 10 grep -aq hello received
  run -1 grep -a the-cluster-secret received
}

# bats test_tags=full
@test "servers with the same socket path in each container replicate, and a sidecar client fails over" {
  needs_containers
  cluster_up --servers 3 --mdservers 1
  zkctl table create q --replication quorum
  zkctl table create t --replication push
  server stop r1 r2 r3 p1 p2 p3 m1
  mkdir run
  start() {
    server_command "$1"
    # shellcheck disable=SC2016  # the inner shell expands this
    contain "$1" sh -c 'mount -t tmpfs run run && exec "$@"' sh "${COMMAND[@]}" --socket "$PWD/run/server.sock"
  }
  for name in m1 p1 p2 p3 r1 r2; do start "$name"; done
  partc put q k v --timeout 60s
  end_container p3 TERM
  partc put t k v --timeout 60s
  start p3
  verified t
  for name in r1 r2; do
    wait_for 30 partc status --at "unix:/proc/$(container_pid "$name")/root$PWD/run/server.sock" --ready
  done
  spawn watch.log nsenter --mount --target "$(container_pid p1)" \
    partc watch q --endpoints "unix:$PWD/run/server.sock" --timeout 60s
  export WRITER=$SPAWN_PID
  sees() { partc put q "$1" v && grep -q "$1" watch.log; }
  wait_for 30 sees before
  end_container p1 KILL
  wait_for 60 sees after
}
