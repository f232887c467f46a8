#!/usr/bin/env bats
# Tools copy large Redis keys whole or refuse, and checks name the damaged ones.
# bats file_tags=full,san
load ../../lib/cluster
load ../../lib/resp

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 1 --mdservers 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  resp_down
  if [ -d other ]; then cantle-local --dir other down; fi
  cluster_diagnose
}

create() { zkctl table create "$1" --replication quorum --keyspace hash --buckets 4 --replicas 1 --option redis_format=4; }
# Starts a gateway with an empty cache.
serve() {
  resp_down
  resp_up --table "$@"
  export URL=$RESP_URL
}
elements() { seq -f '%0500.0f' 400; }
fill() { elements | xargs -s 500000 redis-cli -e -u "$URL" rpush "$1"; }
intact() { cli lrange "$1" 0 -1 | cmp - <(elements); }
refuses() { [[ $(cli "$@") == *'missing or damaged'* ]]; }
without_pages() { grep -v '"//5SRVNQc' "$1"; }
use_other() { export CANTLE_COORD=$OTHER; }
other_up() {
  cantle-local --dir other up --mdservers 1 --servers "$1" 3>&-
  OTHER=file://$PWD/other/coord
}

@test "partial dumps hold whole keys, and loads never damage a key" {
  create source
  create target
  serve source
  fill list
  fill other
  cli set little old
  partc dump source some.jsonl --prefix li
  partc load source some.jsonl
  cli lpop list
  cli set little new
  run -4 partc load source some.jsonl
  assert_output --partial "would damage Redis key 'list'"
  assert_equal "$(cli get little)" new
  run -4 partc load source - --format jsonl < <(cat some.jsonl)
  run -4 partc batch source some.jsonl --per-partition
  run -4 partc put source twin - < <(partc get source list --raw --stored)
  run -4 partc delete --escaped source --prefix %FF
  page=$(partc scan --escaped source --prefix %FF%FERESPp --limit 1 -o name)
  run -4 partc append source --escaped "$page" x
  run -4 partc touch source --escaped "$page" --ttl 1s
  run -4 partc txn - < <(grep -m1 '"//5SRVNQc' some.jsonl | jq -c '{put: {table: "source", key_b64, value: "x"}}')
  assert_output --partial 'only part of a large Redis value'
  run ! prlimit --rss=1048576 partc load target some.jsonl
  assert_output --partial 'more than 1 MiB of memory'
  partc verify source --deep
  cli del list
  partc load source some.jsonl
  serve source
  intact list

  partc backup source backup
  cli del list
  cli lpop other
  partc restore backup --prefix list --as undo
  partc dump undo | partc load source
  serve source
  intact list
  assert_equal "$(cli lrange other 0 -1 | wc -l)" 399

  serve target
  cli set list kept
  run -1 partc load target - --format jsonl < <(without_pages some.jsonl)
  assert_output --partial "'list' lacks pages"
  assert_equal "$(cli get list)" kept
  partc load target some.jsonl --ttl 1h
  intact list
  assert_equal "$(cli exists other)" 0
  [ "$(cli ttl list)" -gt 0 ]
  partc scan --escaped target --prefix %FF%FERESPp --show-ttl --json | jq -es 'all(.expires_ms == null)'
}

@test "a key that keeps changing is dumped whole and is not called damaged" {
  create busy
  create copied
  serve busy
  fill list
  spawn writer.log redis-cli -u "$URL" -r -1 lmove list list left right
  wait_for 30 test -s writer.log
  partc dump busy list.jsonl --prefix list
  partc verify busy --deep
  kill "$SPAWN_PID"
  partc load copied list.jsonl
  serve copied
  cli lrange list 0 -1 | sort | cmp - <(elements)
}

@test "a load with --existing keep restores deleted large keys, and leaves changed ones" {
  create undone
  serve undone
  fill deleted
  fill changed
  fill replaced
  partc dump undone before.jsonl
  cli lset deleted 0 later
  cli del deleted
  cli lpop changed
  cli set replaced later
  partc load undone before.jsonl --existing keep
  serve undone
  intact deleted
  assert_equal "$(cli llen changed) $(cli get replaced)" '399 later'
  run -1 partc load undone before.jsonl --existing refuse
  assert_output --partial "Redis key 'changed' already exists"
  partc verify undone --deep
}

@test "a partial dump shows all its keys at one instant" {
  create steady
  create steady_copy
  serve steady
  fill list1
  fill list2
  fill list3
  partc dump steady --prefix list | {
    IFS= read -r -n 1 first
    cli del list1 list2 list3 </dev/null >/dev/null
    printf %s "$first"
    cat
  } >lists.jsonl
  partc load steady_copy lists.jsonl
  serve steady_copy
  for n in 1 2 3; do intact "list$n"; done
}

@test "every check names a damaged key, gateways stop changing it, and it can be deleted" {
  create broken
  serve broken
  fill bad
  partc dump broken before.jsonl
  partc archive archive broken --once
  partc delete --escaped broken --stored "$(partc scan --escaped broken --prefix %FF%FERESPp --limit 1 -o name)"
  fill good
  partc archive archive broken --once
  local check
  for check in 'verify broken --deep' 'backup broken backup --verify' 'backup --verify backup' \
    'restore backup --check' 'archive archive --verify'; do
    # shellcheck disable=SC2086
    run -2 partc $check
    assert_output --partial "Redis key 'bad' is damaged"
    refute_output --partial good
  done
  run -2 partc backup broken backup --verify --job nightly
  run zkctl jobs
  assert_output --partial failing
  zkctl jobs --remove nightly
  run -2 zkctl status
  assert_output --partial "table broken has damaged Redis keys: 'bad'"
  run ! partc dump broken bad.jsonl --prefix bad
  assert_output --partial "'bad' lacks a page"
  wait_for 20 refuses expire bad 10000

  serve broken
  wait_for 20 refuses expire bad 10000
  run -2 respgate export all.rdb --gateway "$URL"
  assert_output --partial "key 'bad' in database 0 is damaged"
  assert_equal "$(cli del bad good)" 2
  zkctl status -x
  respgate import all.rdb --gateway "$URL"
  intact good
  partc load broken before.jsonl
  intact bad
  zkctl status -x
  partc verify broken --deep
}

@test "status says so if it cannot read the damaged keys" {
  create unreadable
  head -c 9 /dev/zero | partc put --escaped unreadable %FF%FERESPndamaged - # names the empty key
  run -2 zkctl status -x
  assert_output --partial 'cannot read the damaged Redis keys of table unreadable'
  partc verify unreadable --deep
  zkctl status -x
}

@test "a gateway that was idle does not write to a page that only its cache has" {
  create idle
  serve idle
  fill list
  partc scan --escaped idle --prefix %FF%FERESPp -o name | xargs -d '\n' -n1 partc delete --escaped --stored idle
  # A running gateway is never idle, because it polls for expired fields.
  kill -STOP "$RESP_PID"
  sleep 6
  kill -CONT "$RESP_PID"
  refuses rpush list x
  cli del list
}

@test "after a forced recovery, status asks for a check and a warm gateway drops its cache" {
  other_up 2
  use_other
  create lossy
  serve lossy
  local key damaged=0
  # RENAME leaves the pages where they are.
  for key in k{1..16}; do
    fill "draft-$key"
    cli rename "draft-$key" "$key"
  done
  cantle-local --dir other kill p1
  wait_for 60 zkctl recover --lost p1 --accept-loss
  run -2 zkctl status -x
  assert_output --partial 'partc verify lossy --deep'
  run -2 partc verify lossy --deep
  for key in $(cli keys '*'); do
    if [[ $output == *"'$key'"* ]]; then
      refuses lindex "$key" 0
      damaged=$((damaged + 1))
    else
      intact "$key"
    fi
  done
  [ "$damaged" -gt 0 ]
  run -2 zkctl status -x
  refute_output --partial unchecked
}

@test "a failback saves whole keys and lists lost deletes" {
  create mirrored
  create scratch
  serve mirrored
  fill list
  cli rpush list extra
  cli mset gone 1 kept 1
  other_up 1
  partc mirror run mirror mirrored --from "$CANTLE_COORD" --coord "$OTHER" --once
  cli rpop list
  cli del gone
  server stop p1
  partc mirror failover mirror --coord "$OTHER" --accept-loss --accept-unfenced --timeout 2s
  server start p1
  serve mirrored --coord "$OTHER"
  cli lpop list
  cli set added 1
  partc mirror failback mirror --coord "$OTHER"
  assert_equal "$(cat mirror/deleted-*-mirrored.txt)" gone
  run -4 partc load mirrored mirror/lost-*-mirrored.jsonl
  partc verify mirrored --deep
  partc load scratch mirror/lost-*-mirrored.jsonl
  serve scratch
  respgate export lost.rdb --gateway "$URL"
  serve mirrored
  respgate import lost.rdb --gateway "$URL" --existing replace
  intact list
}
