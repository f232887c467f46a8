#!/usr/bin/env bats
# Databases, scans and concurrent transactions in respgate.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/clock
load ../../lib/resp

setup_file() {
  cluster_up --servers 1 --mdservers 1 --resp --respgate-arg --timeout=120s
  cli -e dbsize
}
teardown_file() { cluster_down; }
setup() { cli -e flushall; }
teardown() {
  resp_down
  cluster_diagnose
}

# replies COMMAND...: the replies on one connection, separated by spaces.
replies() { printf '%s\n' "$@" | cli | grep -v QUEUED | paste -sd' '; }

@test "databases are separate, also in scans" {
  run replies 'mset a 0 b 0' 'select 1' 'set a 1' 'keys *' 'swapdb 1 2' dbsize 'select 2' 'get a' flushdb 'select 0' dbsize
  assert_output 'OK OK OK a OK 0 OK 1 OK OK 2'
}

@test "a single GET decodes escaped strings and refuses collections" {
  run replies 'set a "\xff\xfeRESPl\x01x"' 'type a' 'rpush b x' 'get b'
  assert_output --partial 'OK string 1 WRONGTYPE'
  assert_equal "$(cli get a)" $'\xff\xfeRESPl\x01x'
}

@test "scans in MULTI see the block's writes" {
  run replies 'mset a 0 b 0' multi 'set c 0' dbsize flushdb 'set d 0' 'scan 0' randomkey exec 'keys *'
  assert_output 'OK OK OK 3 OK OK 0 d d d'
}

@test "a value that exceeds one transaction is staged, and another gateway reads it" {
  cli -e eval 'for i = 1, 300 do redis.call("rpush", "big", ("x"):rep(1e4) .. i) end' 0
  resp_up --timeout 120s
  URL=$RESP_URL run replies 'copy big copy' 'rename copy moved' 'lpos moved absent' 'llen moved' dbsize
  assert_output '1 OK  300 2'
}

# bats test_tags=full
@test "a gateway whose clock is ahead expires nothing early" {
  need_faketime
  local later=$((EPOCHSECONDS + 3600))
  with_clock +2d resp_up --timeout 120s
  URL=$RESP_URL run replies 'mset a 1 c 1 d 1' "expireat a $later" "set b 1 exat $later" "getex c exat $later" \
    'exists a b c' 'expire a 60 gt' multi "expireat d $((later - 7200))" 'exists d' exec
  assert_output 'OK 1 OK 1 3 0 OK 1 0'
}

# bats test_tags=full
@test "a long script does not delay other clients" {
  resp_python resp/long_script.py
}
