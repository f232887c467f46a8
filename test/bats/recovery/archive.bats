#!/usr/bin/env bats
# One instant across partitions and tables: consistent scans, backup --all, partc archive and restore --at.
# bats file_tags=san
load ../../lib/cluster
load ../../lib/clock
load ../../lib/recovery

setup_file() { CANTLE_METRICS_LISTEN=127.0.0.1:0 cluster_up --servers 4 --mdservers 1; }
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  stop_background
  cluster_diagnose
  drop_tables
}

fill() {
  zkctl table create "$@"
  records input 300
  partc load "$1" input --format tsv
}
# Stores an instant in the archive `dir` and prints it.
checkpoint() { partc archive dir --once --json "$@" | jq -er .instant; }
archived_past() {
  partc archive dir --list --json | jq -es --arg time "$1" 'group_by(.table) | length >= 2 and all(.[-1].to > $time)'
}
utc_now() { date -u +%FT%T.%3NZ; }

@test "a consistent scan shows all partitions as they were when it began" {
  local value n
  seq -f 'k%.0f' 11 40 >points
  zkctl table create q --replication quorum --points points --servers p1 --replicas 1
  value=$(head -c 10000 /dev/zero | tr '\0' x)
  for n in {10..49}; do printf 'k%d\t%s\n' "$n" "$value"; done >old
  partc load q old --format tsv
  mkfifo pipe
  background scan.log bash -c 'exec partc scan q --consistent -o tsv >pipe'
  exec 7<pipe
  read -r -u 7 _
  partc batch q --format tsv --per-partition <<<$'k38\tnew\nk50\tnew'
  cut -f 1,2 <&7 | cmp - <(tail -n +2 old)
  exec 7<&-
  assert_equal "$(partc dump q --consistent --format tsv --begin k37 --end k39 --reverse | cut -c 1-7 | xargs)" 'k38 new k37 xxx'
}

# bats test_tags=full
@test "backups and archived instants have the right total under transfers, kills, a split and a move" {
  local times=() time n=0
  start_bank
  background archive.log partc archive dir left right --interval 200ms
  wait_for 60 archived_past 0
  background faults.log bash -c 'splitter split left key:a10 --at a20 && cantle-local kill p2 && cantle-local start p2 &&
    zkctl node replace p1 p4 --table left; echo $? >faults'
  until [ -s faults ] && ((${#times[@]} >= 2)); do
    times+=("$(partc backup --all sets --json | jq -ers 'map(.instant) | unique | select(length == 1)[0]')")
    if ((${#times[@]} == 1)); then
      crash "${STARTED[1]}"
      background archive2.log partc archive dir left right --interval 200ms
    fi
  done
  assert_equal "$(<faults)" 0
  touch stop
  wait "$BANK"
  wait_for 60 archived_past "$(utc_now)"
  for time in "sets ${times[0]}" "sets ${times[-1]}" "dir ${times[0]}" "dir ${times[${#times[@]} / 2]}" "dir now"; do
    n=$((n + 1))
    partc restore "${time% *}" --at-or-before "${time#* }" --table left --as "l$n" --replicas 1 --json >restored
    partc restore "${time% *}" --at "$(jq -r .instant restored)" --table right --as "r$n" --replicas 1
    assert_total "l$n" "r$n"
  done
  assert_equal "$(contents l5 && contents r5)" "$(contents left && contents right)"
}

@test "records deleted by prefix and a dropped table are restored to a time before" {
  local mode before
  for mode in quorum push; do fill "$mode" --replication "$mode"; done
  zkctl table create places --replication quorum --keyspace space:2
  checkpoint
  partc put places berlin v --point 13.4,52.5 --ttl 1h
  for mode in quorum push; do partc put "$mode" k0000120 changed --ttl 1h --level majority; done
  for mode in quorum push places; do contents "$mode" >"$mode.expected"; done
  verified push
  before=$(checkpoint)
  for mode in quorum push; do partc delete "$mode" --prefix k00001; done
  verified push
  zkctl table drop places --accept-loss
  checkpoint
  for mode in quorum push; do
    run -0 partc restore dir --table "$mode" --at "$before" --prefix k00001 --as "$mode-undo" --verify --json
    assert_equal "$(jq -r '"\(.records) \(.instant)"' <<<"$output")" "100 $before"
    partc restore dir --table "$mode" --as "$mode-now"
    assert_equal "$(partc count "$mode-now")" 200
    partc dump "$mode-undo" | partc load "$mode"
    contents "$mode" | cmp - "$mode.expected"
  done
  run -3 partc restore dir --table places --at '0s ago'
  partc restore dir --table places --at-or-before '0s ago'
  contents places | cmp - places.expected
  run -3 partc restore dir --at '1d ago'
  run -64 partc restore dir --at '2026-03-01 14:05'
  assert_output --partial 'has no zone'
  run -64 partc restore dir --as one
  assert_output --partial 'table places did not exist'
}

# bats test_tags=full
@test "a damaged segment is refused by name before anything is written" {
  local damage first
  fill t --replication quorum
  first=$(checkpoint)
  for damage in 1 2; do partc put t k "$damage"; checkpoint; done
  mv dir good
  for damage in 'printf damage | dd of=000002.segment bs=1 seek=20 conv=notrunc' 'truncate -s -1 000002.segment' \
    'rm 000002.segment' 'cp 000003.segment 000002.segment' 'rm 000003.segment && echo >>000002.segment'; do
    rm -rf dir
    cp -r good dir
    (cd dir && eval "$damage")
    run -2 partc restore dir --as never
    assert_output --partial dir/000002.segment
    run -2 partc archive dir --verify
    assert_line --regexp "^t +$first +$first +1$"
  done
  run -3 zkctl table show never
  partc restore dir --at "$first" --as early
  run -0 partc archive dir t --once
  assert_output --partial 'copied again'
  partc restore dir --as healed
  assert_equal "$(partc get healed k)" 2
}

# bats test_tags=full
@test "pruning keeps the newest state restorable, and a full target harms nothing" {
  local n
  fill t --replication quorum
  for n in 1 2 3; do partc put t k "$n"; checkpoint --backup-every 0s --keep 0s; done
  assert_not_exists dir/000001.segment
  head -c 100000 /dev/urandom | partc put t big -
  run -1 bash -c "trap '' XFSZ; ulimit -f 8; partc archive dir --once"
  partc archive dir --verify
  checkpoint
  partc restore dir --as copy --verify
  assert_equal "$(contents copy)" "$(contents t)"
  partc backup --all sets
  partc backup --all sets --full --keep 0s
  assert_equal "$(cd sets && echo *.segment t/* | sed 's/-[0-9]*//')" '000002.segment t/000002.zst t/000002.manifest'
}

# bats test_tags=full
@test "a wrong clock on the archiving host changes no instant, prunes nothing and does not put off backups" {
  local offset age n=0
  need_faketime
  fill t --replication quorum
  for offset in -30d +30d +0; do
    n=$((n + 1))
    partc put t k "$offset" --ttl 1h
    contents t >"expected$n"
    with_clock "$offset" checkpoint --backup-every 1d --keep 7d >"instant$n"
    age=$(($(date +%s) - $(date -d "$(<"instant$n")" +%s)))
    ((age > -600 && age < 600))
    assert_exists "dir/t/00000$n.manifest"
  done
  for n in 1 2 3; do
    with_clock +30d partc restore dir --at "$(<"instant$n")" --as "copy$n" --replicas 1 --verify
    contents "copy$n" | cmp - "expected$n"
  done
}

# bats test_tags=full
@test "push instants, relative times and a job's lag do not depend on the clock of partc's host" {
  local offset age
  need_faketime
  fill t --replication push
  for offset in +30d -30d; do
    partc put t k "$offset" --level all
    age=$(($(date +%s) - $(date -d "$(with_clock "$offset" checkpoint t --job log)" +%s)))
    ((age > -600 && age < 600))
    zkctl jobs --json | jq -e '.state == "ok" and .lag_ms < 600000'
    with_clock "$offset" partc restore dir --at-or-before now --as "copy${offset/+/_}" --replicas 1
    assert_equal "$(partc get "copy${offset/+/_}" k)" "$offset"
    run -3 with_clock "$offset" partc restore dir --at '1h ago' --as early
  done
  zkctl jobs --remove log
}

# bats test_tags=full
@test "backup --all restores every table with its options and group" {
  fill b --replication quorum --group g --option ttl=1d
  fill a --replication quorum --group g
  fill p --replication push
  assert_equal "$(partc backup --all dir --json | jq -sc 'map(.consistent)')" '[true,true,false]'
  definitions() { for table in a b p; do zkctl cat "distribution/1_$table/config" | grep -E '^(replica|option)'; contents "$table"; done; }
  definitions >expected
  drop_tables
  partc restore dir --verify
  definitions | cmp - expected
}

# bats test_tags=full
@test "an interrupted restore is visible and resumes" {
  local marker
  fill t --replication quorum
  partc backup t dir
  zkctl table create copy --replication push --replicas 1 --servers p4 "${FIXED_LAYOUT[@]}"
  wait_for 30 partc count copy
  drain() { "$BATS_TEST_DIRNAME/../../lib/rpc.py" "$CLUSTER_DIR/run/p4.sock" drain "{\"on\": $1}"; }
  drain true
  background restore.log partc restore dir --as copy
  wait_for 60 has_finding restore-incomplete
  crash "$SPAWN_PID"
  drain false
  run -4 partc restore dir --as copy --prefix k
  assert_output --partial 'part of another restore'
  # As if it had come further.
  marker=$(zkctl table show copy | awk '$1 == "restoring" { print $2 }')
  zkctl table set copy restoring --default
  head -n 100 input | partc load copy --format tsv
  set_restore_progress copy "$marker" 100
  run -0 partc restore dir --as copy --verify
  assert_output --partial 'after 100 records'
  run -1 has_finding restore-incomplete
  zkctl table show copy --json | jq -e '.format == 1'
}

# bats test_tags=full
@test "a job's last report does not race its earlier one" {
  [ -e "$CLUSTER_DIR/coord/writer" ] || skip "needs the file backend"
  fill t --replication push
  checkpoint
  for _ in 1 2 3; do
    # Delays writes to the coordination service, so that the first report is still unanswered at the end.
    rm -f locked
    background lock.log /usr/bin/python3 -c 'import fcntl, sys, time
file = open(sys.argv[1], "r+"); fcntl.lockf(file, fcntl.LOCK_EX); open("locked", "w"); time.sleep(1)' \
      "$CLUSTER_DIR/coord/writer"
    wait_for 20 test -e locked
    run -0 partc archive dir --once --job log
    refute_output --partial 'cannot report'
    zkctl jobs --json | jq -e '.state == "ok"'
    zkctl jobs --remove log
  done
}

# bats test_tags=full
@test "the units' jobs appear in status and metrics" {
  fill t --replication quorum
  metric() {
    local address
    address=$(grep -oP 'metrics address=\K\S+' "$CLUSTER_DIR/run/p3.log")
    curl -sf --noproxy '*' "http://$address/metrics" | grep -E "$1"
  }
  job_is() { zkctl jobs --json | jq -es --arg job "$1" --arg state "$2" 'any(.job == $job and .state == $state)'; }
  # shellcheck disable=SC2046  # a command and its arguments
  background archive.log $(unit_command partc-archive log)
  bash -c "$(unit_command partc-backup daily)"
  job_is daily ok
  wait_for 60 job_is log ok
  wait_for 60 metric '^cantle_job_instant_timestamp_seconds\{.*name="daily".*\} [1-9]'
  crash "$SPAWN_PID"
  bash -c "$(unit_command partc-backup daily) --max-age 0s"
  has_finding job-overdue
  run -4 flock cantle-backup/daily/.lock bash -c "$(unit_command partc-backup daily)"
  run -2 zkctl status -x
  assert_output --partial 'backup job daily is failing: another backup'
  zkctl jobs --remove daily
  zkctl jobs --remove log
  assert_equal "$(zkctl jobs --json)" ''
  zkctl fsck --offline
}
