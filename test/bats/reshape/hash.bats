#!/usr/bin/env bats
# Hash tables of both replication kinds, named after the kind.
load ../../lib/cluster

setup_file() {
  cluster_up --servers 3 --mdservers 1
  export INPUT=$BATS_FILE_TMPDIR/input.tsv
  records "$INPUT" 2000
  zkctl table create push --replication push --keyspace hash --buckets 4
  zkctl table create quorum --keyspace hash --buckets 4 --replication quorum --hash xxhash
  for table in push quorum; do
    partc load "$table" "$INPUT" --format tsv
    verified "$table"
  done
  # A leadership transfer can fail a write, and rpc.py does not retry.
  wait_for 60 preferred_servers_lead
}
teardown_file() { cluster_down; }
teardown() {
  if [ -n "${WRITER:-}" ]; then kill -INT "$WRITER" 2>/dev/null || true; fi
  cluster_diagnose
}

rpc() { "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
preferred_servers_lead() {
  local preferred
  preferred=$(routegen table quorum --json | jq -er .preferred_leader) || return
  assert_equal "$(for region in 1 2 3 4; do zkctl explain quorum "#$region" --json | jq -r .leader; done)" "$preferred"
}
keys() { partc scan "$@" -o name; }
intact() { verified "$1" --against "$INPUT" --format tsv; }
buckets() { zkctl table show "$1" --json | jq '.partitions | length'; }

@test "records spread over the buckets and come back under the user's key" {
  for table in push quorum; do
    intact "$table"
    assert_equal "$(partc hash "$table" --json | jq -s 'map(.records) | min > 400')" true
    partc dump "$table" --format tsv | sort | cmp - "$INPUT"
    partc dump "$table" --format tsv --direct "$CLUSTER_DIR/p1" | sort | cmp - "$INPUT"
    assert_equal "$(partc get "$table" k0000007 --direct "$CLUSTER_DIR/p1")" "$(grep k0000007 "$INPUT" | cut -f2)"
  done
  run -0 partc route push hello # its Murmur3 hash is 248bfa47
  assert_output --partial "[, 40000000)"
  run -0 zkctl fsck
}

# bats test_tags=full
@test "scan bounds filter by the user's key, in every read mode" {
  for mode in "push" "push --level one" "push --direct $CLUSTER_DIR/p2" "quorum" "quorum --consistent"; do
    read -ra how <<<"$mode"
    all=$(keys "${how[@]}" --prefix k00001)
    assert_equal "$(sort <<<"$all")" "$(cut -f1 "$INPUT" | grep ^k00001)"
    run ! keys "${how[@]}" --prefix k00001 --reverse
    assert_output --partial 'a hash table has no key order'
    assert_equal "$(keys "${how[@]}" --prefix k00001 --limit 40)" "$(head -n 40 <<<"$all")"
  done
}

# bats test_tags=full
@test "an outside client uses plain keys through any server" {
  for table in push quorum; do
    for server in p1 p2 p3; do
      rpc "$server" put '{"table": "'$table'", "key": "hello", "value": "'$server'"}'
      assert_equal "$(partc get "$table" hello)" "$server"
      assert_equal "$(rpc "$server" get '{"table": "'$table'", "key": "hello", "level": 2}' | jq -r .value)" "$server"
    done
    rpc p1 delete '{"table": "'$table'", "key": "hello"}'
    run -3 partc get "$table" hello
    cursor='' found=''
    while :; do
      page=$(rpc p2 scan '{"table": "'$table'", "begin": "k000001", "end": "k000002", "limit": 2, "cursor": {"hex": "'"$cursor"'"}}')
      found+=$(jq -j '.records[].key + " "' <<<"$page")
      cursor=$(jq '.cursor | explode[]' <<<"$page" | xargs -r printf %02x)
      [ -n "$cursor" ] || break
    done
    assert_equal "$(xargs -n 1 <<<"$found" | sort)" "$(cut -f1 "$INPUT" | grep ^k000001)"
  done
  assert_equal "$(rpc p1 route '{"table": "push", "key": "hello"}' | jq -c '[.hash, .partitions[].region]')" '["murmur3",1]'
}

# bats test_tags=full
@test "cas, incr and append work, and a batch across buckets is refused whole" {
  partc incr quorum counter
  partc append quorum counter 0
  rpc p3 cas '{"table": "quorum", "key": "counter", "value": "41", "expect": {"value": "10"}}'
  assert_equal "$(partc incr quorum counter)" 42
  partc delete quorum counter
  ops=$(jq -nc '[range(20) | {op: 1, key: "b\(.)", value: "v"}]')
  for table in push quorum; do
    run -1 rpc p1 batch '{"table": "'$table'", "ops": '"$ops"'}'
    assert_output --partial INVALID
    intact "$table"
  done
}

# bats test_tags=full
@test "batch --per-partition, count, get - and delete --prefix take the user's keys" {
  for table in push quorum; do
    seq -f $'b%g\tv' 20 | partc batch "$table" --format tsv --per-partition
    assert_equal "$(partc count "$table" --prefix b1)" 11
    assert_equal "$(seq -f b%g 3 | partc get "$table" - -o name | xargs)" "b1 b2 b3"
    assert_equal "$(partc delete "$table" --prefix b)" 20
    intact "$table"
  done
}

# bats test_tags=full
@test "a dropped table's name can be reused with another keyspace" {
  for keyspace in range hash range; do
    zkctl table create reused --keyspace "$keyspace"
    rpc p2 put '{"table": "reused", "key": "'$keyspace'", "value": "v"}'
    assert_equal "$(keys reused)" "$keyspace"
    run -0 partc get reused "$keyspace"
    if [ "$keyspace" = range ]; then
      assert_equal "$(keys reused --after a)$(keys reused --after a --reverse)" range
    else
      run ! keys reused --after a --reverse
      assert_output --partial 'a hash table has no key order'
    fi
    zkctl table drop reused --accept-loss
  done
}

# bats test_tags=full
@test "480-byte keys survive a crash and reach a replica that was down" {
  key=$(printf 'x%.0s' {1..480})
  value=$(head -c 100000 /dev/zero | tr '\0' v)
  server stop p3
  for table in push quorum; do
    partc put "$table" "$key" "$value"
    run ! partc put "$table" "${key}x" v
  done
  server kill p1 p2
  server start p1 p2 p3
  for table in push quorum; do
    verified "$table"
    [ "$(partc get "$table" "$key" --direct "$CLUSTER_DIR/p3")" = "$value" ]
    assert_equal "$(keys "$table" --prefix "$key")" "$key"
    partc delete "$table" "$key"
  done
}

# bats test_tags=full
@test "table create explains wrong flags, and the hash function is fixed" {
  run -64 zkctl table create bad --keyspace hash --buckets 100
  assert_output --partial "power of two, such as 64 or 128"
  run -64 zkctl table create bad --keyspace hash --buckets 0
  run -64 zkctl table create bad --keyspace hash --hash md5
  run -64 zkctl table create bad --keyspace hash --points "$INPUT"
  run -64 zkctl table create bad --buckets 4
  run -4 zkctl table create push --keyspace range
  run -1 zkctl table set push hash xxhash
  assert_output --partial "hash function is fixed"
}

# bats test_tags=full
@test "a scan resumes across splits, merges and doubling" {
  for table in push quorum; do
    all=$(keys "$table")
    last=$(sed -n 700p <<<"$all")
    splitter split "$table" key:k0000001 --at k0000001
    read -ra pair < <(zkctl table show "$table" --json | jq -r '[.partitions[] | select(.region > 4).partition] | join(" ")')
    splitter merge "$table" "${pair[@]}"
    splitter split "$table" key:k0000002
    assert_equal "$(splitter double "$table" --dry-run --json | jq -c '[.buckets, .splits]')" "[8,3]"
    splitter double "$table"
    assert_equal "$(buckets "$table")" 8
    assert_equal "$(keys "$table" --after "$last")" "$(tail -n +701 <<<"$all")"
    intact "$table"
  done
  run -64 splitter double push --buckets 4
}

# bats test_tags=full
@test "doubling under load loses no acknowledged write" {
  for kind in push quorum; do
    zkctl table create "busy-$kind" --keyspace hash --buckets 2 --replication "$kind"
    history=$BATS_TEST_TMPDIR/$kind.history
    spawn "$BATS_TEST_TMPDIR/bench.log" partc bench put "busy-$kind" --rate 300 --records 5000 --duration 600s \
      --keep-going --history "$history"
    WRITER=$SPAWN_PID
    wait_for 30 test -s "$history"
    splitter double "busy-$kind" --buckets 16
    kill -INT "$WRITER"
    wait "$WRITER" || true
    WRITER=
    assert_equal "$(buckets "busy-$kind")" 16
    verified "busy-$kind"
    "$BATS_TEST_DIRNAME/../../lib/acked.py" <(partc scan "busy-$kind" --json) "$history"
  done
}

# bats test_tags=slow
@test "tables with 4,096 buckets store and return every record" {
  for kind in push quorum; do
    zkctl table create "wide-$kind" --keyspace hash --buckets 4096 --replication "$kind" --timeout 10m
    partc load "wide-$kind" "$INPUT" --format tsv --timeout 2m
    VERIFY_TIMEOUT=5m intact "wide-$kind"
    assert_equal "$(buckets "wide-$kind")" 4096
  done
}
