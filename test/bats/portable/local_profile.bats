#!/usr/bin/env bats
# cantle-local with and without a profile. These tests call `server up`, so that they get no default flags.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  unset CANTLE_LOCAL_PROFILE
  SMALL=(--servers 1 --mdservers 1)
}
teardown() { own_cluster_down; }

profile() { zkctl profile show --json | jq -r .profile; }
on_terminal() { script -qec "cantle-local --dir c $*" /dev/null </dev/null; }

@test "a cluster with profile 1 has quorum tables and a Cluster port, and keeps them after a restart" {
  run -64 server up --profile 2
  CANTLE_LOCAL_PROFILE=new run -64 server up
  CANTLE_LOCAL_PROFILE=1 server up "${SMALL[@]}" --resp
  server down
  server up
  cluster_env
  assert_equal "$(profile)" 1
  zkctl table create t
  assert_equal "$(partc incr t n)" 1
  assert_equal "$(redis-cli -u "$CANTLE_RESP" set k v)" OK
  assert_equal "$(redis-cli -c -u "$CANTLE_RESP_CLUSTER" get k)" v
}

# bats test_tags=full
@test "the last flag wins over the variable, and an existing cluster adopts the profile" {
  CANTLE_LOCAL_PROFILE=1 server up "${SMALL[@]}" --resp --profile 1 --profile none
  cluster_env
  assert_equal "$(profile) ${CANTLE_RESP_CLUSTER:-}" 'none '
  redis-cli -e -u "$CANTLE_RESP" set k v
  server up --profile 1
  cluster_env
  assert_equal "$(profile) ${CANTLE_RESP_CLUSTER:-}" '1 ' # the gateway is still running
  server down
  server up
  cluster_env
  assert_equal "$(redis-cli -c -u "$CANTLE_RESP_CLUSTER" get k)" v
}

# bats test_tags=full
@test "one hint appears, on a terminal, when a cluster is created without a choice of profile" {
  run -0 on_terminal up "${SMALL[@]}"
  assert_equal "$(grep -c hint <<<"$output")" 1
  assert_output --partial '--profile 1'
  run -0 on_terminal up
  refute_output --partial hint
  server down --purge
  run -0 on_terminal up "${SMALL[@]}" --profile none
  refute_output --partial hint
  server down --purge
  run -0 server up "${SMALL[@]}"
  refute_output --partial hint
}

# bats test_tags=full
@test "with --scale-out, the ordinary Redis port keeps the order of a pipeline" {
  server up "${SMALL[@]}" --resp --scale-out
  local pid
  read -r pid _ <c/run/respgate.pid
  # shellcheck disable=SC2016  # for the inner shell
  run -0 xargs -0 -a "/proc/$pid/environ" sh -c 'exec env -i "$@" "$0" config -o tsv' "$CANTLE_BIN/respgate"
  assert_line --regexp $'^pipeline-order\tconnection\t'
  assert_line --regexp $'^full-sweep-interval\t7d\t'
}
