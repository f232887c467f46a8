#!/usr/bin/env bats
# Backups and archives are never silently wrong: identities, storage errors, outages and pruning.
load ../../lib/cluster
load ../../lib/recovery

setup_file() { cluster_up --servers 1 --mdservers 1; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  table t
}
teardown() {
  stop_background
  [ ! -d other ] || cantle-local --dir other down
  cluster_diagnose
  drop_tables
}

table() { zkctl table create "$1" --replication "${2:-quorum}" --replicas 1 && partc put "$1" k first; }
checkpoint() { partc archive dir --once --json "$@" | jq -er .instant; }

@test "pruning keeps the last state of a dropped or recreated table until it is deleted" {
  local last
  table gone
  checkpoint
  partc put t k last
  last=$(checkpoint)
  drop_tables
  table t
  run -0 partc backup --all dir --keep 0s
  assert_output --partial dir/gone.final-000002
  assert_equal "$(cd dir && echo *.segment gone/* t/*.zst | sed 's/-[0-9]*//')" '000003.segment gone/* t/000002.zst'
  assert_equal "$(partc archive dir --verify --json | jq -sc 'map(.directory)')" \
    '["dir/gone.final-000002","dir/t.final-000002",null]'
  partc restore dir --table gone
  partc restore dir --table t --at "$last" --as old
  partc restore dir --table t --as new
  assert_equal "$(partc get gone k) $(partc get old k) $(partc get new k)" 'first last first'
  rm -r dir/*.final-*
  partc archive dir --verify
}

@test "an archiver that finds its newest instant unrestorable takes a new backup" {
  checkpoint
  partc put t k second
  checkpoint
  truncate -s 5 dir/t/000001*.zst
  run -0 partc archive dir --once
  assert_output --partial 'cannot be restored'
  partc restore dir --as copy
  assert_equal "$(partc get copy k)" second
}

# bats test_tags=full
@test "a killed restore resumes after an idle archiver has replaced its segment" {
  local instant
  drain() { "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" drain "{\"on\": $1}"; }
  checkpoint t
  instant=$(checkpoint t)
  zkctl table create copy --replication push --replicas 1
  wait_for 30 partc count copy
  drain true
  background restore.log partc restore dir --as copy
  wait_for 60 has_finding restore-incomplete
  crash "$SPAWN_PID"
  drain false
  checkpoint t
  assert_not_exists dir/000003.segment
  run -0 partc restore dir --as copy --at "$instant" --verify
  assert_output --partial resuming
  assert_output --partial "$instant"
}

# bats test_tags=full
@test "a running archiver reports and repairs a lost segment" {
  background archive.log partc archive dir t --interval 100ms --job log
  wait_for 60 test -e dir/000002.segment
  rm dir/000001.segment
  wait_for 60 has_finding job-gap
  wait_for 60 partc restore dir --as copy
  crash "$SPAWN_PID"
  grep '000001.segment is missing' archive.log
  zkctl jobs --remove log
}

# bats test_tags=full
@test "every failed file system call is reported, and leaves the archive intact" {
  local command at closes=0
  ! ldd "$(command -v partc)" | grep -q 'lib[at]san' || skip "needs a build without sanitizers"
  gcc -shared -fPIC -o faults.so "$TEST_LIB/storage_faults.c"
  partc backup --all good
  partc put t k second
  for command in 'backup --all --full' 'archive --once --backup-every 0s' 'backup --all --backup-range-mib 1'; do
    for ((at = 1; ; at++)); do
      rm -rf dir fault
      cp -r good dir
      # shellcheck disable=SC2086  # several words
      run env LD_PRELOAD="$PWD/faults.so" STORAGE_FAULT_DIR="$PWD/dir" STORAGE_FAULT_AT="$at" STORAGE_FAULT_LOG=fault \
        STORAGE_FAULT_CALLS=pread,pwrite,fsync,close,readdir,unlink partc $command dir --keep 0s
      [ -e fault ] || break
      # The second close of a file follows one that was checked.
      if grep -q ^close fault && ((++closes % 2 == 0)); then continue; fi
      assert_output --partial 'Input/output error'
      ((status != 0)) || assert_output --partial 'taking a new backup'
      partc archive dir --verify >/dev/null
    done
    assert_success
    ((at > 30))
  done
}

# bats test_tags=full
@test "the directories of one cluster refuse another, even if their newest file is damaged" {
  local command
  partc backup t single
  for _ in 1 2; do partc backup --all dir; done
  truncate -s 5 dir/000002.segment
  cantle-local --dir other up --servers 1 --mdservers 1
  CANTLE_COORD=file://$PWD/other/coord table t
  for command in 'backup t single --full' 'backup --all dir' 'archive dir'; do
    # shellcheck disable=SC2086  # several words
    run -4 partc $command --coord "file://$PWD/other/coord"
    assert_output --partial 'another cluster'
  done
}

# bats test_tags=full
@test "outages and push tables are named" {
  table idle push
  verified idle
  checkpoint
  "$TEST_LIB/segments.py" extend dir 10
  rm dir/00000[3-9].segment dir/000010.segment
  partc put t k second
  checkpoint
  assert_equal "$(partc archive dir --list --json | jq -r '"\(.table):\(.instants):\(.consistent)"' | xargs)" \
    'idle:3:false t:2:true t:1:true'
  run -3 partc restore dir --at '60s ago' --table t --as copy
  run -0 partc restore dir --at-or-before '60s ago' --table t --as copy
  assert_output --partial 'has an outage'
  run -0 partc restore dir --at '60s ago' --table idle --as idle-copy
  assert_output --partial 'is a push table'
  refute_output --partial outage
}

# bats test_tags=full
@test "root's files get the owner of the directory, and partial files are removed" {
  ((EUID == 0)) || skip "needs root"
  mkdir dir
  chown nobody: dir
  partc backup --all dir
  touch dir/.cantle-123 dir/t/.cantle-456 outside
  ln -sf "$PWD/outside" dir/t/.lock
  checkpoint --backup-every 0s
  assert_equal "$(find dir outside ! -user nobody ! -type l)" outside
}

@test "a period without a unit is refused before anything is removed" {
  local command
  for command in 'partc backup --all dir --keep' 'partc archive dir --once --keep' 'partc archive dir --once --backup-every' \
    'partc backup t dir --reread-within' 'partc backup t dir --job j --max-age' 'routegen watch --dead-timeout' \
    'routegen watch --hold-down' 'zkctl cert renew --within' 'zkctl cert ca --valid' 'zkctl table set t ttl' \
    'zkctl table set t tombstone_grace'; do
    # shellcheck disable=SC2086  # several words
    run -64 timeout 20 $command 7
    assert_output --partial 'has no unit; write 7d for days'
  done
  run -64 zkctl table create u --option ttl=30
  run -64 partc backup --all dir --keep 0
  assert_not_exists dir
  zkctl table set t tombstone_grace 0
  partc put t k v --ttl 600 --timeout 5
}

@test "only the owner can read backups, unless their directory is setgid" {
  umask 002
  partc backup --all dir
  partc archive log --once
  assert_equal "$(find dir log -perm /077 ! -name .lock)" ''
  mkdir -m 2770 shared
  partc backup --all shared/dir
  assert_equal "$(find shared/dir ! -name .lock -printf '%m\n' | sort -u | xargs)" '2750 640'
}
