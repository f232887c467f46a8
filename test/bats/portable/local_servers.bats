#!/usr/bin/env bats
# cantle-local: removing servers and reading logs.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() {
  kill_jobs
  own_cluster_down
}

process_names() { server status --json | jq -r .name | xargs; }

@test "remove moves the replicas off a server and deletes it, and add can use its name again" {
  cluster_up --servers 1 --mdservers 1
  run -4 server remove p1
  assert_output --partial 'last partition server'
  server add server --weight 7
  zkctl table create t --replicas 1 --servers p2
  partc put t k v
  server remove p2
  assert_equal "$(process_names)" 'm1 p1 r1'
  assert_not_exists c/p2
  assert_equal "$(partc get t k)" v
  zkctl status -x
  run -3 server remove p2
  run -64 server remove m1
  run -64 server remove p1 p2

  assert_equal "$(server add server)" p2
  assert_not_exists c/run/p2.args
  server remove p1
  server down
  server up
  assert_equal "$(process_names)" 'm1 p2 r2'
  assert_equal "$(partc get t k)" v
  server down --purge
  assert_not_exists c
}

# bats test_tags=full
@test "remove keeps a server whose replicas cannot move, and needs --force for one that is down" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create t
  partc put t k v
  run -4 server remove p3
  assert_output --partial 'cannot move the replicas off p3'
  running p3
  server add server
  server kill p3
  run -5 server remove p3
  assert_exists c/p3/id
  server remove p3 --force
  assert_equal "$(process_names)" 'm1 p1 p2 p4 r1 r2 r4'
  assert_equal "$(partc get t k)" v
}

@test "logs prints the end of one log or of all, and follows them" {
  cluster_up --servers 1 --mdservers 1
  server down
  seq 30 >>c/run/p1.log
  assert_equal "$(server logs p1)" "$(seq 11 30)"
  assert_equal "$(server logs p1 --lines all)" "$(<c/run/p1.log)"
  assert_equal "$(server logs -n 1 | grep -oP '^==> \K\S+' | xargs)" 'm1.log p1.log r1.log'
  run -3 server logs p9
  run -64 server logs --lines some
  cantle-local --dir c logs p1 --follow >followed 3>&- &
  wait_for 10 grep -x 30 followed
  echo later >>c/run/p1.log
  wait_for 10 grep -x later followed
}

# bats test_tags=full
@test "a single ZooKeeper server logs no errors or stack traces in a good run" {
  # shellcheck source=test/lib/zk.sh
  source "$BATS_TEST_DIRNAME/../../lib/zk.sh"
  zk_have || skip "needs Java and ZooKeeper"
  cluster_up --servers 1 --mdservers 1 --coord zk --zookeepers 1
  zkctl table create t
  server down
  run -0 cat c/run/zk1.log
  refute_output --regexp 'ERROR|Exception'
}
