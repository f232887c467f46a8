#!/usr/bin/env bats
# A gateway of release 0.8.0 beside one with a Sentinel port, on servers of that release.
load ../lib/cluster
load ../lib/resp

old_local() { "$COMPAT_080_BIN/cantle-local" --dir "$CLUSTER_DIR" "$@"; }
setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  old_local up --servers 1 --mdservers 1 --scale-out --resp-cluster --respgate-arg --announce=127.0.0.1
  cluster_env
}
teardown() {
  resp_down
  own_cluster_down
}

is_primary() { [ "$(redis-cli -u "$1" sentinel get-master-addr-by-name any | tail -n 1)" = "${2##*:}" ]; }
old_node_is() { redis-cli -p "$1" cluster nodes | grep ":${CANTLE_RESP_CLUSTER##*:}@0 $2 "; }

@test "both name the same primary, and the old one stays listed while it restarts" {
  local sentinel cluster
  sentinel=$(free_port) cluster=$(free_port)
  wait_for 60 is_primary "$CANTLE_RESP" "$CANTLE_RESP"
  resp_up --sentinel-listen "127.0.0.1:$sentinel" --cluster-listen "127.0.0.1:$cluster"
  is_primary "redis://127.0.0.1:$sentinel" "$CANTLE_RESP"

  old_local stop respgate
  wait_for 60 is_primary "redis://127.0.0.1:$sentinel" "$RESP_URL"
  old_node_is "$cluster" master,fail
  old_local start respgate # it rewrites the list of gateways
  wait_for 60 old_node_is "$cluster" master
  is_primary "$CANTLE_RESP" "$RESP_URL"
  is_primary "redis://127.0.0.1:$sentinel" "$RESP_URL"
  "$COMPAT_080_BIN/respgate" export old.rdb --json | jq -e '.keys == 0'
}

slot_owners() { redis-cli -p "$1" cluster nodes | awk 'NF > 8 { $3 = ""; print }' | sort; }
agree_on() { # COUNT PORT...
  [ "$(slot_owners "$2" | wc -l)" = "$1" ] || return
  diff <(slot_owners "$2") <(slot_owners "$3")
}

@test "both divide the slots in the same way, although the new one could follow the placement" {
  local cluster
  cluster=$(free_port)
  resp_up --cluster-listen "127.0.0.1:$cluster" --cluster-replica-listen "127.0.0.1:$(free_port)"
  wait_for 60 agree_on 2 "$cluster" "${CANTLE_RESP_CLUSTER##*:}"
  seq -f 'set key%.0f v' 100 | cli >/dev/null
  assert_equal "$(($(redis-cli -p "$cluster" dbsize) + $(redis-cli -u "$CANTLE_RESP_CLUSTER" dbsize)))" 100
}
