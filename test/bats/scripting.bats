#!/usr/bin/env bats
# The tools in scripts and shells: lists, completion of table names, resource limits and interrupts.
load ../lib/cluster

setup_file() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create orders --replication quorum --replicas 1
  zkctl table create places --keyspace space:2 --replicas 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  kill_jobs KILL
  cluster_diagnose
}

completes() { [ "$("$2" __complete "${@:3}" | xargs)" = "$1" ]; } # EXPECTED PROGRAM WORD...
limited() (ulimit -c 0 "$1" "$2" && "${@:3}")
# Runs a command whose stdout is a pipe without a reader.
unread() {
  timeout 60 python3 -c 'import os, sys; os.dup2(os.pipe()[1], 1); os.execvp(sys.argv[1], sys.argv[1:])' "$@"
}
interrupt() { # SIGNAL
  local status=0
  kill "-$1" "$SPAWN_PID"
  wait "$SPAWN_PID" || status=$?
  assert_equal "$status" $((128 + $(kill -l "$1")))
}

@test "the words of a list are never joined" {
  local hosts
  for hosts in "a b" "a=r1 b=r2" $'a\nb'; do
    run -64 zkctl setup site "$hosts" --coord zk://127.0.0.1:2181
    assert_output --partial "separate hosts with commas"
  done
  zkctl setup site "127.0.0.1 = row 7 , 127.0.0.2" --coord zk://127.0.0.1:2181
  assert_file_contains site/hosts/127.0.0.1/cantle.conf 'rack = "row 7"'
  run -64 zkctl token create app --writer "orders places" --roles-file roles
  assert_not_exists roles
}

@test "completion offers table names where a table is expected" {
  wait_for 30 completes "orders places" partc get --timeout 1s ""
  CANTLE_JSON=true wait_for 30 completes orders zkctl table show o
  wait_for 30 completes places partc restore dir --table p
  completes "" partc get orders ""
  completes "" zkctl table create ""
  completes "" partc --cluster other get ""
  completes "" splitter --cluster=other split ""
}

@test "an invalid table name is reported as such" {
  run ! partc get orders/ k
  assert_output --partial "table name 'orders/'"
  run ! zkctl table show orders/
  assert_output --regexp "table (name ')?orders/"
}

# bats test_tags=full
@test "an address space limit is named" {
  run ! limited -v 3000000 zkctl init --coord "file://$PWD/coord"
  assert_output --partial "ulimit -v"
}

# bats test_tags=full
@test "records with millions of elements are rejected in bounded memory" {
  local point
  for point in "[0] * 3500000" "'POINT (' + '0 ' * 3500000 + ')'" "dict.fromkeys(range(700000), 0)"; do
    python3 -c "import json; print(json.dumps({'key': 'k', 'value': 'v', 'point': $point}, separators=',:'))" >in
    run -1 limited -d 262144 partc load places in
    assert_output --regexp "line 1: .*(coordinates|262144 fields)"
  done
}

# bats test_tags=full
@test "an interrupted delete reports its progress" {
  seq -f $'k%.0f\tv' 100000 | partc load orders --format tsv
  zkctl table set orders max_rate 2
  spawn log env --default-signal=INT partc delete orders --prefix k --progress
  wait_for 30 grep -q "^deleted" log
  interrupt INT
  zkctl table set orders max_rate --default
  run -0 sed -n 's/.*interrupted; deleted at least \([0-9]*\) records; run the command again.*/\1/p' log
  assert [ "$output" -gt 0 ]
  assert [ $((output + $(partc count orders --timeout 60s))) -le 100000 ]
}

@test "zkctl wait reports what is missing, as JSON with --json" {
  spawn log zkctl wait table:later:exists --progress --json
  wait_for 30 grep -q "waiting: .*later" log
  interrupt TERM
  run -0 jq -r '.code + " " + .error' <(tail -1 log)
  assert_output --regexp "^CANCELLED interrupted; still waiting: .*later"
}

@test "a closed pipe hides no failure and stops no change" {
  zkctl table create piped --replicas 1
  run -1 unread partc load piped --key-field id --keep-going <<<$'id,a\n1,x\n2'
  run -2 unread partc verify piped --no-header --against <(printf 'other\tvalue\n')
  run -3 unread partc get piped 1 missing --json
  seq -f $'%g\tv' 1000 | partc load piped
  seq 1000 | unread partc delete piped - --json
  assert_equal "$(partc count piped)" 0
  unread zkctl setup site 127.0.0.1{1,2,3} --coord zk://127.0.0.1:2181 --json
  assert_exists site/hosts/127.0.0.13/cantle.conf
  run -1 unread zkctl token create app --writer piped --roles-file roles
  assert_output --partial "the new token is lost"
}

@test "a closed pipe ends a stream quietly, but only on stdout" {
  zkctl table create streamed --replication quorum --replicas 1
  seq -f $'%g\tv' 5000 | partc load streamed
  local command words
  for command in "scan streamed" "dump streamed" "watch streamed --initial" "get streamed -" \
    "top --count 0 --interval 100ms"; do
    read -ra words <<<"$command"
    run -0 unread partc "${words[@]}" < <(yes 1 3>&-)
    assert_output ""
  done
  seq -f $'%g\t1,2\tv' 5000 | partc load places
  run -0 unread partc scan places --box :,: --json --stats
  assert_output --partial "requests=1 "
  run -1 partc dump streamed >(head -c 1 >/dev/null)
  assert_output --partial "Broken pipe"
}

@test "load and verify accept --short-rows" {
  zkctl table create ragged --replicas 1
  printf 'id,a,b\n1,x,y\n2,z\n' >rows.csv
  partc load ragged rows.csv --key-field id --short-rows
  assert_equal "$(partc get ragged 2)" '{"id":"2","a":"z"}'
  partc verify ragged --against rows.csv --key-field id --short-rows
}
