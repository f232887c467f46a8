#!/usr/bin/env bats
# Backups of format 2: skipping, resuming and staging.
load ../../lib/cluster
load ../../lib/rclone
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 3 --mdservers 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  stop_background
  [ -z "${MOUNTED:-}" ] || umount -l "$MOUNTED"
  cluster_diagnose
  drop_tables
}

# fill MODE COUNT BYTES [FLAGS of table create]: creates the table t with incompressible values.
fill() {
  zkctl table create t --replication "$1" "${@:4}"
  head -c $(($2 * $3 * 3 / 4)) /dev/urandom | base64 -w "$3" | awk '{ printf "k%04d\t%s\n", NR - 1, $0 }' >input
  partc load t input --format tsv
  verified t
}
four_partitions() {
  printf 'k%04d\n' 100 200 300 >points
  fill "$1" 400 10000 --points points
}
# back_up DIR [FLAGS]: sets REPORT to the kind and the counts, and SCANNED to the records that it read from the table.
back_up() {
  partc backup t "$@" --backup-range-mib "${RANGE_MIB:-1}" --progress --json >report 2>log || { cat log && return 1; }
  REPORT=$(jq -r '"\(.kind) \(.records) \(.puts) \(.deletes)"' report)
  SCANNED=$(grep -oP 'read \K\d+(?= records)' log | tail -n 1)
}
restores() {
  partc restore "$@" --as copy --verify
  cmp <(contents t) <(contents copy)
  zkctl table drop copy --accept-loss
}
has_expired() { ! partc get t "$1"; }
# range_file DIR N: the newest file of the Nth range in the first backup.
range_file() { awk -v n="$2" -v dir="$1" '/^ranges:/ { split($(n + 1), f, "[,-]"); print dir "/000001-" f[4] ".zst" }' "$1/000001.manifest"; }
damage() { printf damaged | dd of="$1" bs=1 seek=100 conv=notrunc status=none; }
# small_staging SIZE: mounts a file system for TMPDIR on $MOUNTED. With under 4 GiB free, a backup reads ahead only into
# its 16 MiB of memory, however slow the servers are.
small_staging() {
  mkdir staging
  mount -t tmpfs -o "size=$1" tmpfs staging || skip "cannot mount a tmpfs here"
  MOUNTED=$PWD/staging
}

# A remote on the local disk. rclone logs each call in `calls`, and runs the script `hook` first if there is one.
local_remote() {
  command -v rclone || skip "needs rclone"
  export RCLONE_CONFIG=$PWD/rclone.conf
  printf '%s\n' '[store]' 'type = alias' "remote = $PWD/objects" >"$RCLONE_CONFIG"
  mkdir bin objects
  cat >bin/rclone <<END
#!/bin/sh
echo "\$*" >>"$PWD/calls"
[ ! -e "$PWD/hook" ] || sh "$PWD/hook" "\$*" </dev/null >>"$PWD/hook.log" 2>&1 || { echo '403 Forbidden' >&2; exit 1; }
exec "$(command -v rclone)" "\$@"
END
  chmod +x bin/rclone
  PATH=$PWD/bin:$PATH
}
# at_upload N COMMAND: runs the command before the Nth data file from now is published. If it fails, so does the upload.
at_upload() {
  cat >hook <<END
unset TMPDIR
case "\$1" in moveto*.zst*) echo >>"$PWD/uploads" ;; *) exit 0 ;; esac
[ "\$(wc -l <"$PWD/uploads")" -lt $1 ] || { $2; }
END
  : >uploads
}
# overflow_at_upload N: at that upload, writes 40 MB to 400 keys and waits until the backup has dropped them.
overflow_at_upload() {
  head -c 30000000 /dev/urandom | base64 -w 100000 | awk '{ print "w" NR "\t" $0 }' >writes
  at_upload "$1" "rm '$PWD/hook'; partc load t '$PWD/writes' --format tsv &&
    timeout 50 sh -c 'until grep -q \"do not fit\" \"$PWD/log\"; do sleep 0.1; done'"
}

@test "an incremental backup of a quorum table reads only its changes" {
  four_partitions quorum
  back_up dir --verify
  assert_equal "$REPORT, $SCANNED" 'full 400 400 0, 400'
  back_up dir --verify
  assert_equal "$REPORT, $SCANNED, $(jq .bytes report)" 'incremental 400 0 0, 0, 0'
  contents t >before
  partc put t k0150 changed --ttl 1d
  partc delete t k0399
  back_up dir --verify
  assert_equal "$REPORT, $SCANNED" 'incremental 399 1 1, 0'
  restores dir
  partc restore dir --backup 2 --as earlier
  cmp before <(contents earlier)
}

# bats test_tags=full
@test "an incremental backup follows expiry, splits, merges, failovers and a restore" {
  four_partitions quorum
  partc put t brief v --ttl 3s
  back_up dir
  partc delete t k0001
  splitter split t key:k0001 --at k0050
  partc put t k0060 after-split
  splitter merge t key:k0200 key:k0300
  partc delete t k0301
  server kill p1
  server start p1
  wait_for 30 has_expired brief
  back_up dir
  assert_equal "${REPORT%% *}, $SCANNED" 'incremental, 0'
  restores dir
  zkctl table drop t --accept-loss
  partc restore dir --backup 1
  back_up dir
  assert_equal "$REPORT" 'full 400 400 0'
}

# bats test_tags=full
@test "only the changed partition is scanned if its changes exceed a range" {
  four_partitions quorum
  back_up dir
  partc delete t k0100
  for key in k0110 k0120; do incompressible 1000000 | partc put t $key -; done
  for _ in 1 2 3; do incompressible 1000000 | partc put t k0130 -; done
  back_up dir --verify
  assert_equal "$REPORT, $SCANNED" 'incremental 399 3 1, 99'
  restores dir
}

# bats test_tags=full
@test "a push partition is skipped only while all its replicas are unchanged" {
  four_partitions push
  back_up dir
  back_up dir
  assert_equal "$REPORT, $SCANNED" 'incremental 400 0 0, 0'
  partc delete t k0250
  verified t
  back_up dir --verify
  assert_equal "$REPORT, $SCANNED" 'incremental 399 0 1, 99'
  # The write stays on one replica.
  server stop r1 r2 r3
  partc put t k0005 single --level one
  back_up dir
  server start r1 r2 r3
  assert_equal "$REPORT, $SCANNED" 'incremental 399 1 0, 100'
  verified t
  server stop p3
  back_up dir
  server start p3
  assert_equal "$SCANNED" 399
  verified t
  restores dir
}

# bats test_tags=full
@test "a partition larger than the staging space is backed up and restored through rclone" {
  local_remote
  small_staging 4m
  fill quorum 800 10000
  TMPDIR=$MOUNTED run ! partc backup t rclone:store:whole
  assert_output --partial 'No space'
  TMPDIR=$MOUNTED back_up rclone:store:dir --verify
  : >calls
  TMPDIR=$MOUNTED back_up rclone:store:dir --verify
  # The previous manifest, and each range once.
  assert_equal "$(grep -cE '^(cat|copy) ' calls)" $((1 + $(find objects/dir -name '*.zst' | wc -l)))
  awk -F '\t' '{ print $1 "\t" substr($2, 2) }' input | partc load t --format tsv
  TMPDIR=$MOUNTED back_up rclone:store:dir --verify
  assert_equal "$REPORT" 'incremental 800 800 0'
  TMPDIR=$MOUNTED restores rclone:store:dir
}

# bats test_tags=full
@test "a failed backup resumes within a partition, with the changes since the failure" {
  local_remote
  fill quorum 600 10000
  at_upload 4 false
  run -1 partc backup t rclone:store:dir --backup-range-mib 1
  run -3 partc restore rclone:store:dir --as never
  partc delete t k0001
  partc put t k0002 changed
  at_upload 3 'partc put t k0003 during'
  back_up rclone:store:dir --verify
  grep 'resuming backup 1' log
  ((SCANNED > 200 && SCANNED < 300))
  jq -e '.backup == 1 and .records == 599 and .consistent' report
  assert_equal "$(find objects/dir -name '0*' | wc -l)" $(($(grep ^ranges: objects/dir/000001.manifest | grep -o ,1- | wc -l) + 1))
  restores rclone:store:dir
}

# bats test_tags=full
@test "a killed backup of two tables resumes and holds whole transactions" {
  local_remote
  start_bank
  head -c 3000000 /dev/urandom | base64 -w 10000 | awk '{ print "b" NR "\t" $0 }' |
    partc load right --format tsv
  at_upload 4 "touch '$PWD/blocked'; while [ -e '$PWD/hook' ]; do sleep 0.1; done"
  background backup.log partc backup --all rclone:store:all --backup-range-mib 1
  wait_for 120 test -e blocked
  crash "$SPAWN_PID"
  rm hook
  run -0 partc backup --all rclone:store:all --backup-range-mib 1 --verify
  assert_output --partial 'resuming backup 1 of table left'
  assert_output --partial 'resuming backup 1 of table right'
  for table in left right; do partc restore objects/all --table $table --as ${table}1; done
  assert_total left1 right1
  partc backup --all objects/all
  for table in left right; do partc restore objects/all --table $table --as ${table}2; done
  assert_total left2 right2
}

# bats test_tags=full
@test "a push partition keeps its snapshot during a slow upload, and is read again if that is lost" {
  local_remote
  small_staging 100m
  local RANGE_MIB=8
  fill push 6000 10000 --replicas 1 --servers p1 # much more than is read ahead
  contents t >before
  at_upload 1 "rm '$PWD/hook'; partc put t k0000 late && partc put t k5999 late && sleep 13"
  TMPDIR=$MOUNTED back_up rclone:store:slow
  assert_equal "$SCANNED" 6000
  partc restore objects/slow --as slow
  cmp before <(contents slow)
  at_upload 1 "rm '$PWD/hook'; partc delete t k0000 && partc delete t k5999 && cantle-local stop p1 && cantle-local start p1"
  TMPDIR=$MOUNTED back_up rclone:store:lost
  ((SCANNED > 6000))
  jq -e '.records == 5998' report
  restores objects/lost
}

# bats test_tags=full
@test "a quorum partition continues where its snapshot was lost" {
  local_remote
  small_staging 100m
  local RANGE_MIB=4
  fill quorum 3600 10000 --replicas 1 --servers p1 # much more than is read ahead
  at_upload 1 "rm '$PWD/hook'; partc delete t k0000 && cantle-local stop p1 && cantle-local start p1 && partc put t z v"
  TMPDIR=$MOUNTED back_up rclone:store:dir
  assert_equal "$SCANNED" 3601 # z is only in the second snapshot
  jq -e '.records == 3600 and .consistent' report
  restores objects/dir
}

# bats test_tags=full
@test "damage is found by a check, and replaced before the last other backup is pruned" {
  four_partitions quorum
  partc backup --all dir --verify
  partc backup --all dir --verify --full --backup-range-mib 1 --json | jq -e '.kind == "full"'
  damage "$(find dir/t -name '000002-*' | head -n 1)"
  run -2 partc backup --verify dir
  run -0 partc backup --all dir --verify --keep 0s
  assert_output --partial 'is damaged'
  assert_not_exists dir/t/000001.manifest
  restores dir
  partc backup --all dir --full --keep 0s
  run -0 find dir/t -name '0*' ! -name '000004*'
  assert_output ''
  restores dir
}

@test "a backup replaces missing, truncated and changed files of earlier ones" {
  four_partitions quorum
  back_up dir --verify
  rm "$(range_file dir 1)"
  truncate -s 0 "$(range_file dir 2)"
  damage "$(range_file dir 4)"
  partc put t k0250 changed
  back_up dir --verify
  grep 'replaces 3 damaged ranges' log
  ((SCANNED > 250 && SCANNED < 300))
  restores dir
  run -2 partc backup --verify dir --json
  assert_equal "$(grep '^{"backup' <<<"$output" | jq -r .state | xargs)" 'unusable ok'
}

# bats test_tags=full
@test "a push table's remote backup replaces damaged files and manifests" {
  local fault
  local_remote
  four_partitions push
  for fault in rm 'truncate -s -1' damage; do
    rm -rf objects/dir
    back_up rclone:store:dir
    $fault "$(range_file objects/dir 2)"
    back_up rclone:store:dir
    grep 'replaces 1 damaged range ' log
    restores rclone:store:dir
  done
  damage objects/dir/000002.manifest
  back_up rclone:store:dir
  grep 'taking a full backup' log
  restores objects/dir
}

# bats test_tags=full
@test "with --reread-within, files are checked by size, read in turns, and replaced whenever damage shows" {
  local RANGE_MIB=4
  fill quorum 4000 10000 --replicas 1 # 30 MB in 10 ranges, of which a backup reads 16 MiB
  back_up first --verify
  # start N COMMAND: copies the first backup to dir, and applies the command to the file of the Nth range.
  start() { rm -rf dir && cp -r first dir && "${@:2}" "$(range_file dir "$1")"; }
  replaces() { back_up dir --reread-within "${1:-7d}" && grep 'replaces 1 damaged range ' log && restores dir; }
  start 9 truncate -s -1
  replaces
  start 9 damage
  replaces 0s
  start 9 damage
  back_up dir --reread-within 7d
  grep 'checked 6 earlier ranges' log
  replaces
  start 9 damage
  partc put t k3500 changed
  replaces
  grep 'starting again' log
}

# bats test_tags=full
@test "damage that only the check before pruning finds is replaced" {
  fill quorum 4000 10000 --replicas 1
  partc backup --all dir
  partc backup --all dir --full --backup-range-mib 4 --verify
  damage "dir/t/000002-$(awk '/^ranges:/ { split($10, f, "[,-]"); print f[4] }' dir/t/000002.manifest).zst"
  run -0 partc backup --all dir --keep 0s --reread-within 7d
  assert_output --regexp 'cannot prune.*starting again'
  assert_not_exists dir/t/000001.manifest
  restores dir
}

# bats test_tags=full
@test "an archive builds on ranges, repairs them, and saves a dropped table in them" {
  four_partitions quorum
  zkctl table create other --replication push
  partc archive log --once --backup-range-mib 1
  partc delete t k0007
  partc put other k v
  partc archive log --once
  restores log --table t
  damage "$(find log/t -name '000001-*' | head -n 1)"
  partc archive log --once
  restores log --table t
  partc put t k0008 last
  partc archive log --once --backup-every 0s
  contents t >before
  zkctl table drop t --accept-loss
  for _ in 1 2; do partc archive log --once --backup-every 0s --keep 0s; done
  grep -x 'cantle-backup: 2' log/t.final-*/000001.manifest
  assert_equal "$(ls log/t)" ''
  partc archive log --verify
  partc restore log --table t
  cmp before <(contents t)
}

# bats test_tags=full
@test "records that a repair has discarded leave the next incremental backup" {
  zkctl table create t --replication quorum --replicas 1 --servers p1
  printf 'a\tfirst\naccount\tbalance=1000\nz\tlast\n' | partc load t - --format tsv --no-header
  verified t
  back_up dir
  corrupt_index p1 balance=1 balance=9
  run -0 partc repair t --accept-loss
  assert_output --partial 'discarded the damaged records'
  back_up dir
  assert_equal "$REPORT, $SCANNED" 'incremental 2 0 1, 2'
  restores dir
  partc repair t --accept-loss
  back_up dir
  assert_equal "$REPORT, $SCANNED" 'incremental 2 0 0, 0'
}

# bats test_tags=full
@test "a backup stops when concurrent writes fill a third of the staging space, and resumes" {
  local_remote
  small_staging 60m
  fill quorum 300 10000 --replicas 1
  overflow_at_upload 2
  TMPDIR=$MOUNTED run ! back_up rclone:store:dir
  assert_output --partial "need more than 20 MiB of temporary files, a third of the free space in $MOUNTED"
  TMPDIR=$MOUNTED run -0 partc backup t rclone:store:dir --backup-range-mib 16
  assert_output --partial 'resuming backup 1'
  restores objects/dir
}

# bats test_tags=full
@test "a resumed backup reads new keys first, although all partitions have changed" {
  local_remote
  four_partitions quorum
  local first_unread=() key
  for _ in 1 2 3; do
    at_upload 2 false
    run ! back_up rclone:store:dir
    first_unread+=("$(grep -oP '^unread: \K\w*' objects/dir/000001.progress)")
    for key in k0001 k0101 k0201 k0301; do incompressible 1000000 | partc put t $key -; done
  done
  printf '%s\n' "${first_unread[@]}" | LC_ALL=C sort --check --unique
  rm hook
  back_up rclone:store:dir --verify
  restores objects/dir
}

# bats test_tags=full
@test "a backup that has read every key finishes from the journals when the writes do not fit" {
  local_remote
  small_staging 60m
  local RANGE_MIB=2
  four_partitions quorum
  # The overflow comes with the last range of a full backup, and then with the first range of a rescan.
  overflow_at_upload 2
  TMPDIR=$MOUNTED back_up rclone:store:dir --verify
  grep 'do not fit' log
  jq -e '.records == 800 and .consistent' report
  restores objects/dir
  awk -F '\t' '{ print $1 "\t" substr($2, 2) }' input | partc load t --format tsv
  partc delete t k0399
  overflow_at_upload 1
  TMPDIR=$MOUNTED back_up rclone:store:dir
  grep 'do not fit' log
  ((SCANNED < 399))
  restores objects/dir
  back_up objects/dir
  assert_equal "$REPORT, $SCANNED" 'incremental 799 0 0, 0'
}

# bats test_tags=full
@test "the unfinished backup of a dropped table is pruned when it is old enough" {
  local_remote
  zkctl table create other --replication quorum
  fill quorum 400 10000
  at_upload 3 false
  run -1 partc backup --all rclone:store:all --backup-range-mib 1
  rm hook
  zkctl table drop t --accept-loss
  partc backup --all rclone:store:all --keep 1h
  assert_file_exists objects/all/t/000001.progress
  partc backup --all rclone:store:all --keep 0s
  assert_equal "$(find objects/all -path '*/t/*')" ''
  partc backup --verify objects/all
}

# bats test_tags=full
@test "every 32nd backup is a full one" {
  fill quorum 4 100
  back_up dir
  for n in {2..32}; do
    partc put t k0000 "$n"
    partc backup t dir --json | jq -e '.kind == "incremental"'
  done
  restores dir
  back_up dir
  assert_equal "$REPORT" 'full 4 4 0'
}
