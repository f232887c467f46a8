#!/usr/bin/env bats
# On a push table, an attempt that is late or retried never overwrites a write or delete that followed it.
load ../lib/cluster
load ../lib/clock

setup() { cd "$BATS_TEST_TMPDIR" && export CLUSTER_DIR=$PWD/c; }
teardown() {
  if [ -n "${STALLED:-}" ]; then server kill "$STALLED"; fi
  kill_jobs TERM
  own_cluster_down
}

# http METHOD KEY [CURL_ARG...]
http() { curl -fsS --noproxy '*' -o /dev/null -X "$1" "${@:3}" "$CANTLE_HTTP/v1/tables/t/records/$2?timeout=60s"; }

# lose_first_reply COMMAND...: starts a command that writes the value "first", and returns when the server has stored
# it and its reply is lost. The retry is held back until finish_retry.
lose_first_reply() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication push --replicas 1
  partc put t ready x --timeout 60s
  spawn proxy.log "$BATS_TEST_DIRNAME/lose_reply.py" "$CLUSTER_DIR/run/p1.sock" first "$PWD"
  wait_for 30 grep -q listening proxy.log
  "$@" --timeout 60s 3>&- &
  retrying=$!
  wait_for 30 test -e lost
}
finish_retry() {
  touch resume
  wait "$retrying"
}

@test "an attempt that a stalled server runs late overwrites neither the next put nor the next delete" {
  local n scripts=()
  cluster_up --servers 3 --mdservers 1 --http
  zkctl table create t --replication push --keyspace hash
  for n in {1..20}; do http PUT "warm$n" -d x; done # opens a connection to each server
  STALLED=p1
  server kill p1 --signal STOP
  for n in {1..12}; do
    { http PUT "put$n" -d first && http PUT "put$n" -d second; } 3>&- &
    scripts+=($!)
    { http PUT "delete$n" -d first && http DELETE "delete$n"; } 3>&- &
    scripts+=($!)
  done
  for n in "${scripts[@]}"; do wait "$n"; done
  server kill p1 --signal CONT
  partc put t awake x --level all --timeout 60s
  verified t
  assert_equal "$(partc scan t --prefix put --level all | grep -cw second)" 12
  assert_equal "$(partc scan t --prefix delete --level all)" ''
}

@test "a retry after a lost reply does not overwrite the put of a client that read the first attempt" {
  lose_first_reply partc put t k first
  assert_equal "$(partc get t k)" first
  partc put t k second
  finish_retry
  assert_equal "$(partc get t k)" second
}

# bats test_tags=full
@test "a retried load does not undo a delete, although the client's clock is ahead" {
  need_faketime
  printf 'a\tfirst\nb\tfirst\n' >input.tsv
  lose_first_reply with_clock +2h partc load t input.tsv --format tsv
  assert_equal "$(partc get t a)" first
  partc delete t a
  finish_retry
  run -3 partc get t a
  assert_equal "$(partc get t b)" first
}

# bats test_tags=full
@test "a write that only asks for the server's clock has no effect and does not count toward max_rate" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replication push --replicas 1 --option max_rate=1
  zkctl wait table:t:settled
  for _ in {1..8}; do
    "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" put '{"table": "t", "key": "k", "value": "v", "before_ms": 0}' |
      jq -e '.late and .clock_ms > 0'
  done
  run -3 partc get t k
}
