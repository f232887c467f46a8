#!/usr/bin/env bats
# The option redis_format, the page sweeper, and large collections in backups and mirrors.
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
  if [ -d small ]; then cantle-local --dir small down; fi
  if [ -d standby ]; then cantle-local --dir standby down; fi
  cluster_diagnose
}

create() { zkctl table create "$1" --replication quorum --keyspace hash --buckets 2 --replicas 1 "${@:2}"; }
serve() {
  resp_down
  METRICS=127.0.0.1:$(free_port)
  CANTLE_FULL_SWEEP_INTERVAL=${FULL_SWEEP-0} resp_up --table "$1" --sweep-interval "${INTERVAL:-200ms}" --metrics-listen "$METRICS" "${@:2}"
  export URL=$RESP_URL
}
elements() { seq -f '%0500.0f' 400; }
fill() { elements | xargs -s 500000 redis-cli -e -u "$URL" rpush "$1"; }
intact() { cli lrange "$1" 0 -1 | cmp - <(elements); }
# reserved TABLE LETTER: counts the owners (o) or pages (p).
reserved() { partc scan "$1" --prefix $'\xff\xfeRESP'"$2" --json | wc -l; }
has() { [ "$(reserved "$1" "$2")" = "$3" ]; }
answers() { [[ $(cli set k v) == "$1"* ]]; }
counted() { curl -fsS "http://$METRICS/metrics" | grep "^cantle_redis_$1_total [1-9]"; }

@test "an ordinary table is refused until one command converts it, which a reserved key prevents" {
  create plain
  partc put plain string a
  serve plain
  run -1 cli -e hset hash f v
  assert_output --partial 'convert it with zkctl table set plain redis_format 4'
  partc put plain $'\xff\xfeRESPx' v
  run -4 zkctl table set plain redis_format 4
  assert_output --partial 'has the prefix that redis_format 4 reserves'
  partc delete plain $'\xff\xfeRESPx'

  zkctl table set plain redis_format 4
  assert_equal "$(cli get string)" a
  fill list
  assert_equal "$(cli xadd stream 1-1 f v)" 1-1
  intact list
  has plain o 1
  assert_equal "$(cli dbsize)" 3
  run -1 zkctl table set plain redis_format --default
  assert_output --partial 'cannot be changed or unset'
}

# bats test_tags=full
@test "an open connection is refused once an ordinary table has replaced its table" {
  create replaced --option redis_format=4
  serve replaced
  spawn replies.log redis-cli -u "$URL" -r -1 -i 0.05 get k
  cli set k served
  wait_for 60 grep served replies.log
  kill -STOP "$SPAWN_PID"
  zkctl table drop replaced --accept-loss
  create replaced
  kill -CONT "$SPAWN_PID"
  wait_for 60 grep 'table replaced is not a Redis table' replies.log
  kill "$SPAWN_PID"
}

@test "the sweeper frees deleted, overwritten and expired collections, and keeps renamed ones" {
  create swept --option redis_format=4
  serve swept
  fill first
  local pages
  pages=$(reserved swept p)
  for key in deleted overwritten expired; do fill "$key"; done
  printf '%s\n' 'rename first kept' 'del deleted' 'set overwritten text' 'pexpire expired 1' | cli
  wait_for 60 has swept p "$pages"
  wait_for 60 has swept o 1
  wait_for 60 counted swept_pages
  wait_for 60 counted sweeps
  serve swept
  intact kept
}

@test "with --full-sweep-interval, a sweep frees what its gateway has listed, and the slow search frees the rest" {
  for hash in slots murmur3; do
    create "$hash" --option redis_format=4 --hash "$hash"
    FULL_SWEEP='' serve "$hash" # the default of 7 days
    fill '{a}kept'
    pages=$(reserved "$hash" p)
    fill '{b}unlisted'
    fill '{c}expired'
    partc delete "$hash" '{b}unlisted'
    cli pexpire '{c}expired' 1
    wait_for 60 has "$hash" p $((2 * pages))
    has "$hash" o 2
    serve "$hash" --full-sweep-interval 2s
    cli set k v
    wait_for 60 has "$hash" p "$pages"
    has "$hash" o 1
    intact '{a}kept'
  done
}

# bats test_tags=full
@test "deleting or expiring a collection makes room in a table at max_bytes without a scheduled sweep" {
  create limited --option redis_format=4 --option max_bytes=100K
  INTERVAL=1h serve limited
  partc put --escaped limited %FF%FERESPnsweeper 'another gateway'
  fill list
  wait_for 90 answers OOM
  assert_equal "$(cli del list)" 1
  has limited p 0
  wait_for 90 answers OK
  cli eval "for i = 1, 400 do redis.call('rpush', 'list', ('x'):rep(500)) end redis.call('pexpire', 'list', 1)" 0
  has_room() { answers OK && has limited p 0; }
  wait_for 90 has_room
}

# bats test_tags=full
@test "deleting the queue that filled a server makes it writable" {
  cantle-local --dir small up --servers 1 --mdservers 1 --partd-arg=--index-map-mib=32
  eval "$(cantle-local --dir small env)"
  create queue --option redis_format=4 --option compression=none
  INTERVAL=1h serve queue --timeout 3s
  refused() { cli eval "for i = 1, 1000 do redis.call('rpush', 'list', ('x'):rep(1000)) end" 0 | grep 'no space'; }
  full() { refused && refused; }
  wait_for 120 full
  assert_equal "$(cli del list)" 1
  wait_for 60 has queue p 0
  wait_for 60 answers OK
}

# bats test_tags=full
@test "a restore carries the format, and a prefix brings whole collections" {
  create saved --option redis_format=4
  serve saved
  fill wanted
  local pages
  pages=$(reserved saved p)
  fill other
  partc backup saved backup
  create unprepared
  run ! partc restore backup --as unprepared
  assert_output --partial 'zkctl table set unprepared redis_format 4'

  partc restore backup --as part --prefix want
  serve part
  assert_equal "$(cli keys '*')" wanted
  cli set k v
  wait_for 60 has part p "$pages"
  intact wanted
}

# bats test_tags=full
@test "a mirror carries an upgrade to the standby" {
  create mirrored
  serve mirrored
  cantle-local --dir standby up --servers 1 --mdservers 1
  local standby
  standby=$(eval "$(cantle-local --dir standby env)" && echo "$CANTLE_COORD")
  mirror() { partc mirror run state mirrored --once --from "$CANTLE_COORD" --coord "$standby"; }
  mirror
  zkctl table set mirrored redis_format 4
  fill list
  mirror
  serve mirrored --coord "$standby"
  intact list
  assert_equal "$(cli keys '*')" list
}

# bats test_tags=full
@test "the sweeper frees garbage in a deep tree that writers keep changing" {
  create busy --option redis_format=4
  serve busy
  seq -f 'zadd deep 0 %0600.0f' 300 | cli >/dev/null
  # A page of this tree that no commit has linked, as a crashed writer leaves it.
  partc scan busy --prefix $'\xff\xfeRESPp' --limit 1 --json | jq -er .key_b64 | base64 -d >page
  local stray
  stray=$({ head -c 15 page && printf 'unlinked\0\0'; } | base64)
  spawn writer.log redis-cli -u "$URL" -r -1 zincrby deep 1 counter
  wait_for 60 grep -qx 20 writer.log
  jq -cn --arg key "$stray" '{key_b64: $key, value: "x"}' | partc load busy - --format jsonl
  partc delete --escaped busy %FF%FERESPnloading
  swept() { partc scan busy --json >records && ! grep -qF "$stray" records; }
  wait_for 60 swept
  kill "$SPAWN_PID"
  serve busy
  cli zrange deep 0 299 | cmp - <(seq -f '%0600.0f' 300)
}

# bats test_tags=full
@test "pops drain a table that has reached max_bytes" {
  create queues --option redis_format=4
  serve queues
  fill list
  cli zadd small 1 a 2 b
  zkctl table set queues max_bytes 100K
  wait_for 90 answers OOM
  [[ $(cli rpush list x) == OOM* ]]
  [[ $(cli zadd small 3 c) == OOM* ]]
  assert_equal "$(cli zpopmin small | paste -sd' ')" 'a 1'
  cli -r 390 lpop list | cmp - <(elements | head -390)
  wait_for 90 answers OK
}

# bats test_tags=full
@test "a Celery worker starts and drains a table that has reached max_bytes" {
  create tasks --option redis_format=4
  serve tasks
  export REDIS_URL=$RESP_URL
  local app=(/usr/bin/python3 -B "$TEST_LIB/resp/backlog/celery_jobs.py")
  "${app[@]}" fill 2 20 # none of these fails
  zkctl table set tasks max_bytes 1K
  wait_for 90 answers OOM
  spawn worker.log timeout 60 "${app[@]}" work
  all_done() { sort -n ./done | cmp - <(seq 2 19); }
  wait_for 50 all_done
  kill "$SPAWN_PID"
}

@test "the sweeper keeps loaded pages until their owner and head arrive" {
  create dumped --option redis_format=4
  create loaded --option redis_format=4
  serve dumped
  fill list
  run -0 partc dump dumped all.jsonl --consistent
  assert_output --partial 'as of LSN'
  run -0 partc dump dumped pages.jsonl --prefix $'\xff\xfeRESPp'
  assert_output --partial 'a partial dump'
  serve loaded
  cli set k v
  # The source's own pause has expired.
  echo '{"key_b64": "//5SRVNQbmxvYWRpbmc=", "value": "", "expires_ms": 1700000000000}' >>pages.jsonl
  partc load loaded pages.jsonl
  wait_for 60 grep sweep-paused "$RESP_LOG"
  grep -vFf pages.jsonl all.jsonl | partc load loaded - --format jsonl
  fill garbage
  cli del garbage
  partc delete --escaped loaded %FF%FERESPnloading
  wait_for 60 has loaded p "$(reserved dumped p)"
  intact list
}

# bats test_tags=full
@test "a load fails if its pause of the sweeper ends early" {
  create paused --option redis_format=4
  input() {
    printf '{"key_b64": "//5SRVNQcA==", "value": "%0999d"}\n' 0
    seq -f '{"key": "k%.0f", "value": "v"}' 50000
    wait_for 60 partc get --escaped paused %FF%FERESPnloading >&2
    partc delete --escaped paused %FF%FERESPnloading >&2
  }
  run -4 partc load paused - --format jsonl < <(input)
  assert_output --partial 'run the load again'
}
