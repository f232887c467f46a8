#!/usr/bin/env bats
# TTLs of hash fields on real processes. test/unit/respgate/field_ttls_test.cc covers the commands and the schedule.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/clock
load ../../lib/resp

setup_file() { cluster_up --servers 1 --mdservers 1; }
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  resp_down
  kill_jobs TERM
  if [ -d standby ]; then cantle-local --dir standby down; fi
  cluster_diagnose
}

create() {
  zkctl table create "$1" --replication quorum --keyspace hash --buckets 4 --replicas 1 --option "redis_format=${2:-4}"
}
serve() {
  resp_down
  resp_up --table "$1" --timeout 120s "${@:2}"
  export URL=$RESP_URL
}
stored() { partc scan "$1" --prefix "$2" -o name --escaped "${@:3}" | wc -l; }
is_removed() { [ "$(stored "$@")" = 0 ]; }
has_version() { cli hello 2 | grep -qx "$1"; }
# fill KEY COUNT MS: every second field expires at that Unix time.
fill() {
  seq -f 'f%.0f vvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvvv' "$2" | xargs -n 2000 redis-cli -e -u "$URL" hset "$1" >/dev/null
  seq -f 'f%.0f' 1 2 "$2" | xargs -n 500 sh -c "redis-cli -e -u $URL hpexpireat $1 $3 fields \$# \"\$@\"" sh >/dev/null
}
# valkey_up [FLAG...]: starts Valkey 9 on valkey.sock.
valkey_up() {
  local server=${VALKEY_SERVER:-valkey-server}
  "$server" --version 2>/dev/null | grep -q ' v=9\.' || skip "needs Valkey 9: valkey-server on PATH, or VALKEY_SERVER"
  spawn valkey.log "$server" --port 0 --unixsocket "$PWD/valkey.sock" --save '' --hz 100 --repl-diskless-sync-delay 0 "$@"
  wait_for 60 valkey ping
}
valkey() { redis-cli -e -s valkey.sock "$@"; }

@test "untouched fields expire with events and invalidations" {
  create online
  serve online
  cli hset h kept 1 short 2
  assert_equal "$(cli hexpire h 100 fields 1 short)" 1
  has_version 7.4.0
  assert_equal "$(cli eval 'return redis.REDIS_VERSION' 0)" 7.4.0
  zkctl table set online redis_format 3 --json | jq -e '.value == "4"'
  run -1 zkctl table set online redis_format 1
  assert_output --partial 'cannot be changed'
  resp_python resp/field_expiry.py "$URL"
}

# bats test_tags=full
@test "another gateway removes the fields of one that was killed, whatever its clock" {
  need_faketime
  create orphans
  serve orphans
  local soon=$(($(date +%s%3N) + 3000))
  seq -f "hsetex soon%.0f pxat $soon fields 1 a 1" 500 | cli >/dev/null
  cli hsetex later ex 1800 fields 1 a 1
  kill -9 "$RESP_PID"
  wait "$RESP_PID" || true
  RESP_PID=
  with_clock +2d serve orphans
  cli ping
  wait_for 60 is_removed orphans soon
  assert_equal "$(cli keys '*')" later
}

# bats test_tags=full
@test "writers on two gateways with different clocks remove only the expired fields of their hash" {
  need_faketime
  create shared
  serve shared
  local urls=("$URL") writers=() n
  with_clock -2d resp_up --table shared --timeout 120s
  urls+=("$RESP_URL")
  for n in 0 1; do
    seq 300 | sed "s/.*/hsetex h px 20 fields 2 a$n-& 1 b$n-& 1\nhsetex h ex 900 fields 1 kept$n-& 1/" |
      redis-cli -u "${urls[n]}" >"replies$n" &
    writers+=($!)
  done
  wait "${writers[@]}"
  assert_equal "$(sort -u replies0 replies1)" 1
  has_only_kept_fields() { [ "$(URL=$1 cli hkeys h | cut -c1-4 | uniq -c | xargs)" = "600 kept" ]; }
  wait_for 30 has_only_kept_fields "${urls[0]}"
  has_only_kept_fields "${urls[1]}"
}

# bats test_tags=full
@test "backups, dumps and mirrors keep the TTLs, and the copies expire by themselves" {
  create source
  serve source
  fill large 3000 4102444800000
  cli hsetex small pxat 4102444800000 fields 1 a 1
  seq -f 'hsetex gone%.0f px 4000 fields 1 a 1' 20 | cli >/dev/null
  resp_down # nothing removes the fields from here on
  [ "$(stored source gone)" -gt 0 ]
  partc verify source --deep
  partc backup source backup
  partc dump source dump.jsonl

  create older 1
  run ! partc restore backup --as older
  assert_output --partial 'zkctl table set older redis_format 4'

  partc restore backup --as restored
  create loaded
  partc load loaded dump.jsonl
  partc restore backup --as part --prefix gone
  for table in restored loaded part; do
    serve "$table"
    cli ping
    wait_for 60 is_removed "$table" gone
    [ "$table" != part ] || continue
    assert_equal "$(cli hpexpiretime large fields 2 f1 f2 | xargs)" '4102444800000 -1'
    assert_equal "$(cli hpexpiretime small fields 1 a)" 4102444800000
    partc verify "$table" --deep
  done

  cantle-local --dir standby up --servers 1 --mdservers 1
  local standby
  standby=$(eval "$(cantle-local --dir standby env)" && echo "$CANTLE_COORD")
  mirror() { partc mirror run state older --once --from "$CANTLE_COORD" --coord "$standby"; }
  mirror
  zkctl table set older redis_format 4
  serve older
  fill large 3000 4102444800000
  mirror
  serve older --coord "$standby"
  assert_equal "$(cli hpexpiretime large fields 2 f1 f2 | xargs)" '4102444800000 -1'
  has_version 7.4.0
}

# bats test_tags=full
@test "a large hash is exported and imported while its fields keep expiring" {
  create busy
  create copy
  serve busy
  fill large 100000 4102444800000
  cli eval "for i = 1, 3000 do redis.call('hsetex', 'large', 'px', i * 20, 'fields', 1, 't' .. i, 1) end" 0
  run -64 respgate export out.rdb --gateway "$URL"
  assert_output --partial -- '--target redis-7.4'
  respgate export out.rdb --gateway "$URL" --target redis-7.4
  assert_equal "$(head -c 9 out.rdb)" REDIS0012
  serve copy
  respgate import out.rdb --gateway "$URL" --json | jq -e '.verified == 1'
  assert_equal "$(cli hpexpiretime large fields 2 f99999 f100000 | xargs)" '4102444800000 -1'
  cli hpersist large fields 1 f1
  run -2 respgate import out.rdb --gateway "$URL" --compare-only
}

# bats test_tags=full
@test "random commands get the same replies and events as from Valkey 9" {
  valkey_up
  create compared
  serve compared
  resp_python resp/differential.py "$URL" "unix://$PWD/valkey.sock" --only field_ttls --modes small large events \
    --seed "${SEED:-1}" --seeds "${SEEDS:-2}" --commands 1500
  resp_python resp/differential.py "$URL" "unix://$PWD/valkey.sock" --only consumer_groups --modes small events \
    --seed "${SEED:-1}" --seeds "${SEEDS:-2}" --commands 500
}

# bats test_tags=full
@test "field TTLs go from Valkey's snapshot and log into a table and back" {
  valkey_up --appendonly yes --appendfsync always
  URL=unix://$PWD/valkey.sock
  printf '%s\n' 'hsetex h ex 90000 fields 3 a 1 b 2 c 3' 'hincrby h a 1' 'hpersist h fields 1 b' 'hset h d 4' \
    'hgetex h ex 80000 fields 1 c' 'hexpire h 70000 nx fields 2 a d' 'hsetex h keepttl fields 1 d 5' \
    'hsetex gone px 1 fields 1 a 1' | valkey
  state() { "$@" hmget h a b c d && "$@" hpexpiretime h fields 4 a b c d && "$@" keys '*'; }
  wait_for 60 sh -c '! redis-cli -s valkey.sock keys gone | grep -q .'
  state valkey >expected
  for source in appendonlydir "unix://$PWD/valkey.sock"; do
    create "from$((++tables))"
    serve "from$tables"
    respgate import "$source" --gateway "$URL" --json | jq -e '.verified == 1'
    state cli | diff expected -
  done
  respgate export back.rdb --gateway "$URL" --target valkey-9.1
  valkey shutdown nosave
  wait_for 60 test ! -e valkey.sock
  valkey_up --dbfilename back.rdb
  state valkey | diff expected -
}
