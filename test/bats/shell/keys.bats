#!/usr/bin/env bats
# Keys and values on the command line are taken byte for byte, and a TTL of 0 is refused.
load ../../lib/cluster

setup_file() { cluster_up --servers 1 --mdservers 1 --http; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  T=t$BATS_TEST_NUMBER
  zkctl table create "$T" --keyspace range --replicas 1 >/dev/null
}
teardown() { cluster_diagnose; }

keys() { partc scan "$T" "$@" --json | jq -r .key | paste -sd '|'; }

@test "random keys and values come back from put, get and scan" {
  "$BATS_TEST_DIRNAME/round_trip.py" "$T" "${SEED:-1}" 5
}

# bats test_tags=full
@test "many random keys and values come back from put, get and scan" {
  "$BATS_TEST_DIRNAME/round_trip.py" "$T" "${SEED:-2}" 250
}

@test "a dash reads stdin only before --" {
  partc put "$T" other v
  partc put "$T" -- - - <<<input
  partc append "$T" -- - - <<<input
  partc cas "$T" --expect-value -- -- - - <<<input
  assert_equal "$(partc get "$T" -- - <<<other)" -
  partc delete "$T" -- - <<<other
  assert_equal "$(keys)" other
  partc put "$T" k - <<<input
  assert_equal "$(partc get "$T" - <<<k)" input
  partc delete "$T" - -- x <<<other
  assert_equal "$(keys)" k
}

@test "--value-file supplies the value for a key after --" {
  printf 'a\0\n' >value
  partc cas "$T" --expect-absent --value-file value -- -k
  partc append "$T" --value-file - -- -k <<<b
  partc get "$T" -- -k | cmp - <(printf 'a\0\nb\n')
  run -64 partc put "$T" k
  assert_output --partial --value-file
  run -64 partc put "$T" k v --value-file value
  run -1 partc put "$T" k --value-file missing
  assert_output --partial missing
  assert_equal "$(keys)" -k
}

@test "empty input is not a value, but an empty argument is" {
  local command
  partc put "$T" k old
  : >empty
  for command in "put $T k" "put $T k --must-exist" "cas $T k --expect-value old" "append $T k"; do
    # shellcheck disable=SC2086
    run -1 partc $command - <empty
    assert_output --partial 'stdin is empty'
    # shellcheck disable=SC2086
    run -1 partc $command --value-file empty
  done
  assert_equal "$(partc get "$T" k)" old
  partc put "$T" k ''
  assert_equal "$(partc get "$T" k && echo .)" .
  zkctl set note old --create
  run -1 zkctl set note - <empty
  assert_equal "$(zkctl cat note)" old
  zkctl set note ''
}

@test "every key, prefix and bound is literal, and --escaped decodes each" {
  partc put "$T" 'a b' 1
  partc put "$T" a%20b 2
  assert_equal "$(partc incr "$T" a%20b) $(partc incr "$T" a%20b --escaped)" '3 2'
  partc touch "$T" a%20b --expect-value 3 --ttl never
  partc touch "$T" a%20b --expect-value 2 --ttl never --escaped
  assert_equal "$(keys --prefix a%20)/$(keys --prefix a%20 --escaped)" 'a%20b/a b'
  assert_equal "$(keys a%20 a%21)/$(keys a%20 a%21 --escaped)" 'a%20b/a b'
  assert_equal "$(keys --after a%20b)/$(keys --after a%20b --escaped)" /a%20b
  assert_equal "$(partc dump "$T" --begin a%20 --end a%21 --escaped | jq -r .key)" 'a b'
  assert_equal "$(partc watch "$T" --prefix a%20 --initial --until-synced -o name)" a%20b
  assert_equal "$(partc watch "$T" --prefix a%25 --initial --until-synced -o name --escaped)" a%2520b
  partc lock "$T" l%41 -- partc get "$T" l%41
  partc lock "$T" l%41 --escaped -- partc get "$T" lA
  partc backup "$T" backup
  partc restore backup --as "$T-copy" --prefix a%20
  assert_equal "$(T=$T-copy keys)" a%20b
  assert_equal "$(partc delete "$T" --prefix a%20)" 1
  assert_equal "$(keys)" 'a b'
}

@test "splitter and zkctl follow the same rule" {
  splitter split "$T" --at a%41
  splitter split "$T" --at a%41 --escaped
  assert_equal "$(partc route "$T" --json | jq -r .begin | xargs)" 'a%41 aA'
  zkctl quorum show "$T" a%
  run -64 zkctl quorum show "$T" a% --escaped
  run -64 zkctl explain "$T" a% --escaped
  splitter merge "$T" key:a%2541 key:a%41 --escaped
  assert_equal "$(partc route "$T" --json | jq -r .begin | xargs)" a%41
}

@test "a key that looks escaped and matches nothing gets a hint" {
  local key=%02acme%00%15%09 command
  partc put "$T" --escaped $key 1
  partc put "$T" 'a b' 1
  partc backup "$T" backup
  for command in "get $T $key" "get $T a%20b other" "delete $T $key" "delete $T a%20b" "delete $T a%20b --must-exist" \
    "touch $T a%20b --ttl 1h" "cas $T a%20b 2 --expect-value 1" "delete $T --prefix %02acme" "scan $T --prefix a%20" \
    "scan $T --after $key" "count $T --prefix %02acme" "dump $T --prefix %02acme" "route $T $key" \
    "watch $T --prefix %02acme --until-synced" "watch $T --prefix a%20 --initial --until-synced" \
    "restore backup --as $T-copy --prefix %02acme" "lock $T $key -- true" "incr $T %02n" "put $T $key 2"; do
    # shellcheck disable=SC2086
    run partc $command
    assert_regex "$command: $output" 'add --escaped'
  done
  run -0 partc delete "$T" - <<<%02other
  assert_output --partial 'add --escaped'
  for command in "get $T $key" "scan $T --prefix %02acme" "put $T $key 3" "delete $T $key" "put $T c%20d 1" \
    "delete $T 100%" "delete $T %2502 --escaped"; do
    # shellcheck disable=SC2086
    run -0 partc $command
    refute_output --partial --escaped
  done
}

@test "split keys and the bounds of a delete take escaped keys, and refuse them without --escaped" {
  local command
  printf '%%02%s%%00\n' beta delta >points
  while read -r key; do partc put "$T" --escaped "$key" v; done <points
  partc put "$T" text v
  for command in "zkctl table create $T-split --points points" "splitter split $T --at %02beta%00" \
    "zkctl explain $T %02beta%00" "partc delete $T --begin %02delta%00"; do
    # shellcheck disable=SC2086
    run -64 $command
    assert_output --partial 'add --escaped'
  done
  partc scan "$T" -o name --escaped | zkctl table create "$T-split" --replicas 1 --points - --escaped
  assert_equal "$(partc route "$T-split" --json | jq -sc 'map(.begin)')" '["","\u0002beta\u0000","\u0002delta\u0000","text"]'
}

@test "a bad escape says what to write" {
  run -64 partc put "$T" 100% v --escaped
  assert_output --partial 'write % as %25'
  run -64 partc get "$T" 100% --escaped
  assert_output --partial 'write % as %25'
}

@test "-o name reports a key that a list cannot hold, and lists the others" {
  partc put "$T" $'a\nb' v
  partc put "$T" z v
  run -1 --separate-stderr partc scan "$T" -o name
  assert_output z
  # shellcheck disable=SC2154  # set by run
  assert_regex "$stderr" 'a%0ab.*--escaped'
}

@test "a bzip2 file is not read as a key list" {
  run -1 partc delete "$T" - < <(python3 -c 'import bz2, sys; sys.stdout.buffer.write(bz2.compress(b"key\n" * 1000))')
  assert_output --partial bzcat
}

@test "get adds a newline only on a terminal" {
  partc put "$T" k v
  assert_equal "$(partc get "$T" k && echo .)" v.
  assert_equal "$(script -qec "partc get $T k" /dev/null </dev/null && echo .)" $'v\r\n.'
  assert_equal "$(script -qec "partc get $T k --raw" /dev/null </dev/null && echo .)" v.
}

@test "a TTL of 0 is refused in partc, files, transactions and HTTP" {
  local ttl subcommand
  partc put "$T" k 1 --ttl 1h
  partc dump "$T" before
  for ttl in 0 0ms 0.4ms; do
    for subcommand in "put $T k 2" "touch $T k" "cas $T k 2 --expect-value 1" "incr $T n" "append $T n 2" "batch $T" \
      "load $T"; do
      # shellcheck disable=SC2086
      run -64 partc $subcommand --ttl "$ttl" <<<'{"key": "k", "value": "2"}'
      assert_output --regexp 'invalid TTL.*never'
    done
    run ! partc load "$T" --key-field id --ttl-field left <<<"{\"id\": \"k\", \"left\": \"$ttl\"}"
    assert_output --partial 'invalid TTL'
    run ! partc txn <<<"{\"put\": {\"table\": \"$T\", \"key\": \"k\", \"value\": \"2\", \"ttl\": \"$ttl\"}}"
    assert_output --partial 'invalid TTL'
    run -0 curl -sS -w ' %{http_code}' -X PUT -d 2 "$CANTLE_HTTP/v1/tables/$T/records/k?ttl=$ttl"
    assert_output --regexp 'invalid TTL.* 400$'
  done
  partc dump "$T" | cmp - before
}
