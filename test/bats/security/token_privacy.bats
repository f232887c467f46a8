#!/usr/bin/env bats
# An application may give cursors and stamps to its own users, so none shows a key outside its range.
load ../../lib/cluster

setup_file() { cluster_up --servers 1 --mdservers 1 --http --resp; }
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

check_tokens() { "$BATS_TEST_DIRNAME/token_privacy.py" "$@"; }

@test "no token of a hash table names a foreign key" {
  check_tokens hash quorum 1
}

@test "no token of a range table names a foreign key" {
  check_tokens range quorum 1
}

@test "no token of a spatial table names a foreign key" {
  check_tokens space:2 quorum 1
}

# bats test_tags=full
@test "no token names a foreign key with further seeds, or on a push table" {
  local keyspace
  for keyspace in hash range space:2; do
    check_tokens "$keyspace" push 2
    check_tokens "$keyspace" quorum 3
    check_tokens "$keyspace" quorum 4
  done
}

# bats test_tags=full
@test "a Redis SCAN cursor is a number that is too short to hold a key" {
  seq -f 'set bolt/user%g@example.com x' 300 | redis-cli -u "$CANTLE_RESP" >/dev/null
  local cursor=0 pages=0
  while cursor=$(redis-cli -u "$CANTLE_RESP" scan "$cursor" match 'acme/*' count 20 | head -n 1) && [ "$cursor" != 0 ]; do
    assert_regex "$cursor" '^[0-9]{1,10}$'
    pages=$((pages + 1))
  done
  ((pages > 1))
}
