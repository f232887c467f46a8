#!/usr/bin/env bats
# What partc mirror does when tables, addresses or histories change, from east (the default) to west.
load ../../lib/cluster
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  CLUSTER_DIR=$BATS_FILE_TMPDIR/west
  cluster_up --servers 2 --mdservers 1
  export WEST=$CANTLE_COORD
  export CLUSTER_DIR=$BATS_FILE_TMPDIR/east
  cluster_up --servers 3 --mdservers 1
  export EAST=$CANTLE_COORD
}
teardown_file() {
  CLUSTER_DIR=$BATS_FILE_TMPDIR/west cluster_down
  cluster_down
}
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  stop_background
  if [ -d own ]; then CLUSTER_DIR=$PWD/own cluster_down; fi
  cluster_diagnose
  drop_tables
  west drop_tables
}

west() { CANTLE_COORD=$WEST CLUSTER_DIR=$BATS_FILE_TMPDIR/west "$@"; }
table() { zkctl table create --replication quorum --replicas 1 --servers p1 "$@"; }
once() { west partc mirror run dir --from "$EAST" --once; }
start_mirror() { west background mirror.log partc mirror run dir --from "$EAST" "$@"; }
shows() { partc mirror status dir --json | jq -e "$1"; }
keys() { partc scan "$1" -o name | xargs; }
own() { (CLUSTER_DIR=$PWD/own && cluster_env && "$@"); }
# Fails over while the primary's first server is down. Its other servers answer, but cannot take a mark.
fail_over_without_p1() {
  local result=0
  server kill p1
  partc mirror failover dir --accept-loss --accept-unfenced --timeout 2s || result=$?
  server start p1
  return "$result"
}
lossless_failover() { assert_equal "$(partc mirror failover dir "$@" --json | jq -c '[.loss_window_ms, .old_primary_fenced]')" '[0,true]'; }
is_hidden() { partc get "$1" k --timeout 300ms 2>&1 | grep 'between two instants'; }
# pause_mirror_when COMMAND...: starts a mirror that stops after each message, and steps it until the command succeeds.
# LeakSanitizer does not work under strace.
pause_mirror_when() {
  local deadline=$((SECONDS + 120)) calls=write,writev,sendmsg
  ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 west background mirror.log \
    strace -D -o trace -e "trace=$calls" -e "inject=$calls:signal=STOP" partc mirror run dir --from "$EAST"
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < deadline)) || fail "the mirror never reached the state: $*"
    ! grep -q '^State:.*stop' "/proc/$SPAWN_PID/status" || kill -CONT "$SPAWN_PID"
  done
}
resume_mirror() {
  kill -KILL "$(awk '$1 == "TracerPid:" { print $2 }' "/proc/$SPAWN_PID/status")"
  wait_for 10 grep -qP '^TracerPid:\t0$' "/proc/$SPAWN_PID/status"
  kill -CONT "$SPAWN_PID"
}
status_says() { zkctl status -x 2>&1 | grep -F "$1"; }

@test "a recreated table stops until a resync, which also replaces its options" {
  table t --option ttl=1d
  zkctl table create other --replication quorum # three replicas, for a standby of two servers
  partc put t old v
  once
  zkctl table drop t --accept-loss
  table t
  partc put t new v
  partc put other k v
  run -4 once
  assert_output --partial 'partc mirror resync dir t --accept-loss'
  assert_equal "$(west keys t) $(west keys other)" 'old k'
  shows '.promotable == ["other", "t"] and .stopped[0].reason == "recreated"'
  run -4 partc mirror switchover dir
  run -5 partc mirror resync dir t
  partc mirror resync dir t --accept-loss
  partc mirror switchover dir
  west partc put t permanent v
  assert_equal "$(west contents t | jq -c '[.[0], .[3]]' | xargs)" '[new,null] [permanent,null]'
}

@test "a standby is not read while its mirror has applied part of an instant" {
  table a
  table b
  partc put a k old
  once
  west table own
  seq -f $'k%05g\tv' 20000 | partc load b --format tsv
  partc put a k new
  has_new() { west partc get a k --level any | grep new; }
  pause_mirror_when has_new
  crash "$SPAWN_PID"

  refused() {
    run -75 west partc "$@" --timeout 2s
    assert_output --partial 'between two instants'
  }
  refused get a k
  refused get a k --level session
  refused get a k other
  refused count a
  run -69 west partc scan a --consistent --timeout 2s
  assert_output --partial 'between two instants'
  printf '%s\n' '{"get": {"table": "a", "key": "k"}}' '{"put": {"table": "own", "key": "k", "value": "v"}}' >copy.jsonl
  refused txn <copy.jsonl
  run -75 west partc put a k mine
  assert_output --partial 'the table is a standby'

  once
  assert_equal "$(west partc get a k) $(west partc count b)" 'new 20000'
}

# bats test_tags=full
@test "a standby is not read during its first copy, and a backup of it then needs a flag" {
  table t
  seq -f $'k%05g\tv' 20000 | partc load t --format tsv
  pause_mirror_when west partc get t k00001 --level any
  crash "$SPAWN_PID"
  west is_hidden t
  west partc backup t partial --json | jq -e '.consistent == false'
  run -5 west partc restore partial --as copy
  west partc mirror open t --accept-loss
  run -3 west partc get t k20000
}

@test "a failover copies and fences a primary that answers, and otherwise needs flags" {
  table t
  once
  partc put t k v
  table late
  partc put late k v
  server kill p1
  run -5 partc mirror failover dir --timeout 1s
  assert_output --partial 'pass --accept-loss --accept-unfenced'
  run -5 partc mirror failover dir --timeout 1s --accept-loss
  shows '.phase == "following"'
  server start p1
  partc put t later v --timeout 60s
  run -75 west partc put t k v
  lossless_failover
  assert_equal "$(west keys t), $(west keys late)" 'k later, k'
  run -75 partc put t k v
  assert_equal "$(partc mirror failback dir --json | jq .lost_records)" 0
}

# bats test_tags=full
@test "the flags of a failover do not discard what the primary can still deliver" {
  table t
  once
  partc put t k v
  lossless_failover --accept-loss --accept-unfenced
  assert_equal "$(west keys t)" k
}

# bats test_tags=full
@test "status does not call tables promotable if their stored changes are damaged" {
  table t
  once
  partc put t k v
  once
  printf damage | dd of=dir/first.changes bs=1 seek=20 conv=notrunc
  run -2 partc mirror status dir
  assert_output --partial 'dir/first.changes'
}

@test "a failover names what it lacks, and a refused failback changes nothing and can be repeated" {
  table t
  table gone
  zkctl table create events --replication push
  once
  zkctl table drop gone --accept-loss
  once
  table late
  partc put late east v
  run -0 fail_over_without_p1
  assert_output --partial 'table events is not promoted: it is a push table'
  assert_output --partial 'table gone is not promoted: it was dropped'
  west table late
  west partc put late west v
  run -4 partc mirror failback dir
  assert_output --partial "drop it in cluster cantle at $EAST"
  shows '.phase == "detached"'
  zkctl table drop late --accept-loss
  partc mirror failback dir --no-switch
  partc mirror failback dir
  partc mirror failback dir
  shows '.generation == 2'
  partc put late again v
  assert_equal "$(keys late)" 'again west'
}

# bats test_tags=full
@test "a resync that cannot store its differences leaves the standby promotable" {
  table t
  partc put t old v
  once
  zkctl table drop t --accept-loss
  table t
  head -c 1500000 /dev/urandom | base64 -w 1000 | nl -w 1 | partc load t --format tsv --no-header
  run -4 once
  run ! bash -c 'trap "" XFSZ; ulimit -f 1024; exec partc mirror resync dir t --accept-loss'
  assert_output --partial 'a temporary file in dir'
  run -5 partc mirror failover dir
  partc put t writable v
  run -2 partc mirror failover dir --accept-loss
  assert_output --partial 'warning: cannot copy all writes'
  run -75 partc put t fenced v
  assert_equal "$(west keys t)" old
}

# bats test_tags=full
@test "a mirror follows its clusters to new addresses, but no other cluster" {
  table t
  ln -s "${EAST#file://}" old-east
  ln -s "${WEST#file://}" old-west
  partc mirror run dir --from "file://$PWD/old-east" --coord "file://$PWD/old-west" --once
  ln -sfn "${WEST#file://}" old-east
  run -78 partc mirror run dir --once
  run -64 partc mirror run dir --from "$WEST" --once
  rm old-east old-west
  partc put t k v
  once
  partc mirror switchover dir
  assert_equal "$(west keys t)" k
}

# bats test_tags=full
@test "versions grow through switchovers, and neither direction needs a copy" {
  version() { partc put t k v && partc get t k --json | jq -r .version >>versions; }
  table t
  for _ in 1 2 3 4 5; do version; done
  once
  partc mirror switchover dir
  west version
  run -0 partc mirror switchover dir
  refute_output --partial warning
  version
  LC_ALL=C sort -cu versions
}

# bats test_tags=full
@test "a running mirror copies a table that the standby dropped, and leaves an opened one" {
  table dropped
  table opened
  partc put dropped k v
  once
  start_mirror --job changed
  west zkctl table drop dropped --accept-loss
  wait_for 60 west partc get dropped k
  wait_for 60 shows '.tables == 2'
  west partc mirror open opened --accept-loss
  west partc put opened mine v
  partc put opened theirs v
  wait_for 60 west status_says 'stopped for table opened'
  partc put dropped later v
  wait_for 60 west partc get dropped later
  shows '.not_mirrored == [{table: "opened", reason: "opened"}]'
  assert_equal "$(west keys opened)" mine
}

# bats test_tags=full
@test "no instant has half of a transaction with a new table" {
  table a
  start_mirror --interval 100ms
  wait_for 60 shows '.tables == 1'
  table b
  printf '{"put": {"table": "%s", "key": "k", "value": "v"}}\n' a b | partc txn
  wait_for 60 west partc get a k
  crash "$SPAWN_PID"
  fail_over_without_p1
  assert_equal "$(west partc get b k)" v
}

# bats test_tags=full
@test "a backup or scan of a standby is consistent, and one of a table that is only fenced does not claim to be" {
  table t
  once
  west partc backup --all all --json | jq -e '.consistent'
  west partc restore all --as copy
  run -0 west partc scan t --consistent
  refute_output --partial warning
  west zkctl table drop copy --accept-loss
  lossless_failover
  partc backup --all old --json | jq -e '.consistent == false'
  run -5 partc restore old --as copy
  partc restore old --as copy --accept-inconsistent
  run -0 partc scan t --consistent
  assert_output --partial 'table t is fenced'
}

# bats test_tags=full
@test "a running mirror fences an old primary that returns" {
  table t
  once
  server kill p1
  partc mirror failover dir --accept-loss --accept-unfenced --json | jq -e '.old_primary_fenced == false'
  start_mirror --job returned
  server start p1
  wait_for 60 shows .old_primary_fenced
  run -75 partc put t k v
  run -75 zkctl wait table:t:writable --timeout 100ms
  assert_output --partial 'table t is fenced'
  west zkctl wait table:t:writable
  wait_for 60 status_says 'is fenced; run partc mirror failback'
}

# bats test_tags=full
@test "a switchover without the writer role changes nothing" {
  cantle-local --dir own up --servers 1 --mdservers 1 --roles
  own table t
  (umask 077 && own zkctl token create limited --reader '*' --operator >secret)
  own cantle-local reload
  west partc mirror run dir --from "file://$PWD/own/coord" --from-token-file secret --once
  cp dir/mirror before
  run -77 partc mirror switchover dir
  assert_output --regexp 'own/coord.*writer role'
  cmp before dir/mirror
  own partc put t k v
}

# bats test_tags=full
@test "a table that is missing from restored coordination data stays promotable" {
  cantle-local --dir own up --servers 1 --mdservers 1
  cp -a own/coord earlier
  own table t
  own partc put t k v
  west partc mirror run dir --from "file://$PWD/own/coord" --once
  background p9.log partd run --coord "file://$PWD/earlier" --id p9 --data-dir p9 --socket "$PWD/p9.sock" \
    --listen "127.0.0.1:$(free_port)"
  zkctl wait node:p9:ready --coord "file://$PWD/earlier"
  run -4 partc mirror run dir --from "file://$PWD/earlier" --once
  shows '.stopped[0].reason == "vanished"'
  run -2 partc mirror failover dir --accept-loss
  west partc put t new v
  assert_equal "$(west keys t)" 'k new'
}

# bats test_tags=full
@test "after a forced recovery, the standby keeps the lost records and a failback saves the new ones" {
  zkctl table create t --replication quorum --replicas 1 --servers p3
  table other
  partc put t old v
  start_mirror
  wait_for 60 shows '.tables == 2'
  server kill p3
  zkctl wait node:p3:gone
  zkctl recover --accept-loss
  partc put t new v --timeout 60s
  partc put other k v
  wait_for 60 west partc get other k
  run -2 --separate-stderr partc mirror failover dir --accept-loss --json
  jq -e '.stopped == [{table: "t", reason: "timeline", instant: .writes_lost_after}]' <<<"$output"
  partc mirror failback dir
  assert_equal "$(keys t) $(jq -r .key dir/lost-1-t.jsonl)" 'old new'
  server start p3
}

# bats test_tags=full
@test "switchover --to can be repeated, and tokens grow when the demoted cluster is opened" {
  token() { partc lock t lock -- printenv CANTLE_LOCK_TOKEN >>tokens; }
  table t
  once
  run -64 partc mirror switchover dir --to file:///other
  partc mirror switchover dir --to "$EAST" --json | jq -e '.generation == 0'
  for _ in 1 2; do partc mirror switchover dir --to "$WEST" --json | jq -e '.generation == 1'; done
  west token
  partc mirror open t --accept-loss
  token
  LC_ALL=C sort -cu tokens
}

# bats test_tags=full
@test "unpromoted tables are named and fenced until the failback, even while a partition has no leader" {
  table t
  zkctl table create leaderless --replication quorum --replicas 1 --servers p2
  once
  table late
  partc put late k v
  run -0 fail_over_without_p1
  assert_output --partial 'table late of the old primary was not promoted'
  wait_for 60 partc get late k
  partc mirror failover dir # fences what it could not reach
  run -75 partc put late k v
  partc mirror open t --accept-loss
  server kill p2
  run -4 once
  wait_for 60 fails_with READ_ONLY partc put t k v --json
  server start p2
  run -0 partc mirror failback dir
  assert_output --partial 'reopening table late'
  partc put late new v
  assert_equal "$(keys late)" 'k new'
}

# bats test_tags=full
@test "a table that is opened while a mirror writes keeps its writes, even if the mirror's fence arrives late" {
  local uuid
  table a
  table t
  once
  seq -f $'k%05g\tv' 20000 | partc load a --format tsv
  partc put t k theirs
  pause_mirror_when west partc get a k00001 --level any
  west is_hidden t
  west partc mirror open t --accept-loss
  west partc put t k mine
  uuid=$(west zkctl table show t --json | jq -r .uuid)
  "$TEST_LIB/rpc.py" "$BATS_FILE_TMPDIR/west/run/p1.sock" fence \
    '{"tables": [{"name": "t", "uuid": {"hex": "'"${uuid//-/}"'"}}], "fence": '$((1 << 60 | 0xfffffd))'}'
  resume_mirror
  wait_for 60 shows '.not_mirrored == [{table: "t", reason: "opened"}]'
  west partc put t other v
  assert_equal "$(west partc get t k)" mine
}

# bats test_tags=full
@test "a failover right after a switchover names the tables that were never mirrored" {
  table t
  table gone
  west partc mirror run dir --from "$EAST" --once --job stopped
  zkctl table drop gone --accept-loss
  west zkctl table create events --replication push --replicas 1
  west table extra
  partc mirror switchover dir
  west status_says 'table gone is fenced'
  zkctl jobs --remove stopped
  west zkctl jobs --remove stopped
  west server kill p1 p2
  run -2 partc mirror failover dir --accept-loss --accept-unfenced --timeout 2s
  west server start p1 p2
  assert_output --partial 'table gone is not promoted: it is fenced in the primary'
  assert_output --partial 'table events is not promoted: it is a push table'
  assert_output --partial 'table extra is not promoted: the standby has no complete copy'
}

# bats test_tags=full
@test "a mirror or archive that is restarted with a misspelt table warns of it" {
  table orders
  once
  run -0 west partc mirror run dir orders ordres --once
  assert_output --partial "table 'ordres' does not exist"
  partc archive log orders --once
  run -0 partc archive log orders ordres --once
  assert_output --partial "table 'ordres' does not exist"
}
