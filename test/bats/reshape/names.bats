#!/usr/bin/env bats
# Partition names and plans that pass from one tool to another.
load ../../lib/cluster

setup_file() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication quorum --replicas 1 --points <(printf '%s\n' c m s w)
  zkctl table create places --keyspace space:2 --replicas 1 --points <(echo 0,0)
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { cluster_diagnose; }

offline_id() { partd hash --data-dir "$CLUSTER_DIR/p1" --partition "$1" -o name; }

@test "an ID, a region or a point names the same partition in every tool" {
  local id name
  id=$(partc route t x --json | jq -r .partition)
  for name in "$id" '#5'; do
    assert_equal "$(splitter split t "$name" --at y --dry-run --json | jq -r .partition)" "$id"
    assert_equal "$(zkctl explain t "$name" --json | jq -r .id)" "$id"
    assert_equal "$(zkctl quorum show t "$name" --json | jq -r .partition)" "$id"
  done
  wait_for 30 offline_id '#5'
  assert_equal "$(offline_id '#5')" "$id"
  for name in -5,-5 5,5; do
    id=$(partc route places k --point="$name" --json | jq -r .partition)
    assert_equal "$(zkctl explain places "point:$name" --json | jq -r .id)" "$id"
  done
}

@test "a name that another tool reads differently gets a hint" {
  run -0 zkctl quorum show t 3
  assert_output --partial "region 3 is written #3"
  run -0 zkctl explain t key:a
  assert_output --partial "without the prefix key: it is in '#1'"
  run -3 splitter split t apple
  assert_output --partial key:KEY
  run -64 replpush hold '#3' --socket "$PWD/unused.sock"
  assert_output --partial "only by its ID"
  ambiguous() { offline_id '#1' 2>&1 | grep "several tables"; }
  wait_for 30 ambiguous
}

@test "apply accepts a JSON plan, but not an edited one" {
  zkctl table create planned --replicas 1
  run -2 --separate-stderr splitter plan planned '#1' --escaped --at 'm%ff %25' --json
  jq . <<<"$output" >plan.json
  run -1 splitter apply <(jq '.point = "n"' plan.json)
  assert_output --partial "'point' differs"
  run -1 splitter apply <(jq '.point_b64 = "bg=="' plan.json)
  assert_output --partial "'point' differs"
  splitter apply plan.json
  assert_equal "$(partc route planned z --json | jq -r .begin_b64)" "$(jq -r .point_b64 plan.json)"
}
