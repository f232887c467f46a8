#!/usr/bin/env bats
# Records with a TTL. A record that must stay has a TTL of an hour, so no test depends on the machine's speed.
load ../lib/cluster

setup_file() { cluster_up --servers 4 --mdservers 1; }
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { cluster_diagnose; }

rpc() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
create() { zkctl table create "$1" --replication "$2" --servers p1,p2,p3 "${@:3}" >/dev/null; }
absent() {
  partc get "$@" && return 1
  [ $? = 3 ]
}
expiry() { partc get "$@" --json | jq .expires_ms; }
# stores TABLE RECORDS TOMBSTONES: on p1 to p3. It does not read the records, which would delete expired ones.
stores() {
  local at
  for at in p1 p2 p3; do
    [ "$(rpc $at hash "{\"table\":\"$1\"}" |
      jq -r '.partitions | "\(map(.records) | add) \(map(.tombstones) | add)"')" = "$2 $3" ] || return
  done
}
# put_expired TABLE: overwrites the key "gone" with a record that expired long ago.
put_expired() { partc batch "$1" "${@:2}" <<<'{"key":"gone","value":"7","expires_ms":1000000000000}'; }

# bats test_tags=full
@test "an expired record is absent for every kind of read" {
  local t kind keyspace level before all
  for kind in push quorum; do
    for keyspace in range hash; do
      t=$kind-$keyspace all=()
      if [ $kind = push ]; then all=(--level all); fi
      create "$t" $kind --keyspace $keyspace
      before=$(now_ms)
      partc put "$t" stays v --ttl 1h "${all[@]}"
      assert [ "$(expiry "$t" stays)" -ge $((before + 3590000)) ]
      assert [ "$(expiry "$t" stays)" -le $(($(now_ms) + 3610000)) ]
      verified "$t"
      for level in one majority all; do
        put_expired "$t" "${all[@]}"
        absent "$t" gone --level $level
        put_expired "$t" "${all[@]}"
        assert_equal "$(partc scan "$t" --limit 1 --level $level --json | jq .expires_ms)" "$(expiry "$t" stays)"
        put_expired "$t" "${all[@]}"
        assert_equal "$(partc count "$t" --level $level)" 1
      done
    done
  done
  put_expired quorum-range
  assert_equal "$(partc scan quorum-range --consistent -o name)" stays
}

# bats test_tags=full
@test "records expire in a spatial table" {
  create places quorum --keyspace space:2
  partc put places gone v --point 1,2 --ttl 1ms
  partc put places stays v --point 2,2 --ttl 1h
  wait_for 30 stores places 1 1
  assert_equal "$(partc scan places --box 0:3,0:3 --json | jq -r 'select(.expires_ms).key')" stays
}

@test "conditions, append and incr treat an expired record as absent and keep a live one's expiry" {
  create u quorum
  put_expired u
  run -4 partc cas u gone new --expect-value 7
  put_expired u
  partc cas u gone new --expect-absent
  assert_equal "$(expiry u gone)" null
  put_expired u
  assert_equal "$(partc append u gone abc)" 3
  put_expired u
  assert_equal "$(partc incr u gone --ttl 1h)" 1
  local first
  first=$(expiry u gone)
  assert [ "$first" -gt 0 ]
  assert_equal "$(partc incr u gone --ttl 2h)" 2
  partc append u gone 0
  assert_equal "$(expiry u gone)" "$first"
}

# bats test_tags=full
@test "the table default applies unless a write names a TTL, and dumps and backups keep expiry times" {
  local t
  for t in push quorum; do
    create $t $t --option ttl=1h
    partc put $t default v
    partc put $t forever v --ttl never
    partc load $t --format tsv --ttl 2d <<<$'long\tv'
    run -0 partc scan $t --show-ttl --json
    assert_equal "$(jq -sc 'map(.ttl_ms // 0 | . / 3600000 | round)' <<<"$output")" '[1,0,48]'
    partc backup $t $t.backup
    partc put $t long v --ttl 3d
    put_expired $t
    partc backup $t $t.backup
    partc dump $t >expected
    partc restore $t.backup --as $t-restored --verify
    partc dump $t-restored | diff expected -
    create $t-loaded $t --option ttl=5h
    partc load $t-loaded expected
    partc dump $t-loaded | diff expected -
  done
  run -0 partc dump push --format tsv
  assert_output --partial "tsv does not keep expiry times (records with one: 2)"
}

@test "records that nobody reads are deleted and their tombstones collected" {
  local t
  records in.tsv 2500
  for t in push quorum; do
    create swept-$t $t --option tombstone_grace=1s
    partc load swept-$t in.tsv --ttl 1s
    partc put swept-$t k0000001 renewed --ttl 1h
  done
  for t in push quorum; do
    wait_for 90 stores swept-$t 1 0
    verified swept-$t --deep
    assert_equal "$(partc get swept-$t k0000001)" renewed
  done
}

# bats test_tags=full
@test "expiry times survive a split, a merge, a move and a crash" {
  local t
  records in.tsv 20 5000
  for t in moved-push moved-quorum; do
    create $t "${t#*-}"
    partc load $t in.tsv --ttl 1h
    partc dump $t >$t.jsonl
    splitter split $t 1 --at k0000010
    splitter merge $t key:k0000000 key:k0000015
    zkctl node replace p3 p4 --table $t --timeout 60s
  done
  server kill p4
  server start p4
  for t in moved-push moved-quorum; do
    verified $t
    partc dump $t --direct "$CLUSTER_DIR/p4" | diff $t.jsonl -
  done
}

# bats test_tags=full
@test "an outside client sets a TTL through any server, and invalid TTLs are refused" {
  create outside quorum
  wait_for 20 rpc p4 put.ttl '{"table":"outside","key":"k","value":"v","ttl_ms":3600000}'
  assert [ "$(rpc p4 get '{"table":"outside","key":"k"}' | jq .expires_ms)" -gt "$(now_ms)" ]
  run ! rpc p1 put '{"table":"outside","key":"k","value":"v","ttl_ms":18446744073709551615}'
  assert_output --partial "ttl_ms must be at most"
  local bad
  for bad in '' -1s 5x 0.1ms 4000d; do
    run -64 partc put outside k v --ttl "$bad"
    assert_output --partial "invalid TTL"
  done
  run ! zkctl table set outside ttl soon
  assert_output --partial "invalid TTL"
  run -1 partc load outside <<<'{"key":"k","value":"v","expires_ms":1800000000}'
  assert_output --partial "Unix time in milliseconds"
  assert_equal "$(partc get outside k)" v
}

# bats test_tags=full
@test "the lock in lock.sh excludes others and fences a holder whose lock has expired" {
  create locks quorum
  # shellcheck source=etc/examples/lock.sh
  source "$BATS_TEST_DIRNAME/../../etc/examples/lock.sh"
  assert_equal "$(cut -d ' ' -f 2 report.log | xargs)" "started finished"
  local paused next
  paused=$(acquire report 100ms)
  fenced_append report.log "$paused" first
  splitter split locks 1 --at m
  wait_for 20 absent locks report
  next=$(acquire report 1h)
  run -4 acquire report 1h
  fenced_append report.log "$next" second
  run -1 fenced_append report.log "$paused" late
  run -4 renew report 1h "$paused"
  run -4 release report "$paused"
  release report "$next"
}
