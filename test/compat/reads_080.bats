#!/usr/bin/env bats
# Reads of several keys and writes to one partition, through gateways of both releases, while 0.8.0 is upgraded.
load ../lib/cluster
load ../lib/resp

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  "$COMPAT_080_BIN/cantle-local" --dir "$CLUSTER_DIR" up --servers 3 --mdservers 1 --scale-out --resp \
    --respgate-arg --timeout=60s
  cluster_env
}
teardown() {
  resp_down
  own_cluster_down
}

direct_keys() {
  for name in p1 p2 p3; do "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/$name.sock" status; done |
    jq -s '[.[].counts[] | select(.name == "txn_get_keys").value] | add // 0'
}
# copy FROM TO: one gateway writes keys in one and in many partitions, and the other reads them.
copy() {
  local value=$SRANDOM
  URL=$1 cli -e mset a "$value" b "$value" c "$value" d "$value"
  URL=$1 cli -e mset '{t}a' "$value" '{t}b' "$value"
  assert_equal "$(URL=$2 cli -e mget a b c d '{t}a' '{t}b' | uniq -c | xargs)" "6 $value"
  assert_equal "$(URL=$2 cli -e exists a b c none)" 3
}
both_work() {
  copy "$CANTLE_RESP" "$RESP_URL"
  copy "$RESP_URL" "$CANTLE_RESP"
}
reads_directly() { both_work && (($(direct_keys) > 0)); }

@test "a new gateway uses a coordinator until format 9, and an old one always can" {
  resp_up --timeout 60s
  for daemons in 'm1 p1 r1' 'p2 r2 p3 r3' ''; do
    both_work
    assert_equal "$(direct_keys)" 0
    for name in $daemons; do server stop "$name"; server start "$name"; done
  done
  zkctl upgrade
  wait_for 60 reads_directly
  both_work
}
