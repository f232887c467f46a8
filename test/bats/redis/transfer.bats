#!/usr/bin/env bats
# Copying data between Redis and respgate: import, export and MIGRATE.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/clock
load ../../lib/resp

setup_file() { cluster_up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=120s; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  SNAPSHOTS=$BATS_TEST_DIRNAME/snapshots OLD=unix://$PWD/old.sock
  flush
}
teardown() {
  resp_down
  kill_jobs TERM
  if [ -n "${OWN_CLUSTER:-}" ]; then own_cluster_down; else cluster_diagnose; fi
}

flush() { cli -e flushall && cli -e function flush; }
dataset() { resp_python resp/dataset.py "$@"; }
old() { redis-cli -e -s old.sock "$@"; }

# redis_up NAME [FLAG...]: starts redis-server on NAME.sock, with the data of NAME.rdb if it exists.
redis_up() {
  spawn "$1.log" redis-server --port 0 --unixsocket "$PWD/$1.sock" --dbfilename "$1.rdb" --save '' --hz 100 \
    --enable-debug-command yes --sanitize-dump-payload yes --repl-diskless-sync-delay 0 "${@:2}"
  wait_for 60 redis-cli -e -s "$1.sock" ping || { cat "$1.log" && return 1; }
}

# imports CONDITION ARG...: the import succeeds, and its summary meets the jq condition.
imports() {
  respgate import --json "${@:2}" >summary
  cat summary
  jq -e "$1" summary
}

# round_trip [EXPORT_FLAG...]: the gateway has the data of the server "old", and so has a server that loads an export.
round_trip() {
  dataset compare "$OLD" "$CANTLE_RESP"
  respgate export new.rdb "$@"
  redis_up new
  dataset compare "$OLD" "unix://$PWD/new.sock"
}

@test "every type goes from a running Redis into the table and back" {
  redis_up old
  dataset small "$OLD"
  dataset sizes "$OLD"
  imports '.keys > 600 and .libraries == 1 and .imported == .keys + 1 and .verified == .imported' "$OLD"
  assert_equal "$(cli fcall greet 0 ann)" 'hello ann'
  assert_equal "$(cli pfcount visitors dense)" "$(old pfcount visitors dense)"
  run -64 respgate export new.rdb
  assert_output --regexp "key 'sizes-stream': entry 10-0 .*--target"
  respgate export - --target valkey-9.1 | imports '.verified > 600' - --compare-only
  round_trip --target redis-7
  # These commands walk the exported nodes backwards.
  cmp <(old xrevrange sizes-stream + -) <(redis-cli -s new.sock xrevrange sizes-stream + -)
}

@test "files from Redis 6, Redis 7.4 and Valkey 9 are imported" {
  cp "$SNAPSHOTS/redis6.rdb" six.rdb
  redis_up six
  gzip <six.rdb | imports '.verified == 25' -
  # When Redis 7 loads an empty stream of Redis 6, it records the highest possible ID as the first.
  dataset compare "unix://$PWD/six.sock" "$CANTLE_RESP" recorded-first-entry-id
  redis_up old
  dataset small "$OLD"
  for name in redis74 valkey9; do
    flush
    imports '.verified == 26' "$SNAPSHOTS/$name.rdb"
    dataset compare "$OLD" "$CANTLE_RESP" seen-time
  done
}

rewritten() { old info persistence | grep -q aof_rewrite_in_progress:0; }
rewrite() { old bgrewriteaof && wait_for 60 rewritten; }

# bats test_tags=full
@test "replaying an append-only file gives the data that Redis loads from it" {
  local seed=0 preamble
  redis_up old --appendonly yes --appendfsync no --aof-timestamp-enabled yes
  dataset small "$OLD"
  for preamble in yes no; do
    old config set aof-use-rdb-preamble "$preamble"
    dataset random "$OLD" 500 $((++seed))
    rewrite
    dataset random "$OLD" 2000 $((++seed))
    old debug loadaof
    flush
    imports '.keys > 30 and .verified == .imported' .
    dataset compare "$OLD" "$CANTLE_RESP" seen-time sketch replayed
    # The single file of Redis 6 and earlier.
    cat appendonlydir/*.base.* appendonlydir/*.incr.aof | gzip | imports '.imported == 0 and .verified > 30' -
  done
}

# bats test_tags=full
@test "the append-only files of Redis 8 and Valkey 9 give the same data as their snapshots" {
  for name in redis8 valkey9; do
    flush
    imports '.verified > 50' "$SNAPSHOTS/$name-replayed.rdb" --skip-unsupported
    mv summary expected
    assert_equal "$(cli hpersist session fields 1 token)" 1 # the redis-server of the tests may be 7.0
    respgate export "$name.rdb"
    redis_up "$name"
    flush
    imports '.verified > 50' "$SNAPSHOTS/$name.aof.gz" --skip-unsupported
    cmp summary expected
    assert_equal "$(cli hpexpiretime session fields 1 token)" 4102444800000
    dataset compare "unix://$PWD/$name.sock" "$CANTLE_RESP" seen-time
  done
}

# bats test_tags=full
@test "short commands that create large values stop at the memory limit" {
  if grep -qa '__[at]san_init' "$(command -v respgate)"; then skip "needs a build without sanitizers"; fi
  resp_python resp/aof_memory.py
}

@test "a stale snapshot or append-only file is not taken for the current data" {
  # With the default, Redis may reply before it has written a command to the file.
  redis_up old --appendonly yes --appendfsync always --dbfilename dump.rdb
  old mset balance 100 revoked 1
  old save
  touch -d '1 minute ago' dump.rdb
  rewrite
  printf '%s\n' 'decrby balance 95' 'del revoked' | old
  for source in . appendonlydir appendonlydir/*; do imports '.keys == 1 and .verified == 1' "$source"; done
  assert_equal "$(cli get balance)" 5
  run ! prlimit --rss=1048576 respgate import .
  assert_output --partial 'more than 1 MiB of memory; run BGREWRITEAOF'
  run -1 respgate import dump.rdb
  assert_output --partial 'later writes of the append-only file'
  mkdir copy
  cp appendonlydir/*.{rdb,aof} copy
  for source in copy copy/*; do
    run -1 respgate import "$source"
    assert_output --partial 'only one part of an append-only file'
  done
  for source in dump.rdb copy/*.rdb; do imports '.keys == 2' "$source" --ignore-aof --dry-run; done

  old save
  for source in . dump.rdb; do imports '.verified == 1' "$source"; done
  printf '%s\n' 'config set appendonly no' 'set balance 6' save | old
  run -1 respgate import .
  assert_output --partial 'the snapshot differs from the append-only file'
  rm appendonlydir/*.incr.aof
  run ! respgate import appendonlydir
  assert_output --partial incr.aof
  rm -r appendonlydir
  imports '.verified == 1' . --existing replace
  assert_equal "$(cli get balance)" 6
  old --rdb - | imports '.existing == 1 and .verified == 1' -
}

# aof_command WORD...: prints a command in the format of an append-only file.
aof_command() {
  local word
  printf '*%d\r\n' $#
  for word; do printf '$%d\r\n%s\r\n' "${#word}" "$word"; done
}

@test "a logged duplicate of an idempotent XADD changes nothing" {
  {
    aof_command xadd s idmp p i 1-0 f v
    aof_command xadd s idmp p i maxlen 0 '*' f v
    aof_command xadd s idmpauto p 2-0 f w
    aof_command xadd s idmpauto p '*' f w
  } >appendonly.aof
  imports '.verified == 1' appendonly.aof
  assert_equal "$(cli xrange s - + | xargs)" '1-0 f v 2-0 f w'
}

# bats test_tags=full
@test "a stream entry with too many fields is unsupported, not corrupt" {
  redis_up old
  awk 'BEGIN {
    printf "*1000005\r\n$4\r\nxadd\r\n$4\r\nwide\r\n$3\r\n1-1\r\n"
    for (i = 0; i < 1000002; i++) printf "$1\r\na\r\n"
  }' | old --pipe
  printf '%s\n' 'xgroup create wide g 0' 'set kept 1' save | old
  run -0 imports '.skipped == 1 and .verified == 1' old.rdb --skip-unsupported
  assert_line --regexp "'wide'.*more than 500000 fields"
}

@test "an ignored snapshot or append-only file gets a warning" {
  cp "$SNAPSHOTS/redis6.rdb" dump.rdb
  touch -d '1 minute ago' dump.rdb
  aof_command set a 1 >appendonly.aof
  run -0 imports '.keys == 1' . --dry-run
  assert_line --regexp 'ignoring .*dump.rdb.*--ignore-aof'
  mv dump.rdb dump-6379.rdb
  run -0 imports '.keys > 1' dump-6379.rdb --dry-run
  assert_line --regexp 'ignoring .*appendonly.aof.*later writes'
}

@test "MIGRATE copies every type from Redis" {
  local db keys
  redis_up old
  dataset small "$OLD"
  old function flush
  for db in 0 1 15; do
    mapfile -t keys < <(old -n "$db" keys '*')
    old -n "$db" migrate 127.0.0.1 "${CANTLE_RESP##*:}" '' "$db" 120000 copy keys "${keys[@]}"
    # MIGRATE sends relative TTLs, so the expiry times differ slightly.
    assert_equal "$(printf 'persist %s\n' hash string0 | cli -n "$db")" "$(printf 'persist %s\n' hash string0 | old -n "$db")"
  done
  dataset compare "$OLD" "$CANTLE_RESP"
}

@test "existing keys change only on request, and differences are reported" {
  local file=$SNAPSHOTS/valkey9.rdb
  cli -n 15 set string0 mine
  run -4 respgate import "$file"
  assert_output --regexp "'string0' of database 15 at offset [0-9]+ has a different value.*nothing was written"
  assert_equal "$(cli dbsize)" 0
  imports '.existing == 1 and .verified == .imported' "$file" --existing keep
  assert_equal "$(cli -n 15 get string0)" mine

  printf '%s\n' 'persist hash' 'del list' 'xack stream workers 1-9' | cli
  cli function load replace $'#!lua name=greetings\nredis.register_function("greet", function() return 1 end)'
  run -2 respgate import "$file" --compare-only
  assert_line --regexp "'hash'.* different expiry time"
  assert_line --regexp "'list'.* missing"
  assert_line --regexp '^different +5$'
  imports '.existing == 0 and .verified == 26' "$file" --existing replace
  imports '.imported == 0 and .verified == 26' "$file"
}

@test "a damaged file is reported, and nothing is written" {
  head -c -11 "$SNAPSHOTS/redis6.rdb" >short.rdb
  run -1 respgate import short.rdb --skip-unsupported
  assert_output --regexp "short.rdb: offset [0-9]+, in key 'string0' of database 15 at offset [0-9]+: .*truncated"
  LC_ALL=C sed s/visitors/visitorz/ "$SNAPSHOTS/redis6.rdb" >changed.rdb
  run -1 respgate import changed.rdb
  assert_output --regexp 'checksum at offset [0-9]+ does not match'
  cat "$SNAPSHOTS/redis6.rdb" - <<<'*x' >appendonly.aof
  run -1 respgate import appendonly.aof
  assert_output --regexp 'appendonly.aof: command at offset [0-9]+: invalid length'
  CANTLE_RESP='' imports '.keys == 25 and .imported == 0' "$SNAPSHOTS/redis6.rdb" --dry-run
  assert_equal "$(cli dbsize)" 0
}

@test "unsupported keys are listed, and skipped only on request" {
  imports '.verified == 2' "$SNAPSHOTS/valkey9-field-ttl.rdb"
  assert_equal "$(cli hpexpiretime session fields 2 token user | xargs)" '4102444800000 -1'
  flush

  redis_up old --databases 17 --rdbchecksum no
  printf '%s\n' 'debug set-active-expire 0' 'set gone 1 px 1' 'set far 1 exat 300000000000' 'set kept 1' 'select 16' \
    'set high 1' 'debug sleep 0.01' save | old
  run -0 imports '.skipped == 1 and .expired == 1 and .verified == 2' old.rdb --skip-unsupported
  assert_line --regexp "'high' of database 16 at offset"
  assert_line --partial 'no checksum'
  assert_equal "$(cli keys '*' | sort | xargs)" 'far kept'
}

@test "a source's password comes from a file" {
  redis_up old --repl-diskless-sync no --user copier on '>s3cret' +sync --user reader on '>s3cret' +get
  old set a 1
  run -64 respgate export out.rdb --gateway "$OLD"
  assert_output --partial 'not a respgate'
  old config set requirepass other
  printf 's3cret\r\n' >password
  run -64 respgate import "${CANTLE_RESP/\/\////:s3cret@}"
  refute_output --partial s3cret
  run -77 respgate import "$OLD"
  assert_output --partial --source-password-file
  run -77 respgate import "$OLD" --source-user reader --source-password-file password
  assert_output --partial 'import an RDB backup'
  imports '.verified == 1' "$OLD" --source-user copier --source-password-file password
  run -64 respgate import old.rdb --table other
  run -64 respgate import old.rdb --gateway "$CANTLE_RESP/1"
}

# bats test_tags=full
@test "a gateway whose clock is ahead imports every live key" {
  need_faketime
  redis_up old
  printf '%s\n' 'debug set-active-expire 0' 'set gone 1 px 1' 'set live 1 ex 3600' save | old
  with_clock +2d resp_up --timeout 120s
  run -2 respgate import old.rdb --gateway "$RESP_URL" --compare-only
  assert_line --regexp "'live'.* is missing"
  imports '.expired == 1 and .verified == 1' old.rdb --gateway "$RESP_URL"
  assert_equal "$(cli pexpiretime live)" "$(old pexpiretime live)"
}

# bats test_tags=full
@test "large keys go in and out, also after an interrupted import" {
  redis_up old
  dataset large "$OLD" 3000 1600
  old save
  # This proxy stops forwarding requests in the middle of the first key.
  spawn proxy.log socat -t 600 UNIX-LISTEN:proxy.sock,fork,readbytes=3000000 "TCP:${CANTLE_RESP#*//},shut-none"
  wait_for 60 test -S proxy.sock
  spawn import.log respgate import old.rdb --gateway "unix:$PWD/proxy.sock" --progress
  wait_for 120 has_keys
  kill "$SPAWN_PID"
  wait "$SPAWN_PID" || assert_equal $? 143
  run -0 cat import.log
  assert_line --regexp 'interrupted; writing: .*imported at least 0 of 6 records.*run the command again'
  run -0 cli keys '*'
  assert_output --regexp '^respgate-import:[0-9a-f]+$'
  assert [ "$(cli ttl "$output")" -gt 0 ]

  imports '.verified == 6' old.rdb
  round_trip
  imports '.existing == 6 and .imported == 0' old.rdb --existing keep
  cli lset big-list -1 changed
  run -2 respgate import old.rdb --compare-only
  assert_line --regexp '^different +1$'
}
has_keys() { [ "$(cli dbsize)" -gt 0 ]; }

# bats test_tags=full
@test "an export shows one instant while keys change and are renamed" {
  cli setrange big 5000000 x
  cli get big >before
  cli -n 1 mset todo:1 a todo:2 b
  resp_python resp/export_race.py "$CANTLE_RESP" 2 export new.rdb
  assert_equal "$(cli -n 1 keys '*' | sort | xargs)" 'done:1 done:2'
  redis_up new
  cmp before <(redis-cli -s new.sock get big)
  assert_equal "$(redis-cli -s new.sock -n 1 keys '*' | sort | xargs)" 'todo:1 todo:2'
  run -0 cli < <(printf '%s\n' dumpsnapshot 'set k v' reset 'exists k')
  assert_output --regexp '^OK.*only SCAN, DUMPPART and SELECT.*RESET.*0$'
}

# bats test_tags=full
@test "an import reads an existing key again if it changes, and fails if it keeps changing" {
  cli setrange big 5000000 x
  cli setrange big 0 0 # the proxy's last change
  respgate export new.rdb
  cli setrange big 0 x
  resp_python resp/export_race.py "$CANTLE_RESP" 2 import new.rdb
  run -4 resp_python resp/export_race.py "$CANTLE_RESP" 1000 import new.rdb
  assert_output --regexp "key 'big'.*keeps changing.*nothing was written"
}

# bats test_tags=full
@test "an import or export of an ordinary table names the command that converts it" {
  zkctl table create plain --replication quorum --keyspace hash --buckets 4 --replicas 1
  resp_up --table plain --timeout 120s
  run -1 respgate import "$SNAPSHOTS/redis6.rdb" --gateway "$RESP_URL"
  assert_output --partial 'zkctl table set plain redis_format 4'
  run -1 respgate export plain.rdb --gateway "$RESP_URL"
  assert_output --partial 'zkctl table set plain redis_format 4'
}

# bats test_tags=full
@test "import and export use TLS and tokens" {
  local port
  port=$(free_port)
  load ../../lib/tls
  make_ca ca
  issue ca server IP:127.0.0.1
  issue ca client
  redis_up old --bind 127.0.0.1 --tls-port "$port" --tls-cert-file server.pem --tls-key-file server.key --tls-ca-cert-file ca.pem
  old set a 1
  export CLUSTER_DIR=$PWD/secure OWN_CLUSTER=1
  cluster_up --servers 1 --mdservers 1 --resp --tls --respgate-arg --timeout=120s
  zkctl token create reader --reader resp >reader.token
  zkctl token create writer --writer resp >writer.token
  server reload
  local source=("rediss://127.0.0.1:$port" --source-tls-cert client.pem --source-tls-key client.key)
  run -69 respgate import "${source[@]}" --source-tls-ca "$CANTLE_TLS_CA"
  assert_output --partial certificate
  run -77 respgate import "${source[@]}" --source-tls-ca ca.pem --token-file reader.token
  imports '.verified == 1' "${source[@]}" --source-tls-ca ca.pem --token-file writer.token
  respgate export new.rdb --token-file reader.token --json | jq -e '.keys == 1'
}
