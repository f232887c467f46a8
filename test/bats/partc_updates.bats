#!/usr/bin/env bats
# partc: touch, --keep-ttl, --must-exist, --dry-run, tables and the versions of a batch.
load ../lib/cluster

setup_file() {
  quorum_up
  zkctl table create p --keyspace hash --replication push --replicas 3
  zkctl table set p ttl 1h
}
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

field() { partc get "$1" "$2" --json | jq -r ".$3"; }

@test "touch changes the TTL and the version, but not the value" {
  head -c 1048576 /dev/zero | tr '\0' x >"$BATS_TEST_TMPDIR/value"
  partc put q session - --ttl 1h <"$BATS_TEST_TMPDIR/value"
  version=$(field q session version)
  before=$(field q session expires_ms)
  run -0 partc touch q session --ttl 2h --expect-version "$version" --json
  assert_equal "$(jq .expires_ms <<<"$output")" "$(field q session expires_ms)"
  [ "$(field q session expires_ms)" -ge $((before + 3600000)) ]
  run -4 partc touch q session --ttl never --expect-version "$version"
  run -4 partc touch q session --ttl never --expect-value ""
  run -64 partc touch q session --ttl never --expect-version ""
  run -1 partc touch q session
  assert_output --partial "touch needs a TTL"
  run -0 partc touch q session --ttl never
  assert_equal "$(field q session expires_ms)" null
  partc get q session --raw | cmp - "$BATS_TEST_TMPDIR/value"
  run -3 partc touch q nothing --ttl 1h
}

@test "put and cas keep the TTL on request, and incr reports it" {
  partc put q n 1 --keep-ttl --ttl 1h
  expires=$(field q n expires_ms)
  [ "$expires" -gt 0 ]
  partc put q n 2 --keep-ttl --ttl 5h
  partc put q n 3 --keep-ttl --must-exist
  partc cas q n 4 --keep-ttl --expect-value 3
  run -4 partc cas q n 9 --keep-ttl --expect-value 3
  run -0 partc incr q n --json
  jq -e ".result == 5 and .expires_ms == $expires" <<<"$output"
  run -0 partc incr q permanent --json
  jq -e '.expires_ms == 0' <<<"$output"
}

@test "--must-exist reports missing keys and changes only the others" {
  run -3 partc put q new v --must-exist
  run -3 partc get q new
  partc put q a 1
  partc put q b 1
  run -0 partc put q a 2 --must-exist
  assert_equal "$(partc get q a)" 2
  run -3 --separate-stderr partc delete q a new b --must-exist -o name
  assert_output $'a\nb'
  run -3 partc delete q a --must-exist
  assert_output --partial "a: the key does not exist"
  run -3 partc get q b
}

@test "an operation that needs a quorum table says how to create one" {
  local hint='zkctl table create --replication quorum' command words
  for command in "incr p n" "append p k x" "cas p k v --expect-absent" "touch p k --ttl 1m" "put p k v --keep-ttl" \
    "lock p k -- true" "scan p --consistent"; do
    read -ra words <<<"$command"
    run -1 partc "${words[@]}"
    assert_output --partial "$hint"
  done
  for command in '{"get": {"table": "p", "key": "k"}}' '{"scan": {"table": "p"}}'; do
    run -1 partc txn <<<"$command"
    assert_output --partial "$hint"
  done
}

# bats test_tags=full
@test "a push table refuses the conditional writes" {
  partc put p k v
  for command in "touch p k --ttl 1m" "put p k w --keep-ttl" "put p k w --must-exist" "delete p k --must-exist"; do
    read -ra words <<<"$command"
    run -1 partc "${words[@]}"
    assert_output --partial "requires a quorum table; p is a push table"
  done
  assert_equal "$(partc get p k)" v
}

# bats test_tags=full
@test "delete --dry-run counts the records that delete then removes" {
  records "$BATS_TEST_TMPDIR/input" 1500
  for table in q p; do
    partc load "$table" "$BATS_TEST_TMPDIR/input" --format tsv
    partc put "$table" l kept
    run -0 partc delete "$table" --prefix k0 --dry-run --json
    jq -e '.would_delete == 1500' <<<"$output"
    run -0 partc delete "$table" --prefix k0
    assert_output 1500
    assert_equal "$(partc count "$table" --prefix k0)" 0
    run -64 partc delete "$table" l --dry-run
    assert_equal "$(partc get "$table" l)" kept
  done
}

# bats test_tags=full
@test "batch prints the version of every key" {
  for table in q p; do
    run -0 partc batch "$table" --format tsv --per-partition --json <<<$'y\t1\nx\t2\nz\t3'
    assert_equal "$(jq -r '.versions[]' <<<"$output")" "$(partc get "$table" y x z --json | jq -r .version)"
  done
}

@test "a version in a batch is a condition, and load ignores it" {
  cd "$BATS_TEST_TMPDIR"
  partc put q cash 100
  partc get q cash --json | jq -c '.value = "90"' >edited
  partc get q cash -o tsv --show-ttl >row
  run -0 partc batch q --json < <(cat edited - <<<'{"key":"receipt","value":"10"}')
  assert_equal "$(jq .operations <<<"$output")" 2
  assert_equal "$(partc get q cash receipt --json | jq -r .value | xargs)" "90 10"

  partc put q cash 600
  run -4 partc batch q < <(cat edited - <<<'{"key":"receipt","deleted":true}')
  assert_output --partial 'key cash does not have the version'
  run -4 partc batch q row --format tsv
  run -4 partc batch q < <(jq -c '{key, version, deleted: true}' edited)
  run -1 partc batch q < <(jq -c '.version = 3' edited)
  assert_output --partial "line 1: field 'version' must be 40 hexadecimal digits"
  assert_equal "$(partc get q cash receipt --json | jq -r .value | xargs)" "600 10"
  run -1 partc batch p edited
  run -3 partc get p cash

  partc batch q < <(partc get q receipt --json | jq -c '{key, version, deleted: true}')
  run -3 partc get q receipt
  partc load q edited
  assert_equal "$(partc get q cash)" 90
}

# bats test_tags=full
@test "tables lists the tables" {
  run -0 partc tables -o name
  assert_output $'p\nq'
  run -0 partc --endpoints "unix:$CLUSTER_DIR/run/p2.sock" tables --json
  jq -es 'map([.replication, .keyspace, .ttl_ms]) == [["push", "hash", 3600000], ["quorum", "range", 0]]' <<<"$output"
}
