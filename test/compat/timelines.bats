#!/usr/bin/env bats
# Timelines with the data and programs of release 0.5.0. The tests are consecutive stages on one cluster.
load ../lib/cluster
load ../lib/recovery

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }
create() { "${@:2}" zkctl table create "$1" --replication quorum --replicas 1 --servers p1; }
old_cursor() { old partc watch "$1" --until-synced --json | tail -n 1 | jq -er .cursor >cursor; }
has_timeline() { zkctl cat "distribution/1_$1/config" | grep -q '^system.timeline'; }

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true CLUSTER_DIR=$BATS_FILE_TMPDIR/c LC_ALL=C
  old cantle-local --dir "$CLUSTER_DIR" up --servers 3 --mdservers 1 --coord "${COORD:-file}"
  cluster_env
  server stop r1 r2 r3 p1 p2 p3 m1
  server start m1 p1 p2 p3 r1 r2 r3
}
teardown_file() {
  if [ -d "$BATS_FILE_TMPDIR/standby" ]; then CLUSTER_DIR=$BATS_FILE_TMPDIR/standby cluster_down; fi
  cluster_down
}
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { cluster_diagnose; }

# lose TABLE SERVER: creates a table there, saves an old client's cursor, and recovers from the loss of the server.
lose() {
  old zkctl table create "$1" --replication quorum --replicas 1 --servers "$2"
  old partc put "$1" lost v
  old_cursor "$1"
  server kill "$2"
  zkctl wait "node:$2:gone"
  zkctl recover --accept-loss 2>recover.log
  for key in a b c; do old partc put "$1" "$key" v --timeout 60s; done
  for program in partc "$COMPAT_050_BIN/partc"; do
    run -1 "$program" watch "$1" --from @cursor --until-synced
    assert_output --partial FEED_LOST
  done
}

old_tools_work() {
  local first second
  has_timeline "$1"
  first=$(old partc lock "$1" lock -- printenv CANTLE_LOCK_TOKEN)
  second=$(partc lock "$1" lock -- printenv CANTLE_LOCK_TOKEN)
  [[ $second > $first ]]
  old partc archive archive "$1" --once
  old_cursor "$1"
  for keys in x 'y z'; do
    for key in $keys; do echo '{"key": "'"$key"'", "value": "v"}'; done | old partc batch "$1" --json >reply
    for key in $keys; do grep -F "$(partc get "$1" "$key" --json | jq -er .version)" reply; done
  done
  for program in partc "$COMPAT_050_BIN/partc"; do
    assert_equal "$("$program" watch "$1" --from @cursor --until-synced --json | jq -r '.key // empty' | xargs)" 'x y z'
  done
  old partc archive archive "$1" --once
  old partc backup "$1" backup --json | jq -e .consistent
  for source in archive backup; do
    old partc restore "$source" --as "$1-$source"
    assert_equal "$(contents "$1-$source")" "$(contents "$1")"
  done
}

@test "at format 5, a recovery warns, starts no timeline and still ends cursors" {
  lose early p3
  grep 'cluster format 5 has no timelines' recover.log
  run ! has_timeline early
  zkctl cat format | grep -x 'format: 5'
}

@test "old cursors end at a recovery, and old tools work on the recovered table" {
  zkctl upgrade
  lose recovered p2
  old_tools_work recovered
}

@test "old tools work on a table that was created again" {
  create again old
  old zkctl table drop again --accept-loss
  create again
  old_tools_work again
}

@test "old tools work on a promoted table, whose lock tokens keep growing" {
  local primary=$CANTLE_COORD before
  before=$(old partc lock recovered lock -- printenv CANTLE_LOCK_TOKEN)
  export CLUSTER_DIR=$BATS_FILE_TMPDIR/standby
  cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1
  cluster_env
  partc mirror run mirror recovered --from "$primary" --once
  partc mirror switchover mirror
  [[ $(old partc lock recovered lock -- printenv CANTLE_LOCK_TOKEN) > $before ]]
  old_tools_work recovered
}
