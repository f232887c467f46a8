#!/usr/bin/env bats
# Backups taken under load while partitions split and move, restored into a new cluster.
# bats file_tags=full
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/old
}
teardown() {
  touch stop
  own_cluster_down
}

# Each batch adds a key and writes its number to two more keys, which are in one partition but on different pages.
write_batches() {
  local n=0
  while [ ! -e stop ]; do
    n=$((n + 1))
    if printf 'a\t%d\nb%06d\tv\nl\t%d\n' $n $n $n | partc batch t --no-header; then printf 'b%06d\tv\n' $n >>acknowledged; fi
  done
}

survives_destruction() {
  local last=0 n
  cluster_up --servers 4 --mdservers 1
  zkctl table create t --replication "$1" --servers p1,p2,p3
  records input 1500 1000
  printf '%s\tv\n' n u z >>input
  partc load t input --format tsv
  spawn writer.log bash -c "$(declare -f write_batches); write_batches"
  local writer=$SPAWN_PID
  wait_for 30 test -s acknowledged
  spawn reshape.log bash -c 'splitter split t 1 --at m && splitter split t key:u --at t && zkctl node replace p1 p4; echo $? >reshaped'
  until [ -s reshaped ] && ((last >= 3)); do
    last=$((last + 1))
    cp acknowledged "before.$last"
    partc backup t dir --json | jq -e --arg mode "$1" '.consistent == ($mode == "quorum")'
  done
  assert_equal "$(<reshaped)" 0
  touch stop
  wait "$writer"
  server down --purge

  CLUSTER_DIR=$PWD/new
  cluster_up --servers 1 --mdservers 1
  run -69 partc restore dir
  assert_output --partial "lower --replicas"
  for n in 1 2 "$last"; do
    partc restore dir --replicas 1 --backup "$n" --as "t$n"
    assert_equal "$(comm -23 <(sort input "before.$n") <(partc dump "t$n" --format tsv | sort))" ''
    assert_equal "$(partc get "t$n" a)" "$(partc get "t$n" l)"
  done
}

@test "a push table keeps every acknowledged write and no partial batch" { survives_destruction push; }
@test "a quorum table keeps every acknowledged write and no partial batch" { survives_destruction quorum; }
