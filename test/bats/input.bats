#!/usr/bin/env bats
# Input files, output files and terminals. test/unit/partc/input_test.cc covers the details of each format.
# bats file_tags=san
load ../lib/cluster

setup_file() { cluster_up --servers 1 --mdservers 1; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  T=t$BATS_TEST_NUMBER
  create "$T" push
}
teardown() { cluster_diagnose; }

create() { zkctl table create "$1" --keyspace range --replication "$2" --replicas 1 "${@:3}"; }
holds() { assert_equal "$(partc dump "$T" --format tsv)" "$1"; }
as_windows() { sed 's/$/\r/' | iconv -f UTF-8 -t UTF-16; }
on_terminal() { script -qec "$*" /dev/null </dev/null | sed 's/\r$//'; }

@test "load, batch and verify read a compressed UTF-16 spreadsheet export" {
  printf 'Stock\n\nid;name\n1;"Köln; 😀"\n' | as_windows | gzip >stock
  for subcommand in load batch; do
    run -0 partc "$subcommand" "$T" stock --key-field id --skip-lines 1
    holds $'1\t{"id":"1","name":"Köln; 😀"}'
    run -0 partc verify "$T" --against - --key-field id --skip-lines 1 <stock
    partc delete "$T" 1
  done
}

# bats test_tags=full
@test "UTF-16 without a byte order mark is refused, not guessed" {
  printf 'key,value\nid,1\n' | iconv -t UTF-16LE >file
  run -1 partc load "$T" file
  assert_output --partial '--encoding utf-16le'
  partc load "$T" file --encoding utf-16le
  run -1 partc delete "$T" - < <(echo id | iconv -t UTF-16LE)
  assert_output --partial 'save it as UTF-8'
  holds $'id\t1'
}

@test "--key-fields joins several columns or fields into the key" {
  printf 'id,region,n\n1,eu,a\n1,us,b\n' >sales.csv
  partc load "$T" sales.csv --key-fields region,id --value-field n
  partc verify "$T" --against sales.csv --key-fields region,id --value-field n
  printf 'x/y;2/3;c\n' | partc batch "$T" --no-header --delimiter ';' --key-fields 2,1 --key-separator :: --value-field 3
  echo '{"at": {"region": "za"}, "id": 7, "n": "d"}' | partc load "$T" --key-fields at.region,id --value-field n
  holds $'2/3::x/y\tc\neu/1\ta\nus/1\tb\nza/7\td'
  printf 'Package: bash\nVersion: 5\n\nPackage: bash\nVersion: 6\n' | partc load "$T" --key-fields Package,Version
  assert_equal "$(partc scan "$T" --prefix bash -o name)" $'bash/5\nbash/6'
}

@test "--key-fields rejects a record whose key would be incomplete or ambiguous" {
  printf 'a,b,v\nx,y/z,1\nx/y,z,2\nx,,3\n' >parts.csv
  run -1 partc load "$T" parts.csv --key-fields a,b --value-field v --keep-going
  assert_line --regexp "line 3 rejected: key field 'a' is 'x/y'.*--key-separator"
  assert_line --regexp "line 4 rejected: key field 'b' is empty"
  holds $'x/y/z\t1'
  run ! partc load "$T" --key-fields a,b --key-separator :: <<<'{"a": "x:", "b": "y"}'
  assert_output --partial 'clashes with the separator'
  run -1 partc load "$T" parts.csv --key-fields a,c
  assert_output --partial "no column 'c'; check --key-fields"
  run -64 partc load "$T" parts.csv --key-fields a,b --key-separator ''
  run -64 partc load "$T" parts.csv --key-fields ''
  run -64 partc load "$T" parts.csv --key-fields a,b --base64 key
  run -64 partc load "$T" parts.csv --key-fields a,b --key-field a
  run -64 partc load "$T" parts.csv --key-field a --key-separator :
}

@test "the input flags reach the parser" {
  printf 'x:y\nC\\new:K\xf6ln\n' | partc load "$T" --skip-lines 1 --no-header --key-field 2 --value-field 1 \
    --delimiter : --escapes none --encoding latin1
  printf 'key\tvalue\na\t"say ""hi"""\n' | partc load "$T" --header --escapes quotes
  holds $'Köln\tC\\\\new\na\tsay "hi"'
  run -64 partc load "$T" /dev/null --format jsonl --header
  run -64 partc load "$T" /dev/null --delimiter ab
  run -64 partc load "$T" /dev/null --escapes some
}

@test "an ambiguous, truncated or wrong-format file stores nothing" {
  printf 'a\t1\nb\tC:\\temp\n' >paths
  run -1 partc load "$T" paths
  assert_output --regexp 'paths: line 2: .*--escapes none'
  printf '[\n{"id":1},\n{"id":2}\n]\n' >array
  run -1 partc load "$T" array --key-field id --format jsonl
  assert_output --regexp 'array: line 1: .*--format json'
  gzip <array | head -c -4 >short
  run -1 partc load "$T" short --key-field id
  assert_output --partial truncated
  records large 30000 100
  printf 'last\tC:\\temp\n' >>large
  run -1 partc load "$T" large
  assert_output --partial 'line 30001'
  { seq -f '{"id":"%0200g"}' 10000; printf '{"id":"K\xf6ln"}\n'; } >latin1
  run -1 partc load "$T" --key-field id <latin1
  assert_output --regexp 'line 10001: .*--encoding'
  holds ""
}

# bats test_tags=full
@test "records from a slow pipe are stored before it closes" {
  { echo '{"key":"a","value":"1"}' && wait_for 20 partc get "$T" a >&2 && touch seen; } | partc load "$T"
  assert_file_exists seen
}

# bats test_tags=full
@test "oversized input is refused without reading it all" {
  run -1 partc get "$T" - </dev/zero
  assert_output --regexp 'stdin: line 1: .*TOO_LARGE'
  run -1 partc load "$T" /dev/zero --format tsv
  assert_output --partial TOO_LARGE
  run -1 partc batch "$T" --duplicates last < <(yes $'a\t1')
  assert_output --partial TOO_LARGE
}

# bats test_tags=full
@test "key lists keep their order, and a bad list deletes nothing" {
  records all 1000
  partc load "$T" all
  cut -f1 all | tac | sed 's/$/\n /' | as_windows >keys
  assert_equal "$(partc get "$T" - -o tsv <keys | cut -f1,2)" "$(tac all)"
  run -64 partc delete "$T" - --escaped <<<$'k0000001\n100%'
  assert_output --regexp 'line 2: .*%25'
  assert_equal "$(partc count "$T")" 1000
  partc put "$T" ' ' space
  partc delete "$T" - <keys
  holds $' \tspace'
  partc scan "$T" -o name --escaped | partc delete "$T" - --escaped
  holds ""
}

@test "count and range deletes cross partitions" {
  records all 2500
  echo k0001500 >points
  create push push --points points
  create quorum quorum --points points
  zkctl table create hashed --keyspace hash --buckets 4 --replication quorum --replicas 1
  for kind in push quorum hashed; do
    partc load "$kind" all
    assert_equal "$(partc count "$kind" --json)" '{"records":2500}'
    assert_equal "$(partc count "$kind" k0001490 k0001510)" 20
    run -64 partc delete "$kind" --prefix ''
    run -64 partc delete "$kind" a --prefix k
    assert_equal "$(partc delete "$kind" --prefix k0001)" 1000
    assert_equal "$(partc count "$kind" --prefix k0001)" 0
    run -64 partc delete "$kind" --begin k0000100 --end ''
    assert_equal "$(partc delete "$kind" --begin k0000900 --end k0002100)" 200
    assert_equal "$(partc delete "$kind" --prefix k0002 --begin k0002200 --end k0002300)" 100
    assert_equal "$(partc delete "$kind" --prefix k --json)" '{"deleted":1200}'
  done
}

# bats test_tags=full
@test "a failed command keeps the previous output file" {
  mkdir out
  echo earlier >out/file
  partc put "$T" a 1
  run -3 partc dump missing out/file
  run -3 partc dump missing out/new
  run -3 partc load missing /dev/null --gap-log out/file
  run -3 partc bench put missing --history out/file
  run -1 partc dump "$T" out/file --format deb822
  assert_output --partial 'use --format jsonl'
  assert_equal "$(cat out/file) $(ls -A out)" "earlier file"
}

# bats test_tags=full
@test "dump keeps the mode and symbolic links, and writes to pipes" {
  partc put "$T" a 1
  install -m 640 /dev/null real
  ln -s real link
  partc dump "$T" link --format tsv
  assert_equal "$(readlink link) $(stat -c %a real) $(cat real)" $'real 640 a\t1'
  assert_equal "$(partc dump "$T" /dev/stdout --format tsv)" $'a\t1'
  partc scan "$T" -o tsv >scanned
  partc delete "$T" a
  partc load "$T" scanned --format tsv
  holds $'a\t1'
}

# bats test_tags=full
@test "a terminal gets UTF-8 text, short values and no control characters" {
  partc put "$T" Köln Grüße
  partc put "$T" long "$(printf 'ü%.0s' {1..200})"
  partc put "$T" red $'\e[31m\r\xc2\x9b\x7f'
  run -0 on_terminal partc scan "$T"
  assert_line --regexp '^Köln +Grüße '
  assert_line --partial 'ü... (400 bytes)'
  run -0 partc scan "$T"
  assert_line --regexp '^Köln +Grüße '
  refute_output --partial '400 bytes'
  for command in "get $T red" "get $T red --raw" "scan $T -o "{table,tsv,json} "dump $T --format "{tsv,jsonl}; do
    run -0 on_terminal partc "$command"
    assert_output --partial '[31m'
    refute_output --regexp $'\e|\r|\xc2\x9b|\x7f'
  done
  assert_equal "$(partc get "$T" red)" $'\e[31m\r\xc2\x9b\x7f'
}

# bats test_tags=full
@test "the flags for nested JSON reach the parser" {
  partc load "$T" --records d.rows --key-field k.id --value-field v --base64 key,value \
    <<<'{"d": {"rows": [{"k": {"id": "YQ=="}, "v": "MQ=="}]}}'
  partc batch "$T" --format map <<<'{"b": "2"}'
  holds $'a\t1\nb\t2'
  run -64 partc load "$T" /dev/null --base64 both
  run -64 partc load "$T" /dev/null --format csv --records d
  zkctl table create places --keyspace space:2 --replicas 1
  partc load places --key-field n --value-field n --point-fields x,y --decimal-comma <<<$'n\tx\ty\na\t-1,250\t2'
  partc dump places places.csv --format csv
  assert_equal "$(tail -n 1 places.csv)" 'a,"-1.25,2",a,,,'
  partc verify places --against places.csv
}

# bats test_tags=full
@test "every export keeps binary data and expiry times in a table with a default TTL" {
  local source subcommand n=0
  create source quorum --option ttl=12h
  partc load source --ttl-field ttl <<<$'key,value,ttl\nforever,=1,never\nhour,x,1h\ndefault,y,'
  partc put source --escaped %ff%0d $'\xfe\r\n' --ttl never
  partc dump source want
  assert_equal "$(jq -c --argjson now "$(date +%s)" '.expires_ms / 1000 - $now | [0, . / 3600 | round] | max' want | xargs)" "12 0 1 0"
  for source in "scan source --json" "scan source --json --show-ttl" "dump source" "dump source --format csv" \
    "scan source -o tsv --show-ttl" "get source forever hour default %ff%0d --escaped -o tsv --show-ttl --level any" \
    "get source forever hour default %ff%0d --escaped --json --level any"; do
    # shellcheck disable=SC2086
    partc $source >exported
    for subcommand in load batch; do
      create "copy$((++n))" quorum --option ttl=12h
      cp exported records
      # To a batch, a version is a condition.
      if [[ $subcommand == batch && $source != *csv ]] && grep -qE '[0-9a-f]{40}' exported; then
        run -4 partc batch "copy$n" exported
        [[ $source != *tsv* ]] || continue
        jq -c '{expires_ms} + with_entries(select(.key | test("^(key|value)")))' exported >records
      fi
      partc "$subcommand" "copy$n" records
      assert_equal "$(partc dump "copy$n")" "$(cat want)"
    done
  done
  partc verify "copy$n" --against exported
  partc put "copy$n" forever =1
  for source in want exported; do
    run -2 partc verify "copy$n" --against "$source"
    assert_line --partial 'different expiry: forever'
  done
  partc scan source --json | partc load "copy$n" --ttl 1h
  assert [ "$(partc get "copy$n" forever --json | jq .expires_ms)" -gt 0 ]
}

# bats test_tags=full
@test "exports of a table without a default TTL stay permanent, unless load has --ttl" {
  local source n=0
  partc put "$T" '{"a":1}' $'"x\\\t\r\n'
  partc put "$T" id ''
  for source in "dump $T" "dump $T --format csv" "scan $T -o tsv"; do
    # shellcheck disable=SC2086
    partc $source >exported
    create "lasting$((++n))" push --option ttl=12h
    partc load "lasting$n" exported
    assert_equal "$(partc dump "lasting$n" | jq -c '[.key, .value, .expires_ms]')" "$(partc dump "$T" | jq -c '[.key, .value, 0]')"
    partc verify "lasting$n" --against exported
    partc load "lasting$n" exported --ttl 1h
    assert [ "$(partc get "lasting$n" id --json | jq .expires_ms)" -gt 0 ]
  done
}

# bats test_tags=full
@test "tables of records are streamed, and output waits for a non-blocking pipe" {
  records all 2500 200
  partc load "$T" all
  assert_equal "$(partc scan "$T" | awk '{ print $1 }' | xargs)" "key $(cut -f1 all | xargs)"
  # An endless key list ends when the reader has gone.
  assert_equal "$(yes k0000001 | timeout 60 partc get "$T" - | head -n 2 | awk '{ print $1 }' | xargs)" "key k0000001"
  local command
  for command in "scan $T --json" "dump $T"; do
    # shellcheck disable=SC2086
    run -0 /usr/bin/python3 - partc $command <<'END'
import os, select, subprocess, sys, time
r, w = os.pipe()
os.set_blocking(w, False)
child = subprocess.Popen(sys.argv[1:], stdout=w)
while child.poll() is None and select.select([], [w], [], 0)[1]:  # until the pipe is full
    time.sleep(0.01)
os.close(w)
print(os.fdopen(r, "rb").read().count(b"\n"), child.wait())
END
    assert_output "2500 0"
  done
}

# bats test_tags=slow
@test "the default output of a million records takes under 50 MiB" {
  [ -z "${SAN_REPORTS:-}" ] || skip "needs a build without sanitizers"
  records all 1000000 40
  partc load "$T" all
  cut -f1 all >keys
  local command
  for command in "scan $T" "get $T -"; do
    # shellcheck disable=SC2086
    run -0 /usr/bin/python3 -c 'import resource, subprocess, sys
subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)' partc $command <keys
    assert [ "$output" -lt 51200 ]
  done
}
