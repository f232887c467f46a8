#!/usr/bin/env bats
# Distribution groups. In each test, group shop has the push table users (its primary) and the quorum table carts.
load ../../lib/cluster

setup_file() {
  cluster_up --servers 5 --mdservers 2 --mdserver-arg --map-copies=0
  export INPUT=$BATS_FILE_TMPDIR/input.tsv
  records "$INPUT" 1000
}
teardown_file() { cluster_down; }

# The maps are on different metadata servers, so that one can be stopped without the other.
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  zkctl table create users --replication push --group shop --servers p1,p2,p3 --metadata-servers m1
  zkctl table create carts --group shop --replication quorum --metadata-servers m2
  partc load carts "$INPUT" --format tsv
}
teardown() {
  if [ -n "${SPAWN_PID:-}" ]; then kill "$SPAWN_PID" 2>/dev/null || true; fi
  cluster_diagnose
  for table in $(zkctl table list --json | jq -r 'select(.state == "active").table'); do
    zkctl table drop "$table" --accept-loss
  done
}

layout() { zkctl table show "$1" --json | jq -c '.partitions[] | [.begin, .begin_b64, .state, ([.assignments[].server] | sort)]'; }
# aligned COUNT TABLE...: the tables have the same COUNT partitions on the same servers.
aligned() {
  local first other
  first=$(layout "$2") && [ "$(wc -l <<<"$first")" = "$1" ] || return
  for other in "${@:3}"; do diff - <(layout "$other") <<<"$first" || return; done
}
intact() { verified "$1" --against "$INPUT" --format tsv; }
holds() { layout "$1" | grep -q "\"$2\""; }

@test "splits and merges apply to the group, and a later table gets the layout" {
  intact carts
  splitter split carts 1 --high p3,p4,p5 # users is empty, so the median must come from carts
  aligned 2 users carts
  holds carts p5
  zkctl table create orders --replication push --group shop
  aligned 2 users orders
  assert_equal "$(zkctl tree --json | jq -c .groups)" '[{"group":"shop","primary":"users","tables":["users","carts","orders"]}]'
  run -0 zkctl tree
  assert_line "    orders  aligned"
  wait_for 90 splitter merge orders key:a key:z # refused while a child is backfilled
  aligned 1 users carts orders
  intact carts
}

# bats test_tags=full
@test "a table that does not fit the group is refused" {
  for flag in --keyspace=hash --replicas=1 --servers=p3,p4,p5 --option=split_bytes=1M; do
    run -4 zkctl table create other --replication push --group shop "$flag"
    assert_output --partial "group shop"
  done
  run -64 zkctl table create other --replication push --group 'Not a name'
  run -4 zkctl table set users replicas 2
  assert_output --partial "table carts does not fit"
}

# bats test_tags=full
@test "rebalancing, draining and resizing apply to the group" {
  splitter split users 1 --at k0000500
  routegen apply --table carts
  aligned 2 users carts
  holds carts p5
  zkctl node drain p5
  zkctl node undrain p5
  aligned 2 users carts
  run -1 holds carts p5
  zkctl table set carts replicas 1
  aligned 2 users carts
  assert_equal "$(zkctl table show carts --json | jq .replicas)" 1
  intact carts
}

# bats test_tags=full
@test "the group finishes after the tool and a metadata server crash" {
  server kill m2
  splitter split users 1 --at k0000500 --high p3,p4,p5 3>&- 4>&- &
  SPAWN_PID=$!
  wait_for 60 aligned 2 users
  kill -KILL "$SPAWN_PID" # it is still waiting for carts
  server kill p5          # so the move of carts cannot finish
  server start m2
  wait_for 60 aligned 2 carts
  server kill m2
  server start m2 p5
  routegen status carts --wait --timeout 90s
  aligned 2 users carts
  holds carts p5
  intact carts
}

# bats test_tags=full
@test "splitter auto measures the whole group" {
  intact carts
  zkctl table set carts split_bytes "$(partc hash carts --json | jq -s '.[0].bytes * 0.8 | floor')"
  splitter auto --interval 200ms 3>&- 4>&- &
  SPAWN_PID=$!
  wait_for 60 aligned 2 users carts
  zkctl table set carts split_cooldown 0
  zkctl table set carts split_bytes 1G
  wait_for 60 aligned 1 users carts
}

# bats test_tags=full
@test "tables join, leave and are restored, and the group outlives its primary" {
  partc backup carts carts.backup
  splitter split users 1 --at k0000300
  partc restore carts.backup --as restored
  aligned 2 users restored
  zkctl table create joiner --replication push --servers p3,p4,p5 --points - <<<k0000700
  partc load joiner "$INPUT" --format tsv
  zkctl table set joiner group shop
  routegen status joiner --wait --timeout 90s
  aligned 2 users joiner
  zkctl table set joiner group --default
  zkctl table drop users --accept-loss
  splitter split restored key:z --at k0000900
  aligned 3 carts restored
  aligned 2 joiner
  intact joiner
  intact restored
}

# bats test_tags=full
@test "hash and spatial tables form groups" {
  zkctl table create h1 --group hashed --keyspace hash --hash xxhash --buckets 2 --replication quorum
  zkctl table create h2 --group hashed --replication quorum
  splitter double h2
  aligned 4 h1 h2
  zkctl table create s1 --replication push --group plane --keyspace space:2
  zkctl table create s2 --replication push --group plane
  assert_equal "$(splitter split s2 1 --at 1,2 --json | jq -r .coordinates)" 1,2
  aligned 2 s1 s2
}

# bats test_tags=full
@test "routegen watch balances the group as one table" {
  splitter split users 1 --at k0000500
  routegen watch --settle 100ms --interval 100ms 2>watch.log 3>&- 4>&- &
  SPAWN_PID=$!
  wait_for 60 holds carts p5
  wait_for 60 aligned 2 users carts
  wait_for 60 grep -q 'rebalance.*users' watch.log
  run -1 grep 'rebalance.*carts' watch.log
}

# bats test_tags=full
@test "live and lost servers are replaced in every table" {
  zkctl table create orders --replication push --group shop
  partc load orders "$INPUT" --format tsv --level all
  zkctl node replace p1 p4 --table carts --timeout 90s
  aligned 1 users carts orders
  holds orders p4
  server kill p2
  wait_for 60 zkctl node dead p2 --mark-only
  zkctl node dead p2 --timeout 90s
  aligned 1 users carts orders
  run -1 holds carts p2
  intact carts
  intact orders
}
