#!/usr/bin/env bats
# Ordered locks and leader election, in each interface. ../lock.bats covers the rest of partc lock.
load ../../lib/cluster

ROOT=$BATS_TEST_DIRNAME/../../..

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c TMPDIR=$BATS_TEST_TMPDIR
  use_python_package
}
teardown() {
  kill_jobs
  own_cluster_down
}

orders_up() {
  cluster_up --servers 1 --mdservers 1 "$@"
  zkctl table create orders --replication quorum --replicas 1
}
has_waiters() { [ "$(partc get orders --escaped %FF%FEcantle/waiters/k 2>/dev/null | grep -c .)" = "$1" ]; }
pytest() {
  PYTEST_PLUGINS=cantle.pytest_plugin PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 \
    "$PYTHON" -m pytest -q -p no:cacheprovider "$ROOT/test/library/python/test_"{ordered_locks,elections}.py "$@" 3>&-
}

@test "partc lock serves its waiters in order, and one that is terminated leaves the queue" {
  local pids=() number status=0
  orders_up
  partc put orders k other
  for number in 1 2 3 4; do
    spawn "$number.log" partc lock orders k -- sh -c "echo $number >>order"
    pids+=("$SPAWN_PID")
    wait_for 10 has_waiters "$number"
  done
  kill -TERM "${pids[1]}"
  wait "${pids[1]}" || status=$?
  assert_equal "$status" 143
  has_waiters 3
  partc delete orders k
  wait "${pids[0]}" "${pids[2]}" "${pids[3]}"
  assert_equal "$(paste -sd' ' order)" "1 3 4"
  assert_equal "$(partc count orders)" 0
}

# bats test_tags=full
@test "a writer of the table can wait in the queue, and a reader can observe" {
  orders_up --tls --roles
  zkctl token create writer --writer orders >writer.token
  zkctl token create reader --reader orders >reader.token
  server reload
  "$PYTHON" - <<'END'
import threading, time, cantle
writer, reader = (cantle.Client(token=open(name + ".token").read().strip()) for name in ("writer", "reader"))
seen = threading.Event()
candidate = threading.Thread(target=writer.election("orders", "k", value="w").run, args=[lambda term: seen.wait(30)])
with writer.lock("orders", "k"):
    candidate.start()
    while candidate.is_alive() and not reader.get("orders", b"\xff\xfecantle/waiters/k"):
        time.sleep(0.01)
    assert candidate.is_alive()
assert next(reader.election("orders", "k").observe()).value == "w"
seen.set()
try:
    reader.election("orders", "k").run(print)
    raise AssertionError("a reader was elected")
except cantle.Denied:
    pass
END
}

@test "httpgate reports the leader" {
  orders_up --http
  local url=$CANTLE_HTTP/v1/tables/orders/leader/k
  run -0 partc lock orders k -- curl -sf "$url"
  assert_output '{"elected":false}'
  "$PYTHON" - "$url" <<'END'
import json, sys, urllib.request, cantle
def lead(term):
    assert json.load(urllib.request.urlopen(sys.argv[1])) == {"elected": True, "value": "a b", "token": term.token}
cantle.Client().election("orders", "k", value="a b").run(lead)
END
  run -0 curl -sf "$url"
  assert_output '{"elected":false}'
}

@test "Python's locks and elections work" {
  pytest -k 'not overlap'
}

# bats test_tags=full
@test "no two terms overlap through kills, pauses and outages" {
  pytest -k overlap
}

# bats test_tags=full
@test "elections work in C++ and C" {
  g++ -std=c++23 -Wall -Wextra -Werror -I"$ROOT/lib/api" "$ROOT/test/library/election_test.cc" -o program \
    -lgtest_main -lgtest "$CANTLE_BIN/../lib/libcantle.so.1" -Wl,-rpath,"$CANTLE_BIN/../lib"
  orders_up
  ENDPOINTS=$CANTLE_LOCAL_ENDPOINTS ./program
}
