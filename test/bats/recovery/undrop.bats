#!/usr/bin/env bats
# zkctl table undrop, and the procedure for a dropped table in cantle-operations(7).
# bats file_tags=san
load ../../lib/cluster
load ../../lib/interrupt

setup_file() {
  cluster_up --servers 4 --mdservers 1 --roles
  zkctl token create mover --operator --writer mine >"$BATS_FILE_TMPDIR/mover.token"
  zkctl token create looker --operator --reader halted >"$BATS_FILE_TMPDIR/looker.token"
  server reload
  wait_for 60 zkctl roles status --token-file "$BATS_FILE_TMPDIR/looker.token"
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" && cp "$BATS_FILE_TMPDIR"/*.token .; }
teardown() {
  cluster_diagnose
  if [ -n "${MOUNTED:-}" ]; then cluster_down && umount "$MOUNTED"; fi
}

drop() { zkctl table drop "$1" --accept-loss; }
definition() { zkctl table show "$1" --json | jq -c '[.keyspace, .replication, .replicas, .options, [.partitions[] | [.begin, .begin_b64]]]'; }
index_has_less_free_than() {
  "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/p1.sock" status |
    jq -e --argjson bytes "$1" '.counts[] | select(.name == "index_disk_free_bytes") | .value < $bytes'
}
trashed_on() { zkctl trash list "$1" --server "$2" --json | jq -e .dropped; }

@test "a dropped table returns with its records, expiry times, options and partitions" {
  local table buckets
  records input 2000 600
  for table in {push,quorum}-{range,hash}; do
    buckets=()
    [[ $table == *range ]] || buckets=(--buckets 4)
    zkctl table create "$table" --replication "${table%-*}" --keyspace "${table#*-}" --option ttl=30d \
      --option tombstone_grace=2d "${buckets[@]}"
    partc load "$table" input --ttl never
    partc put "$table" expiring v
    partc delete "$table" k0000007
    [[ $table == *hash ]] || splitter split "$table" 1 --at k0000100 --timeout 120s
    partc dump "$table" expected
    definition "$table" >defined
    drop "$table"

    wait_for 60 bash -c "zkctl trash list -o name | grep -x $table"
    zkctl table undrop "$table" --timeout 2m --json | jq -e '.records == 2000'
    partc dump "$table" | diff expected -
    definition "$table" | diff defined -
  done
  zkctl table create purged --replication push --replicas 1
  drop purged
  zkctl wait table:purged:gone
  zkctl trash purge purged --accept-loss
  run -3 zkctl table undrop purged
  assert_output --partial 'was purged'
  run -3 zkctl table undrop never-existed
}

# bats test_tags=full
@test "a name that is in use needs --as, and one that was dropped twice needs a UUID" {
  zkctl table create places --keyspace space:2 --replication quorum --group maps
  zkctl table create roads --replication quorum --group maps
  partc put places home first --point 1,2
  first=$(zkctl table show places --json | jq -r .uuid)
  drop places
  zkctl table create places --replication push
  run -4 zkctl table undrop places
  assert_output --partial 'another name with --as'
  drop places
  run -4 zkctl table undrop places
  assert_output --partial "$first"
  zkctl table undrop "$first" --as old-places
  assert_equal "$(partc get old-places home --point 1,2)" first
  assert_equal "$(zkctl table show old-places --json | jq -r .options.group)" maps
}

# bats test_tags=full
@test "a replica that was moved away does not count, and missing replicas need --accept-loss" {
  local mode server
  for mode in push quorum; do
    zkctl table create "$mode" --replication "$mode" --servers p1,p2,p3
    partc put "$mode" deleted v
    verified "$mode"
    zkctl node replace p3 p4 --table "$mode" --timeout 2m
    wait_for 120 bash -c "zkctl trash list $mode --server p3 -o name | grep ."
    partc delete "$mode" deleted
    partc put "$mode" kept v
    verified "$mode"
    drop "$mode"
    for server in p1 p2 p4; do wait_for 60 trashed_on "$mode" "$server"; done

    zkctl trash purge "$mode" --server p1 --accept-loss
    if [ "$mode" = quorum ]; then
      run -5 zkctl table undrop "$mode" --as "$mode-two"
      run -0 zkctl table undrop "$mode" --as "$mode-two" --accept-loss
    else
      run -0 zkctl table undrop "$mode" --as "$mode-two"
    fi
    assert_output --partial 'only a majority'
    assert_equal "$(partc scan "$mode-two" -o name)" kept
    zkctl trash purge "$mode" --server p2 --accept-loss
    run -5 zkctl table undrop "$mode"
    assert_output --partial 'no majority'
    zkctl trash purge "$mode" --server p4 --accept-loss
    run -5 zkctl table undrop "$mode"
    assert_output --partial 'only outdated'
    zkctl table undrop "$mode" --accept-loss
    assert_equal "$(partc scan "$mode" -o name)" deleted
  done
}

# bats test_tags=full
@test "the trash is read only with the reader role on the dropped table's name" {
  zkctl table create secret --replication push
  partc put secret k v
  uuid=$(zkctl table show secret --json | jq -r .uuid)
  drop secret
  run -77 zkctl table undrop secret --as mine --token-file mover.token
  run -3 zkctl table show mine
  /usr/bin/python3 -B "$BATS_TEST_DIRNAME/../../lib/role_checks.py" trash "$CLUSTER_DIR/run/p1.sock" "$uuid"
}

# bats test_tags=full
@test "an unfinished table is reported and refuses other writers, and the same command finishes it" {
  zkctl table create halted --replication quorum --servers p1,p2,p3
  partc put halted k old
  verified halted
  uuid=$(zkctl table show halted --json | jq -r .uuid)
  drop halted
  for server in p1 p2 p3; do wait_for 60 trashed_on halted "$server"; done
  run -77 zkctl table undrop halted --token-file looker.token --timeout 2m
  assert_output --partial 'writer role'
  run -3 zkctl table show halted
  leave_closed() {
    drop halted || true
    interrupt_after 1 zkctl table undrop "$uuid" --as halted && is_incomplete halted | grep -e '-0"$'
  }
  wait_for 120 leave_closed
  wait_for 60 partc count halted
  run -2 zkctl status -x
  assert_output --partial 'table halted is incomplete'
  run -75 partc put halted k new
  zkctl table undrop "$uuid" --as halted --timeout 2m
  assert_equal "$(partc get halted k)" old
  partc put halted k new
}

# bats test_tags=full
@test "the newest write of a push table wins, although one replica missed it" {
  zkctl table create lagging --replication push --servers p1,p2,p3
  partc put lagging changed old --level all
  partc put lagging deleted v --level all
  server stop r1 p1
  partc put lagging changed new
  partc delete lagging deleted
  drop lagging
  run -0 zkctl table undrop lagging --as without-p1
  assert_output --partial 'p1 (down)'
  server start p1 r1
  wait_for 60 trashed_on lagging p1
  zkctl table undrop lagging
  assert_equal "$(partc dump lagging --format tsv)" $'changed\tnew'
}

# bats test_tags=full
@test "a copy that may not fit needs --force, because a full disk empties the trash" {
  mkdir small
  mount -t tmpfs -o size=48m tmpfs small || skip "cannot mount a tmpfs here"
  MOUNTED=$PWD/small
  export CLUSTER_DIR=$PWD/c
  unset CANTLE_TOKEN_FILE CANTLE_ROLES_FILE CANTLE_AUDIT_LOG
  cluster_up --servers 1 --mdservers 1 --replpush-arg "--index-dir=$MOUNTED" --partd-arg "--index-dir=$MOUNTED"
  zkctl table create large --replication push --replicas 1
  for n in {1..14}; do printf 'k%s\t%01000000d\n' "$n" "$n"; done >input
  partc load large input --format tsv --timeout 2m
  drop large
  wait_for 60 index_has_less_free_than 40000000
  run -5 zkctl table undrop large
  assert_output --partial 'may not fit on p1'
  mount -o remount,size=200m small
  zkctl table undrop large --force --timeout 2m
  partc verify large --against input --format tsv
}
