#!/usr/bin/env bats
# A push table under SIGKILL and SIGSTOP while it is split, merged and moved, with writes through every server.
# SEED=N picks another sequence of faults.
# bats file_tags=full
load ../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cluster_up --servers 4 --mdservers 1
  zkctl table create t --keyspace range --replication push --replicas 3 --servers p1,p2,p3 >/dev/null
}
teardown() { own_cluster_down; }

at_rest() {
  zkctl cat t --json | jq -e 'all(.partitions[]; .split == null and .merge == null and (.moves | length) == 0)' || return
  local n waiting
  for n in 1 2 3 4; do
    waiting=$(replpush list --waiting --socket "$CLUSTER_DIR/run/r$n.sock" -o name) && [ -z "$waiting" ] || return
  done
}

# A request may be refused or time out, for example while another is in progress. The metadata servers finish the rest.
reshape() {
  local holders from to
  case $((RANDOM % 4)) in
    0) to=k$((10 + RANDOM % 90)) && splitter split t "key:$to" --at "$to" --timeout 1s ;;
    1) splitter merge t key:a "$(zkctl cat t --json | jq -r '.partitions[1].id')" --timeout 1s ;;
    *)
      mapfile -t holders < <(zkctl cat t --json | jq -r '.partitions[0].assignments[].server')
      from=${holders[RANDOM % 3]}
      for to in p1 p2 p3 p4; do [[ " ${holders[*]} " == *" $to "* ]] || break; done
      zkctl node replace "$from" "$to" --table t --timeout 1s
      ;;
  esac || true
  sleep 0.3
}

# chaos ROUNDS: each round has one fault and three requests.
chaos() {
  local acked=$BATS_TEST_TMPDIR/acked round victim processes=(p1 p2 p3 p4 p1 p2 p3 p4 r1 r2 r3 r4)
  RANDOM=${SEED:-1}
  spawn "$acked" "$BATS_TEST_DIRNAME/../lib/write_through.py" t "$CLUSTER_DIR"/run/p{1,2,3,4}.sock
  WRITER=$SPAWN_PID
  wait_for 30 test -s "$acked"
  splitter split t 1 --at k50
  splitter merge t key:a key:z
  for ((round = 0; round < $1; round++)); do
    reshape
    reshape
    victim=${processes[RANDOM % 12]}
    if ((round % 2 == 0)); then
      server kill "$victim"
      reshape
      server start "$victim"
    else
      server kill "$victim" --signal STOP
      reshape
      server kill "$victim" --signal CONT
    fi
  done
  kill -INT "$WRITER"
  wait "$WRITER"
  WRITER=
  wait_for 120 at_rest
  run -0 verified t
  partc scan t --keys-only -o name | sort >"$BATS_TEST_TMPDIR/stored"
  run -0 comm -23 <(sort "$acked") "$BATS_TEST_TMPDIR/stored"
  assert_output ""
}

@test "replicas end equal and hold every acknowledged write" {
  chaos 3
}

# bats test_tags=slow
@test "replicas end equal and hold every acknowledged write after many faults" {
  chaos 60
}

@test "a merged replica that moves away and back still replicates its writes" {
  splitter split t 1 --at m
  for n in {1..200}; do partc put t a "$n"; done
  splitter merge t key:a key:z
  # After a second merge the log no longer reaches back to LSN 1, so a new replica's log stays short.
  wait_for 60 at_rest
  splitter split t key:a --at m
  wait_for 60 at_rest
  splitter merge t key:a key:z
  wait_for 60 at_rest
  local move
  for move in p3:p4 p4:p3; do
    zkctl node replace "${move%:*}" "${move#*:}" --table t --timeout 60s
    wait_for 60 grep -q dropped "$CLUSTER_DIR/run/${move%:*}.log"
  done
  wait_for 60 at_rest
  server kill p2 p1
  partc put t b new --level one
  server start p1 p2
  run -0 verified t
}
