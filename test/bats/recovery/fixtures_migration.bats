#!/usr/bin/env bats
# Further checks of the data that releases stored: migrations and old copies.
# bats file_tags=full
load ../../lib/cluster
load ../../lib/clock
load ../../lib/recovery
load ../../lib/resp
load ../../fixtures/fixtures

setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  stop_background
  fixture_down
}

# count_of NAME SERVER...: the sum of a figure in their status.
count_of() {
  local name
  for name in "${@:2}"; do "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/$name.sock" status; done |
    jq -s --arg name "$1" '[.[].counts[] | select(.name == $name).value] | add'
}
count_is() { [ "$(count_of "$2" "${@:3}")" = "$1" ]; }
count_is_positive() { (($(count_of "$@") > 0)); }

# --- the clock -------------------------------------------------------------------------------------------------------

opens_later() {
  fixture_unpack "$1"
  with_clock +4100d fixture_up
  with_clock +4100d check_fixture
}

@test "every fixture opens after every retention period and certificate has expired" {
  need_faketime
  each_release 0.1.0 opens_later
}

# --- migrations ------------------------------------------------------------------------------------------------------

survives_kills() {
  local round
  fixture_unpack "$1"
  RANDOM=${SEED:-1}
  for round in 1 2 3 4; do
    server start m{1..3} p{1..3} r{1..3} --no-wait
    cluster_env
    # The first rounds interrupt the start, and the others the background work on the indexes.
    if ((round > 2)); then server up; fi
    sleep "$((RANDOM % 150))e-3"
    server kill p{1..3} m{1..3} r{1..3}
  done
  fixture_up
  check_format
  check_tables
  check_writes
  check_upgrade
  check_replicas
}

@test "every fixture survives kills of all daemons during its recovery and its upgrade" { each_release 0.1.0 survives_kills; }

@test "the index of 0.1.0 gets checksums" {
  fixture_up 0.1.0
  check_upgrade
  check_replicas
  partc get push k107 --direct primary/p1
  server kill r1 p1
  partd verify --data-dir primary/p1
  overwrite primary/p1/index/data.mdb 'push 107 stage' 'push 107 STAGE'
  run -1 partc get push k107 --direct primary/p1
  assert_output --partial 'wrong checksum'
}

# Overwriting the damaged record would leave the stored hash wrong, unless the migration has computed it again.
@test "adding checksums corrects a content hash that undetected damage has left wrong" {
  fixture_unpack 0.1.0
  overwrite primary/p1/index/data.mdb 'push 107 stage' 'push 107 STAGE'
  server start m{1..3} r{1..3} --no-wait
  server start p{1..3} -- --scrub-rate-kib=0
  fixture_up
  check_upgrade
  partc put push k107 new --level all
  verified push --quick
}

@test "the index of 0.4.0 takes sorted runs under load, with kills" {
  local writer
  fixture_up 0.4.0
  zkctl table create busy --replication quorum --keyspace hash --buckets 4
  background load.log partc bench put busy --connections 4 --records 3000 --rate 2000 --duration 600s --keep-going \
    --history history
  writer=$SPAWN_PID
  for _ in 1 2 3 4 5; do
    server kill p1
    server start p1 -- --runs-from-mib=0
    for table in push quorum; do partc load "$table" "expected/3/$table.jsonl" --timeout 60s; done
    wait_for 30 count_is_positive index_run_bytes p1
  done
  kill -INT "$writer"
  wait "$writer" || true
  verified busy
  "$TEST_LIB/acked.py" <(partc scan busy --json) history
  check_tables
  check_replicas
}

@test "the records of 0.7.0 enter the expiry index, and expired ones are deleted without a read" {
  local table lasting=0
  fixture_up 0.7.0
  # Each Redis table has four keys that expire in the year 2100.
  for table in $(fixture_tables); do
    if [[ $table == redis* ]]; then n=4; else n=$(grep -c expires_ms "expected/3/$table.jsonl"); fi
    lasting=$((lasting + n))
  done
  zkctl table drop unfinished --accept-loss
  wait_for 90 count_is "$lasting" records_with_ttl p1
  wait_for 60 count_is 0 expiry_unindexed_extents p1 p2 p3
  server stop r1 p1
  partd verify --data-dir primary/p1
}

@test "Redis values are unchanged when their table gets a newer redis_format and they are written again" {
  local table
  fixture_up 0.8.0
  partc put --escaped redis1 '%FF%FERESP' reserved
  run -4 zkctl table set redis1 redis_format 4
  partc delete --escaped redis1 '%FF%FERESP' --stored
  zkctl table set redis1 redis_format 4
  for table in redis1 redis2 redis3; do
    wait_for 60 has_definition "$table" redis_format=4
    has_stage 3 "$table"
  done
  check_writes
  for table in redis1 redis2 redis3; do has_stage 3 "$table"; done
  # One owner record for each collection in pages: the large and the medium ones.
  assert_equal "$(partc scan --escaped redis1 --prefix '%FF%FERESPo' --json | wc -l)" 8
}

# --- backups, archives and mirrors -----------------------------------------------------------------------------------

restores_in_new_cluster() {
  local table
  fixture_unpack "$1"
  CLUSTER_DIR=$PWD/new
  cluster_up --servers 1 --mdservers 1
  for dir in backups/* backup-all archive; do partc backup --verify "$dir"; done
  partc restore backup-all --replicas 1 --verify
  for table in $(fixture_tables); do has_stage 2 "$table"; done
}

@test "every set of backups restores whole in a new cluster" { each_release 0.5.0 restores_in_new_cluster; }

continues_copies() {
  local kind=incremental
  fixture_up "$1"
  check_replicas
  if dpkg --compare-versions "$1" lt 1.0.0; then kind=full; fi # those backups have format 1
  partc backup push-hash backups/push-hash --json | jq -e --arg kind $kind '.kind == $kind'
  grep -x 'cantle-backup: 2' backups/push-hash/000003.manifest
  restores 3 push-hash backups/push-hash
  restores 1 push-hash backups/push-hash --backup 1
  [ -d archive ] || return 0
  partc archive archive push quorum --once
  restores 2 quorum archive --table quorum --at "$(<expected/2/instant)"
  restores 3 quorum archive --table quorum
  zkctl table drop unfinished --accept-loss
  partc backup --all backup-all --keep 0s
  assert_not_exists backup-all/000001.segment
  restores 3 quorum-hash backup-all --table quorum-hash
}

@test "old backups and archives continue, and are pruned" { each_release 0.4.0 continues_copies; }

@test "backups of 0.5.0, which name no cluster, warn if no table continues, and pruning keeps their last state" {
  fixture_unpack 0.5.0
  CLUSTER_DIR=$PWD/new
  cluster_up --servers 1 --mdservers 1
  zkctl table create quorum
  run -0 partc backup --all backup-all --keep 0s
  assert_output --partial 'may be from another cluster'
  assert_not_exists backup-all/000001.segment
  restores 2 quorum backup-all/quorum.final-000002 --replicas 1
}

changes_roles() {
  local lost=0 keys='lost mirrored new'
  # Later releases copy the primary's last writes before they fail over.
  if dpkg --compare-versions "$1" lt 1.0.0; then lost=1 keys='mirrored new'; fi
  fixture_up "$1"
  standby_up
  mirror switchover mirror
  on_standby has_stage 3 quorum-hash
  on_standby partc put quorum promoted value
  run -75 partc put quorum demoted value

  mirror failback detached --json | jq -e ".lost_records == $lost"
  assert_equal "$(partc scan detached -o name | xargs)" "$keys"

  mirror failover switched
  partc put switched new value
  assert_equal "$(partc scan switched --json | jq -r '.key, .expires_ms != null' | xargs)" 'mirrored false new true'
}

@test "old mirrors switch over, fail back, and fail over with the table's options" { each_release 0.5.0 changes_roles; }

# --- features of later formats ----------------------------------------------------------------------------------------

@test "a cluster of 0.1.0 takes TTLs, watches and transactions as soon as it has started" {
  fixture_up 0.1.0
  partc put push expiring value --ttl 1h
  partc watch push --until-synced
  partc txn --timeout 60s <<<'[{"get": {"table": "quorum", "key": "n"}}, {"incr": {"table": "quorum", "key": "n"}}]'
  assert_equal "$(partc get quorum n)" 1
}

@test "a gateway reads several keys of a 0.8.0 table without a coordinator" {
  reads_directly() {
    [ "$(URL=$RESP_URL cli mget counter stage3 | xargs)" = '6 v' ] && count_is_positive txn_get_keys p1 p2 p3
  }
  fixture_up 0.8.0
  resp_up --table redis3-slots --timeout 60s
  wait_for 60 reads_directly
}
