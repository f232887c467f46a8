#!/usr/bin/env bats
# partc watch and the watch RPC.
# shellcheck disable=SC2030,SC2031  # setup assigns the variables for each test
# bats file_tags=san
load ../lib/cluster
load ../lib/slow_disks

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  kill_jobs KILL
  own_cluster_down
}

single() { cluster_up --servers 1 --mdservers 1 "$@"; }
create() { zkctl table create "$1" --replication "$2" --replicas 1 "${@:3}"; }
catch_up() { partc watch "$@" --until-synced --json; }
last_cursor() { tail -n 1 | jq -er .cursor; }
changes() { jq -r 'select(.key) | [.type, .key, .value // empty] | join(":")' | paste -sd' '; }
gone() { catch_up t --initial >remaining && jq -es 'any(.type == "synced") and all(.key | not)' remaining; }
follow() {
  spawn "$1" partc watch "${@:2}" --json --timeout 120s --log-level error
  wait_for 60 grep -q '"synced"' "$1"
}
# replays TABLE FILE...: the newest event of each key is the table's record.
replays() {
  diff <(jq -cs 'map(select(.key)) | group_by(.key) | map(max_by(.version))[] | select(.type == "put") |
                 [.key, .value, .version]' "${@:2}" | sort) <(partc scan "$1" --json | jq -c '[.key, .value, .version]' | sort)
}

# bats test_tags=full
@test "a watch filters by prefix and resumes after any event, in every kind of table" {
  single
  for mode in quorum push; do
    for keyspace in range hash space:2; do
      local t=${mode}_${keyspace%:*} at=() point=null
      if [ $keyspace = space:2 ]; then at=(--point '1.5,-2') point='[1.5,-2]'; fi
      create "$t" $mode --keyspace $keyspace
      partc put "$t" a0 old "${at[@]}"
      catch_up "$t" --prefix a | last_cursor >start
      partc put "$t" a1 x "${at[@]}"
      partc put "$t" b other "${at[@]}"
      partc put "$t" a1 y "${at[@]}"
      partc delete "$t" a1 "${at[@]}"
      partc watch "$t" --from @start --limit 1 --cursors --json >first
      assert_equal "$(changes <first) $(head -n 1 first | jq -c .point)" "put:a1:x $point"
      assert_equal "$(jq .cursor first | uniq | wc -l)" 1
      assert_equal "$(catch_up "$t" --from "$(last_cursor <first)" | changes)" 'put:a1:y delete:a1'
      assert_equal "$(catch_up "$t" --initial --prefix a0 | changes)" put:a0:old
    done
  done
  run -0 partc watch quorum_range --initial --limit 1
  assert_line --regexp $'^put\ta0\told\t[0-9a-f]{40}$'
  assert_line --partial 'to resume, use --from '
}

@test "an expiry is a delete, also for a watch that resumes after a restart" {
  single
  for mode in quorum push; do
    create $mode $mode
    follow $mode.log $mode
    partc put $mode lock me --ttl 100ms
  done
  for mode in quorum push; do
    wait_for 60 grep -q '"expired":true' $mode.log
    jq -es 'map(select(.type == "put"))[0].expires_ms > 0' $mode.log
  done
  server stop p1
  server start p1
  assert_equal "$(catch_up quorum --from "$(head -n 1 quorum.log | last_cursor)" | changes)" 'put:lock:me delete:lock'
  assert_equal "$(catch_up push --from "$(head -n 1 push.log | last_cursor)" | changes)" delete:lock
}

# under_faults MODE: watches the table t during writes, crashes and repartitioning. Creates live, paused and resumed.
under_faults() {
  cluster_up --servers 4 --mdservers 1
  zkctl table create t --replication "$1" --servers p1,p2,p3
  records input 3000
  partc load t input --format tsv
  partc watch t --initial --limit 1500 --json >resumed
  follow live t --initial
  follow paused t --initial
  local paused=$SPAWN_PID
  # shellcheck disable=SC2016  # expanded by the inner shell
  spawn writer.log bash -ec 'for ((n = 1; ; n++)); do
    if ((n > 20)) && [ -e stop ]; then break; fi
    if [ "$0" = quorum ]; then partc incr t count --timeout 120s; fi
    partc put t "$(printf k%07d $((n * 997 % 3000)))" "$n" --timeout 120s || [ "$0" = push ]
    partc delete t "$(printf k%07d $((n * 613 % 3000)))" --timeout 120s || [ "$0" = push ]
  done' "$1"
  local writer=$SPAWN_PID
  kill -STOP "$paused"
  splitter split t 1 --at k0001000
  splitter split t key:k0002000 --at k0002000
  for name in p1 p2 p3; do
    server kill $name
    partc put t "after-$name" x --timeout 120s
    wait_for 60 grep -q "after-$name" live
    server start $name
  done
  kill -CONT "$paused"
  splitter merge t key:a key:k0001000
  zkctl node replace p1 p4 --timeout 120s
  touch stop
  wait "$writer"
  verified t
  last_cursor <resumed >cursor
  catch_up t --from @cursor >>resumed
  replays t resumed
  wait_for 60 replays t live
  wait_for 60 replays t paused
}

@test "a quorum watch has each change once and in order through crashes, splits, a merge and a move" {
  under_faults quorum
  for file in live paused resumed; do
    jq -es 'map(select(.key)) | group_by(.key) | all(map(.version) | . == unique)' $file
    diff <(jq -r 'select(.key == "count") | .value' $file) <(seq "$(partc get t count)")
  done
}

# bats test_tags=full
@test "replaying a push watch reproduces the table through crashes, splits, a merge and a move" {
  under_faults push
}

@test "a watch that has synced has the writes of a transaction that committed just before it" {
  with_slow_disks cluster_up --servers 2 --mdservers 1
  create home quorum --servers p1
  create t quorum --servers p2
  commit() { printf '{"put": {"table": "%s", "key": "%s", "value": "v"}}\n' home "$1" t "$1" | partc txn; }
  sync_delay 500 p2 # it logs its writes after the commit is acknowledged
  commit a
  catch_up t --initial >events
  assert_equal "$(changes <events)" put:a:v
  commit b
  assert_equal "$(catch_up t --from "$(last_cursor <events)" | changes)" put:b:v
}

# bats test_tags=full
@test "a drop ends a watch, and cursors that do not fit are refused" {
  single
  create t quorum
  follow stopped t --prefix a
  kill -TERM "$SPAWN_PID"
  wait "$SPAWN_PID"
  cursor=$(last_cursor <stopped)
  run -1 catch_up t --from "${cursor%??}"
  assert_output --partial 'not a valid watch cursor'
  run -1 catch_up t --from "$cursor" --prefix b
  assert_output --partial "created with the prefix 'a'"
  run -64 catch_up t --from ''
  run -64 catch_up t --from "$cursor" --initial
  follow log t
  zkctl table drop t --accept-loss
  create t quorum
  wait_for 60 grep -q NO_SUCH_TABLE log
  run -1 catch_up t --from "$cursor"
  assert_output --partial FEED_LOST
  server stop p1
  run -69 catch_up t --timeout 200ms
}

# bats test_tags=full
@test "past retention, a quorum cursor gets FEED_LOST and a push cursor rescans" {
  single --partd-arg --retention-mib=1
  for mode in quorum push; do
    create $mode $mode
    catch_up $mode | last_cursor >$mode.cursor
    partc put $mode k v
  done
  load_big quorum
  load_big quorum
  # Segments are released at checkpoints, which need writes.
  retired() { partc put push other x && ! partc watch quorum --from @quorum.cursor --limit 1; }
  wait_for 90 retired
  run -1 catch_up quorum --from @quorum.cursor
  assert_output --partial FEED_LOST
  refute_output --partial '"key"'
  catch_up push --from @push.cursor >events
  replays push events
  catch_up quorum --initial >events
  replays quorum events
}

# bats test_tags=full
@test "a push cursor that needs a collected tombstone gets FEED_LOST" {
  single
  create t push --option tombstone_grace=1s
  partc put t k v
  catch_up t --initial | last_cursor >cursor
  partc delete t k
  collected() { catch_up t --initial >contents && ! grep -q '"key"' contents; }
  wait_for 60 collected
  assert_equal "$(catch_up t --from @cursor | changes)" delete:k
  server stop p1
  server start p1
  run -1 catch_up t --from @cursor
  assert_output --partial FEED_LOST
}

# bats test_tags=full
@test "a push cursor that needs a collected expiry gets FEED_LOST, whatever tombstone_grace is now" {
  single
  create t push --option tombstone_grace=1s
  partc put t brief v --ttl 12s
  partc delete t other # moves the horizon past the record
  only_record() { [ "$(catch_up t --initial | changes)" = put:brief:v ]; }
  wait_for 10 only_record
  zkctl table set t tombstone_grace 86400s
  catch_up t --initial | last_cursor >cursor
  zkctl table set t tombstone_grace 1s
  wait_for 60 gone
  zkctl table set t tombstone_grace 0
  server stop p1
  server start p1
  run -1 catch_up t --from @cursor
  assert_output --partial FEED_LOST
}

# bats test_tags=full
@test "a push cursor made just after a collection survives a restart" {
  single
  create t push --option tombstone_grace=1s
  partc put t brief v --ttl 1s
  no_tombstones() { "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" storage.usage | jq -e 'all(.tables[]; .tombstones + .records == 0)'; }
  wait_for 60 gone
  wait_for 60 no_tombstones
  zkctl table set t tombstone_grace 86400s
  catch_up t | last_cursor >cursor
  partc put t k v
  server stop p1
  server start p1
  assert_equal "$(catch_up t --from @cursor | changes)" put:k:v
}

# bats test_tags=full
@test "the cursor of an idle quorum table outlives the journal, across a restart" {
  single --partd-arg --retention-mib=1
  for table in quiet busy; do create $table quorum; done
  partc put quiet k v
  catch_up quiet | last_cursor >cursor
  server stop p1
  server start p1
  partc get quiet k
  load_big busy
  load_big busy
  released() {
    partc put busy k v &&
      partc status --server p1 --json | jq -e '.counts[] | select(.name == "journal_segments").value == 1'
  }
  wait_for 90 released
  partc put quiet new v
  assert_equal "$(catch_up quiet --from @cursor | changes)" put:new:v
}

# roll_back DIR...: restores these directories of a stopped cluster, after cursors of both tables have seen more writes.
roll_back() {
  local mode dir
  for mode in quorum push; do
    zkctl table create $mode --replication $mode --replicas "$SERVERS"
    partc put $mode base v --level majority
    catch_up $mode | last_cursor >$mode.old
  done
  server down
  cp -a --sparse=always "$CLUSTER_DIR" copy
  server up
  for mode in quorum push; do
    for n in 1 2; do partc put $mode "lost$n" v; done
    catch_up $mode --initial | last_cursor >$mode.lost
  done
  server down
  for dir in "$@"; do rm -r "${CLUSTER_DIR:?}/$dir"; mv "copy/$dir" "$CLUSTER_DIR/$dir"; done
}
# The new log grows to the cursor's LSN and then past it.
lost_cursors_fail() {
  for n in 1 2 3; do
    for mode in quorum push; do
      partc put $mode "new$n" v
      run -1 catch_up $mode --from @$mode.lost
      assert_output --partial FEED_LOST
      refute_output --partial '"key"'
    done
  done
}

# bats test_tags=full
@test "after the whole cluster is rolled back, only cursors from before the copy resume" {
  [ "${COORD:-file}" = file ] || skip "copies the embedded coordination store"
  SERVERS=3
  cluster_up --servers 3 --mdservers 1
  roll_back coord m1 p1 p2 p3
  server up
  lost_cursors_fail
  for name in p1 p2 p3; do # one of them is the server that the cursor followed
    server stop $name
    run -1 catch_up push --from @push.lost
    assert_output --partial 'the cluster was rolled back'
    server start $name
  done
  for mode in quorum push; do
    run -1 catch_up $mode --from @$mode.lost
    assert_output --partial FEED_LOST
    catch_up $mode --from @$mode.old >events
    assert_regex "$(changes <events)" 'put:new1:v put:new2:v put:new3:v'
  done
}

# bats test_tags=full
@test "a push cursor survives a crash of all servers, but not a rollback to a copy of the running ones" {
  [ "${COORD:-file}" = file ] || skip "copies the embedded coordination store"
  cluster_up --servers 3 --mdservers 1
  zkctl table create t --replication push
  partc put t base v --level all
  catch_up t --initial | last_cursor >old
  server kill m1 p1 p2 p3 --signal STOP
  cp -a --sparse=always "$CLUSTER_DIR" copy
  server kill m1 p1 p2 p3 --signal CONT
  partc put t lost v --level all --timeout 60s
  catch_up t --from @old --timeout 60s | last_cursor >lost
  server kill p1 p2 p3
  server start p1 p2 p3
  catch_up t --from @lost

  server down
  for dir in coord m1 p1 p2 p3; do rm -r "${CLUSTER_DIR:?}/$dir"; mv "copy/$dir" "$CLUSTER_DIR/$dir"; done
  server up
  for n in 1 2; do # the new journals grow past the cursor's position
    run -1 catch_up t --from @lost
    assert_output --regexp 'FEED_LOST.*the cluster was rolled back'
    partc bench put t --count 20 --in-flight 1 --level all
  done
  partc put t new v --level all
  assert_regex "$(catch_up t --from @old | changes)" put:new:v
}

# bats test_tags=full
@test "a push cursor survives a crash that is followed by a failed start" {
  single
  create t push
  for n in 1 2 3; do # a kill just after the server has published its position proves nothing
    partc put t "k$n" v
    catch_up t --initial | last_cursor >cursor
    server kill p1
    run ! partd run --id p1 --data-dir "$CLUSTER_DIR/p1" --socket "$PWD/cursor/p1.sock"
    assert_output --partial store-open
    server start p1
    catch_up t --from @cursor --timeout 60s
  done
}

# bats test_tags=full
@test "a server that is not a replica confirms a push cursor after all replicas have crashed" {
  cluster_up --servers 4 --mdservers 1
  zkctl table create t --replication push
  mapfile -t replicas < <(zkctl cat t --json | jq -r '.partitions[0].assignments[].server')
  for i in 0 1 2; do # the cursor follows one of them
    zkctl wait table:t:settled
    partc put t "before$i" v --level all --timeout 60s
    catch_up t --initial --timeout 60s | last_cursor >cursor
    server kill "${replicas[@]}"
    server start "${replicas[@]:0:i}" "${replicas[@]:i+1}"
    partc put t "after$i" v --level majority --timeout 60s
    assert_regex "$(catch_up t --from @cursor --timeout 60s | changes)" "put:after$i:v"
    server start "${replicas[i]}"
  done
}

# bats test_tags=full
@test "after a stale directory is accepted, cursors that saw lost writes get FEED_LOST" {
  SERVERS=1
  single
  roll_back p1
  server start m1 p1 r1 --no-wait
  wait_for 60 zkctl node accept p1 --accept-loss
  wait_for 60 zkctl status -x
  lost_cursors_fail
  catch_up push | last_cursor >cursor
  server stop p1
  server start p1
  catch_up push --from @cursor

  server add server
  zkctl node replace p1 p2 --table push
  server stop p1
  run -1 catch_up push --from @push.lost
  assert_output --partial 'the table was rolled back'
  catch_up push --from @cursor
}

# bats test_tags=full
@test "any MessagePack client can watch" {
  single
  rpc() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/p1.sock" watch '{"table": "t", "positions": ['"$1"']}'; }
  create t quorum "${FIXED_LAYOUT[@]}"
  catch_up t
  started() { rpc '{}' | jq -ec '.results[0].position | select(.lsn)' >position; }
  wait_for 30 started
  partc put t k v
  assert_equal "$(rpc "$(<position)" | jq -c '.results[0].changes | map([.key, .value])')" '[["k","v"]]'
  # Positions in a log that a recovery has replaced.
  lost() { rpc "$1" | jq -e '.results[0].error == "FEED_LOST"'; }
  wait_for 30 lost '{"lsn": 1000}'
  wait_for 30 lost "$(jq -c '.epoch += 100' position)"
  run -1 rpc '{"keys": {"begin": "b", "end": "a"}}'
  assert_output --partial 'invalid watch position'
}
