#!/usr/bin/env bats
# partc load stores exactly what a file says, or nothing. test/unit/partc/input_test.cc covers each rule in detail.
load ../../lib/cluster

setup_file() { cluster_up --servers 1 --mdservers 1; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  T=t$BATS_TEST_NUMBER
  zkctl table create "$T" --replicas 1
}
teardown() { cluster_diagnose; }

holds() { assert_equal "$(partc dump "$T" --format tsv)" "$1"; }

# bats test_tags=full
@test "arbitrary keys and values survive dump and load in each format" {
  "$BATS_TEST_DIRNAME/load_properties.py" dumps "$T"
}

# bats test_tags=full
@test "random tables in each dialect of Python's csv module load exactly or are refused" {
  "$BATS_TEST_DIRNAME/load_properties.py" tables "$T"
}

@test "a repeated key stores nothing, unless --duplicates chooses" {
  records file 30000
  printf 'k0000007\tagain\n' >>file
  run -1 partc load "$T" file --keep-going
  assert_output --partial "line 30001: key 'k0000007' already appears in line 8"
  run -1 partc load "$T" <<<$'a\t1\na\t2'
  holds ""
  run -0 partc load "$T" --duplicates first <<<$'a\t1\na\t2'
  assert_line --regexp '^duplicates +1$'
  partc load "$T" --duplicates last <<<$'b\t1\nb\t2'
  holds $'a\t1\nb\t2'
  run -64 partc load "$T" file --duplicates both
}

@test "a truncated file stores nothing, unless --keep-going is given" {
  seq -f '{"key":"k%.0f","value":"v"}' 50000 | head -c -5 >file
  run -1 partc load "$T" file
  assert_output --regexp 'line 50000: .*truncated.*--keep-going'
  holds ""
  run -1 partc load "$T" <(tail -n 2 file) --keep-going
  holds $'k49999\tv'
}

@test "the flag that a refusal names settles it" {
  printf 'item,n\napples,1\nTotal,1\n' >totals.csv
  run -1 partc load "$T" totals.csv --key-field item --value-field n
  assert_output --partial '--last-row skip'
  run -1 partc load "$T" <(head -n 2 totals.csv) --key-field item --value-field n --last-row skip
  assert_output --partial "'apples', is not a row of totals"
  run -0 partc load "$T" totals.csv --key-field item --value-field n --last-row skip
  assert_output --partial "line 3: skipped the last row, which starts with 'Total'"
  echo '{"header":{},"kvs":[{"key":"Yg=="}]}' >keys.json
  run -1 partc load "$T" keys.json
  assert_output --partial --empty-values
  partc load "$T" keys.json --empty-values
  printf 'key\tvalue\nx\t\\=1\\t\n' >dump.tsv
  run -1 partc load "$T" dump.tsv --format tsv
  assert_output --partial '--format tsv-dump'
  partc load "$T" dump.tsv --format tsv-dump
  holds $'apples\t1\nb\t\n'"$(<dump.tsv)"
}

@test "--expires-field takes times, and --time-zone those without a zone" {
  printf '%s\n' id,at 'winter,2100-01-01 01:00' 'summer,2100-07-01 02:00' unix,4102444800 >file
  run -1 partc load "$T" file --key-field id --expires-field at
  assert_output --partial --time-zone
  run -64 partc load "$T" file --key-field id --expires-field at --time-zone Nowhere
  partc load "$T" file --key-field id --expires-field at --time-zone Europe/Berlin
  assert_equal "$(partc dump "$T" | jq -r '.expires_ms / 1000 | todate' | xargs)" \
    "2100-07-01T00:00:00Z 2100-01-01T00:00:00Z 2100-01-01T00:00:00Z"
  run -1 partc load "$T" --key-field id --expires-field at --time-zone Europe/Berlin <<<$'id,at\na,2030-10-27 02:30'
  assert_output --partial 'clock change'
}

# bats test_tags=full
@test "--expires-field takes a date as the start of that day, and an empty field as never" {
  # In Havana, the clocks skip midnight on that day in March.
  printf '%s\n' id,at a,2100-01-01 b,2100-03-14 c, >file
  partc load "$T" file --key-field id --expires-field at --time-zone America/Havana --ttl 1h
  assert_equal "$(partc dump "$T" | jq -r '(.expires_ms // 0) / 1000 | todate' | xargs)" \
    "2100-01-01T05:00:00Z 2100-03-14T05:00:00Z 1970-01-01T00:00:00Z"
}

# bats test_tags=full
@test "the first page of an export stores nothing without the others" {
  echo '{"Items":[{"id":{"S":"a"}}],"LastEvaluatedKey":{"id":{"S":"a"}}}' >pages
  run -1 partc load "$T" pages --records Items --key-field id.S --value-field id.S
  assert_output --partial "'LastEvaluatedKey' says that more pages follow"
  holds ""
  echo '{"Items":[{"id":{"S":"b"}}]}' >>pages
  partc load "$T" pages --records Items --key-field id.S --value-field id.S
  holds $'a\ta\nb\tb'
}

@test "etcd keys with a lease are stored only with --ttl" {
  echo '{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="},{"key":"Yg==","value":"Mg==","lease":7}]}' >etcd.json
  for subcommand in load batch; do
    run -1 partc "$subcommand" "$T" etcd.json
    assert_output --regexp "key 'b' has a lease.*--ttl"
  done
  run -1 partc load "$T" <(cat etcd.json)
  assert_output --regexp "key 'b' has a lease.*--ttl"
  holds ""
  partc load "$T" <(cat etcd.json) --ttl 1h
  run -0 partc get "$T" b --json --show-ttl
  assert_equal "$(jq '.ttl_ms / 3600000 | round' <<<"$output")" 1
  partc verify "$T" --against etcd.json
}

# bats test_tags=full
@test "rows that end in CR load although the file also has an LF" {
  # The file exceeds the limit for one line, and its only LF is near the start.
  { printf 'id,n\r0,"a\nb"\r'; seq -f "%g,$(printf %01000d 0)" 9000 | tr '\n' '\r'; } >file
  partc load "$T" file --key-field id --value-field n
  assert_equal "$(partc count "$T") $(partc get "$T" 0)" $'9001 a\nb'
}

@test "an export of MySQL or PostgreSQL needs --escapes, whatever its delimiter" {
  printf '%s\n' 'id|n' '1|a\|b\nc' '\.' >postgres
  run -1 partc load "$T" postgres --key-field id --value-field n
  assert_output --partial '--escapes backslash'
  partc load "$T" postgres --key-field id --value-field n --escapes backslash
  printf '2,"a\\"\\\nb"\n' >mysql
  run -1 partc load "$T" mysql --no-header
  assert_output --partial '--escapes both'
  partc load "$T" mysql --no-header --escapes both
  holds $'1\ta|b\\nc\n2\ta"\\nb'
}

@test "--existing keep and refuse write only the keys that are absent" {
  partc put "$T" b later
  printf '{"key":"%s","value":"old"%s}\n' a '' b '' c ',"expires_ms":4102444800000' >input
  run -0 partc load "$T" input --existing keep --json
  assert_equal "$(jq -c '[.records, .kept, .rejected]' <<<"$output")" '[2,1,0]'
  holds $'a\told\nb\tlater\nc\told'
  assert_equal "$(partc get "$T" c --json | jq .expires_ms)" 4102444800000
  partc delete "$T" a
  echo '{"key":"c","deleted":true}' | partc load "$T" --existing keep
  run -1 partc load "$T" input --existing refuse --ttl 1h
  assert_output --regexp "line 2 rejected: key .b.: .*already exists"
  holds $'a\told\nb\tlater\nc\told'
  partc get "$T" a --json | jq -e .expires_ms
  run -64 partc load "$T" input --existing keep --duplicates last
  zkctl table create "$T-push" --replication push --replicas 1
  run -1 partc load "$T-push" input --existing keep
  assert_output --partial 'needs a quorum table'
}

# bats test_tags=full
@test "--existing keep never replaces a concurrent write" {
  seq -f $'k%05g\told' 20000 >old
  seq -f $'k%05g\tnew' 20000 -2 1 >new
  spawn new.log partc load "$T" new --format tsv-dump --rate 10000
  partc load "$T" old --format tsv-dump --existing keep --rate 20000
  wait "$SPAWN_PID"
  partc dump "$T" --format tsv | cmp - <(seq -f $'k%05g\told' 1 2 20000 | sort - new)
}
