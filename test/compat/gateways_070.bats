#!/usr/bin/env bats
# A gateway of release 0.7.0 beside a current one, on servers of that release.
load ../lib/cluster
load ../lib/recovery
load ../lib/resp

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  "$COMPAT_070_BIN/cantle-local" --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1 --resp
  cluster_env
}
teardown() {
  stop_background
  resp_down
  own_cluster_down
}

new_cli() { URL=$RESP_URL cli "$@"; }
heard() { [ "$(grep -cxE 'from-old|from-new|a' "$1")" = 3 ]; }

@test "both exchange messages and data, and the old one does not see the new shared records" {
  resp_up --announce 127.0.0.1 --cluster-listen 127.0.0.1:0
  new_cli -e config set notify-keyspace-events 'E$'
  background old.log redis-cli -u "$CANTLE_RESP" subscribe news __keyevent@0__:set
  background new.log redis-cli -u "$RESP_URL" subscribe news __keyevent@0__:set
  for log in old new; do wait_for 60 grep keyevent "$log.log"; done
  cli publish news from-old
  new_cli publish news from-new
  new_cli evalsha "$(new_cli script load 'return redis.call("set", "a", 1)')" 0
  for log in old new; do wait_for 60 heard "$log.log"; done
  assert_equal "$(cli keys '*')/$(cli get a)" a/1
  assert_equal "$(new_cli sentinel get-master-addr-by-name any | tail -n 1)" "${RESP_URL##*:}"
  "$COMPAT_070_BIN/respgate" export old.rdb --json | jq -e '.keys == 1'
}
