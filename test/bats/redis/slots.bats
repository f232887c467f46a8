#!/usr/bin/env bats
# Tables with hash slots, and pipelines that are ordered by slot.
load ../../lib/cluster
load ../../lib/resp

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 3 --mdservers 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  kill_jobs TERM
  cluster_diagnose
}

create() {
  zkctl table create "$1" --replication quorum --keyspace hash --hash slots --option redis_format=4 "${@:2}"
  wait_for 60 partc scan "$1"
}
partition_of() { partc route "$1" "$2" --json | jq -r .partition; }
# journal_bytes COMMAND...: what p1 logs while the command runs.
journal_bytes() {
  written() { "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" status | jq '.counts[] | select(.name == "journal_written_bytes").value'; }
  local before
  before=$(written)
  "$@" >/dev/null || return
  echo $(($(written) - before))
}
has_problem() { zkctl status --json | jq -er --arg kind "$1" '.findings[] | select(.kind == $kind).text'; }

@test "native and Redis clients find the keys of a tag in one partition, also after a split and a restore" {
  create tagged --buckets 64
  resp_up --table tagged
  URL=$RESP_URL cli -e mset 'a{t}' 1 '{t}b' 2 other 3
  assert_equal "$(partition_of tagged 'a{t}')" "$(partition_of tagged t)"
  seq -f $'{t}%.0f\tv' 20 | partc batch tagged --format tsv
  splitter split tagged "$(partition_of tagged t)" --at '{t}7'
  assert_equal "$(for n in $(seq 20); do partition_of tagged "{t}$n"; done | sort -u | wc -l)" 1
  partc backup tagged backup
  partc restore backup --as copy
  assert_equal "$(zkctl table show copy | awk '$1 == "hash" { print $2 }')" slots
  assert_equal "$(partc get copy '{t}b')" 2
}

@test "a pipelined SET logs no more than a put" {
  create logged
  resp_up --table logged --pipeline-order slot
  puts=$(journal_bytes partc bench put logged --connections 4 --in-flight 64 --count 8192 --records 99999999)
  sets=$(journal_bytes redis-benchmark -u "$RESP_URL" -t set -c 16 -P 16 -n 8192 -r 99999999 -d 100)
  assert [ "$sets" -gt $((8192 * 100)) ]
  assert [ $((sets * 10)) -le $((puts * 12)) ]
}

# bats test_tags=full
@test "status names a tag that is too large or too busy to split" {
  create skewed --buckets 1 --option split_bytes=100K
  seq -f "{big}%.0f"$'\t'"$(printf '%0200d' 0)" 2000 | partc load skewed - --format tsv
  run ! has_problem large-tag
  spawn auto.log splitter auto --interval 100ms
  wait_for 120 has_problem large-tag
  run -0 has_problem large-tag
  assert_output --partial 'with the tag {big},'
  wait_for 60 grep -q 'a single hash slot exceeds' auto.log
  kill "$SPAWN_PID"
  run ! splitter split skewed "$(partition_of skewed big)"
  assert_output --partial 'covers a single hash slot'

  zkctl table set skewed split_bytes 0
  zkctl table set skewed split_writes 10
  run ! has_problem busy-tag
  resp_up --table skewed
  spawn load.log redis-benchmark -u "$RESP_URL" -c 4 -n 99999999 -r 99 set '{big}__rand_int__' v
  wait_for 60 has_problem busy-tag
}
