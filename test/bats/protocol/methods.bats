#!/usr/bin/env bats
# Every RPC method of lib/common/model/messages/methods.h, on servers in each state.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() {
  kill_jobs TERM
  own_cluster_down
  [ -z "${MOUNTED:-}" ] || umount "$MOUNTED"
}

declared() { "$CANTLE_BIN/../test/list_methods" | jq -r "select($1).name" | sort; }
up() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replicas 1
}
# A request that every write method accepts.
WRITE='{"table": "t", "key": "k", "value": "1", "ttl_ms": 60000, "deadline_ms": 2000, "expect": {"absent": true},
  "ops": [{"op": 1, "key": "k", "value": "1"}]}'
call_each() {
  declared "$1" | PYTHONPATH=$TEST_LIB "$BATS_TEST_DIRNAME/call_each.py" "${SOCKET:-$CLUSTER_DIR/run/p1.sock}" "$2"
}
answers_all() {
  run -0 call_each '.partd and (.notification | not) and .name != "drain"' '{}'
  assert_line --regexp '^status OK$'
  refute_line --regexp 'FAULTED|unknown method'
}

@test "each daemon serves exactly the methods declared for it, and interface.md names them" {
  up
  for daemon in partd:p1 mdserver:m1 replpush:r1; do
    "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/${daemon#*:}.sock" access.status >served
    diff <(declared ".${daemon%:*}") <(jq -r '.methods + .notifications | unique[]' served | sort)
  done
  for method in $(declared true); do
    grep -qwF -- "${method%.ttl}" "$TEST_LIB/../../lib/design/interface.md" || fail "$method is not in interface.md"
  done
  answers_all
}

@test "a starting server answers every method with UNAVAILABLE" {
  up
  server stop r1 p1 m1 # without a metadata server, a new directory under a known name cannot join
  local SOCKET=$PWD/new.sock
  spawn new.log partd run --id p1 --data-dir new --listen 127.0.0.1:0 --socket "$SOCKET"
  wait_for 30 "$TEST_LIB/rpc.py" "$SOCKET" access.status
  run -0 call_each '.partd and (.notification or .at_startup | not)' '{}'
  assert_line 'repair.check UNAVAILABLE: starting'
  run -1 grep -v 'UNAVAILABLE: starting$' <<<"$output"
}

# bats test_tags=full
@test "a draining server answers every method" {
  up
  "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" drain '{"on": true}'
  answers_all
}

# bats test_tags=full
@test "a read-only server answers every method, and refuses every write that needs space" {
  mkdir c
  mount -t tmpfs -o size=400m tmpfs c || skip "cannot mount a tmpfs here"
  MOUNTED=$PWD/c
  up
  dd if=/dev/zero of=c/filler bs=1M status=none || true
  is_full() { ! partc bench put t --count 100 --value-size 100000 --value-fill random --timeout 2s; }
  wait_for 120 is_full
  answers_all
  run -0 call_each '.writes and .name != "delete"' "$WRITE"
  assert_line --regexp '^put '
  refute_line --regexp ' OK$|FAULTED|MALFORMED|unknown method'
  rm c/filler
}
