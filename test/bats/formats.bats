#!/usr/bin/env bats
# The format gate, and data from a newer release. recovery/fixtures*.bats use real old data.
load ../lib/cluster

setup() { export CLUSTER_DIR=$BATS_TEST_TMPDIR/c; }
teardown() { own_cluster_down; }

set_format() { "$BATS_TEST_DIRNAME/../lib/set_format.py" "$1" "$CLUSTER_DIR/$2" "$3"; }
start_by_hand() { # PROGRAM ID
  timeout 60 "$1" run --id "$2" --data-dir "$CLUSTER_DIR/$2" --listen 127.0.0.1:0 --socket "$CLUSTER_DIR/run/x.sock"
}
format_has() { zkctl cat format | grep -q "$1"; }
unregistered() { ! zkctl cat "nodes/version/$1"; }
edit_format() { zkctl set format "$(zkctl cat format | sed "$1")" --force; }

# bats test_tags=full
@test "partd refuses newer data with exit status 78 and drops nothing" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replicas 1
  partc put t first 1
  server stop r1 p1
  server start p1
  for what in frame block root index id; do
    partc put t "$what" 1
    server kill p1
    # Without its index the server reads the whole journal, however much was applied before the kill.
    if [ "$what" = frame ] || [ "$what" = block ]; then rm -r "$CLUSTER_DIR/p1/index"; fi
    set_format "$what" p1 10
    before=$(cksum "$CLUSTER_DIR"/p1/journal/{root,*.seg})
    run -78 start_by_hand partd p1
    assert_output --partial "has format 10, but this build supports"
    run -78 partd verify --data-dir "$CLUSTER_DIR/p1"
    assert_equal "$(cksum "$CLUSTER_DIR"/p1/journal/{root,*.seg})" "$before"
    case $what in
      id) set_format id p1 9 ;;
      index) set_format index p1 2 ;;
      *) set_format "$what" p1 1 ;;
    esac
    server start p1
    run -0 partc get t "$what"
  done
  assert_equal "$(partc scan t -o name | xargs)" "block first frame id index root"
  partition=$(partc route t --json | jq -r .partition)
  server stop p1
  printf 'CSNP\0\0\0\12' >"$BATS_TEST_TMPDIR/snapshot"
  run -78 partd restore --data-dir "$CLUSTER_DIR/p1" --partition "$partition" <"$BATS_TEST_TMPDIR/snapshot"
  assert_output --partial "the snapshot has format 10"
}

# bats test_tags=full
@test "servers refuse newer METADATA and a newer cluster with exit status 78" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replicas 1 --replication push "${FIXED_LAYOUT[@]}" # a map of format 1
  server stop m1
  set_format metadata m1 10
  run -78 start_by_hand mdserver m1
  assert_output --partial "table t: METADATA has format 10"
  set_format metadata m1 1
  server start m1
  run -0 zkctl table show t
  server stop r1 p1 m1
  edit_format 's/^format: 9/format: 10/'
  run -78 start_by_hand mdserver m1
  assert_output --partial "the cluster has format 10"
  run -78 start_by_hand partd p1
  assert_output --partial "the cluster has format 10"
}

@test "a server that was never seen upgraded blocks new features until it is marked dead" {
  cluster_up --servers 3 --mdservers 1
  edit_format '/^format:/d' # in place of a future format; no server may start from here on, or it would raise it
  zkctl table create t --replicas 1 --servers p1 --replication push "${FIXED_LAYOUT[@]}"
  wait_for 20 format_has "p2=9 p3=9"
  server stop r2 p2 r3 p3
  wait_for 20 unregistered p3
  edit_format 's/ p3=9//'
  run -4 zkctl table set t split_bytes 1000000
  assert_output --partial "needs cluster format 2, which is not supported by p3 (down);"
  for flag in --keyspace=space:2 --group=g; do
    run -4 zkctl table create new --replicas 1 "$flag" "${FIXED_LAYOUT[@]}"
    assert_output --partial "needs cluster format 4"
  done
  run -4 zkctl upgrade
  # The metadata server enforces it for any client.
  ops=$(/usr/bin/python3 -c 'import msgpack; print(msgpack.packb([["SET_OPTION", {"name": "split_writes", "value": "9"}]]).hex())')
  run -1 "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/m1.sock" md.change \
    '{"table": "t", "change": "0123456789abcdef", "ops": {"hex": "'"$ops"'"}}'
  assert_output --partial "not supported by p3 (down)"
  zkctl table set t pipeline star
  zkctl node dead p3 --mark-only
  # An invalid change does not raise the format.
  run ! zkctl table create h --replication push "${FIXED_LAYOUT[@]}" --keyspace hash --replicas 1 --option pipeline=none
  run ! format_has "^format:"
  zkctl table create h --replication push "${FIXED_LAYOUT[@]}" --keyspace hash --replicas 1
  format_has "^format: 2"
  assert_equal "$(zkctl table show t --json | jq .format) $(zkctl table show h --json | jq .format)" "1 2"
  zkctl node dead p2 --mark-only
  zkctl upgrade
  format_has "^format: 9"
}
