#!/usr/bin/env bats
# Command-line arguments, the configuration file and other small inputs reach the programs unchanged.
# bats file_tags=san
load ../lib/cluster

setup_file() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create q --keyspace range --replication quorum --replicas 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { cluster_diagnose; }

as_windows() { sed 's/$/\r/' | iconv -f UTF-8 -t UTF-16; }
# config TEXT: the settings of partc with this configuration file. TEXT has printf escapes.
config() {
  printf '%b' "$1" >my.conf
  env -u CANTLE_CLUSTER partc config -c my.conf -o tsv
}

@test "brackets, commas and subcommand names are data" {
  partc put q a keep
  partc put q b keep
  for word in '[a,b]' '[a]' '[]' '{}' a,b ++ %% get config help '"a"' $'\001a' -5; do
    partc put q "$word" "$word"
    assert_equal "$(partc get q "$word")" "$word"
    partc delete q "$word"
    run -3 partc get q "$word"
  done
  assert_equal "$(partc get q a b -o name)" $'a\nb'
  run -64 zkctl table create x --keyspace range --replication push --replicas 1 --option '[a,b]'
  assert_output --partial '[a,b]'
}

@test "an argument that starts with a dash needs --" {
  for word in -hello -Very -x --yes; do
    run -64 partc put q n "$word"
    assert_output --partial 'put -- before'
    partc put q -- "$word" "$word"
    assert_equal "$(partc get q -- "$word")" "$word"
    partc delete q other -- "$word"
    run -3 partc get q -- "$word"
  done
  run -3 partc get q n
}

@test "an option value may be empty or look like an option" {
  partc put q e ''
  partc cas q e --expect-value= -- -h
  printf 'coord = "%s"\n' "$CANTLE_COORD" >my.conf
  env -u CANTLE_COORD partc -c my.conf cas q e --expect-value -h last
  assert_equal "$(partc get q e)" last
}

@test "integers are decimal and never wrap" {
  assert_equal "$(partc incr q c1 --by 010) $(partc incr q c2 --by 08) $(partc incr q c3 --by -010)" "10 8 -10"
  assert_equal "$(partc incr q c4 --by 0x10)" 16
  for number in 99999999999999999999 '' 1x 0_10; do run -64 partc incr q c5 --by "$number"; done
  run -3 partc get q c5
  run -64 partc scan q --limit -1
  run -64 partc load q /dev/null --rate nan
  run -0 env CANTLE_DRAIN_SECONDS=010 partd config -o tsv
  assert_line --regexp $'^drain-seconds\t10\t'
}

@test "configuration: byte order mark, comments, quotes and sections" {
  for text in '\xef\xbb\xbfcluster = "shop"\r\n' '[partc] # the client\ncluster = "shop"\n' 'cluster=shop # plain' \
    'cluster = "all"\n[partc]\ncluster = "shop"\n' 'listen = [\n "a", # first\n "b",\n]\npartc.cluster = "shop"'; do
    run -0 config "$text"
    assert_line $'cluster\tshop\tfile my.conf'
  done
  run -0 config 'token-file = "keys#1/a, b"\n'
  assert_line $'token-file\tkeys#1/a, b\tfile my.conf'
}

# bats test_tags=full
@test "configuration: an error names the file and the line" {
  for text in '\ncluster = "shop\n' '\ncluster =\xc2\xa0"shop"' '\ncluster' '\nclustr = "shop"' '\ncluster = “shop”' \
    'cluster = "a"\ncluster = "b"' '\njson = "maybe"' '\nlisten = ["a",\n' '\ncluster = my shop'; do
    run -78 config "$text"
    assert_output --partial 'my.conf: line 2: '
  done
}

# bats test_tags=full
@test "split points and plans may be saved on Windows" {
  printf 'g\n \nm\n' | as_windows >points
  zkctl table create p --keyspace range --replication push --replicas 1 --points points
  splitter plan p key:t --at t | as_windows >saved
  splitter apply saved
  assert_equal "$(partc route p --json | jq -sc 'map(.begin)')" '["","g","m","t"]'
  run -1 splitter apply /dev/zero
  assert_output --partial TOO_LARGE
  run -64 zkctl table create z --keyspace range --replication push --replicas 1 --points /dev/zero
  assert_output --partial 'line 1'
}

# bats test_tags=full
@test "errors and logs escape control characters" {
  for journal in UNUSED JOURNAL_STREAM; do
    run -64 env "$journal=1" partc get q a --timeout $'\e[31m\n\xc2\x9b'
    assert_output --partial '[31m'
    refute_output --regexp $'\e|\n|\xc2\x9b'
  done
}

# bats test_tags=full
@test "an RPC write with a misspelled value field changes nothing" {
  rpc() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/p1.sock" "$@"; }
  partc put q r 1
  for method in put append cas; do
    run -1 rpc "$method" '{"table":"q","key":"r","val":"2","expect":{"value":"1"}}'
    assert_output --regexp "INVALID.*'val'"
  done
  run -1 rpc batch '{"table":"q","ops":[{"op":1,"key":"r","val":"2"}]}'
  assert_output --regexp "INVALID.*'val'"
  assert_equal "$(partc get q r)" 1
  rpc put '{"table":"q","key":"r","value":"2","newer":1}'
  rpc put '{"table":"q","key":"r"}'
  assert_equal "$(partc get q r)" ""
}
