#!/usr/bin/env bats
# A restore gives the state that was asked for, or refuses with the exit status that the manual names.
load ../../lib/cluster
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 1 --mdservers 1
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  zkctl table create t
  partc put t first v
}
teardown() {
  cluster_diagnose
  drop_tables
}

# two_states COMMAND...: stores the table with one record, and then with two. Sets FIRST to the first instant.
two_states() {
  rm -rf dir
  partc delete t second
  FIRST=$("$@" --json | jq -r .instant)
  partc put t second v
  "$@"
}
restores() { assert_equal "$(partc restore dir --check --json "${@:2}" | jq .records)" "$1"; }

@test "a backup whose manifest is lost is not skipped" {
  two_states partc backup t dir
  rm dir/000002.manifest
  for command in 'restore --as copy' 'restore --check' 'restore --check --at-or-before now' 'backup --verify'; do
    # shellcheck disable=SC2086  # several words
    run -2 partc $command dir
    assert_output --partial 'dir/000002.manifest is missing'
    assert_output --partial -- '--backup 1'
  done
  run -3 zkctl table show copy
  restores 1 --backup 1
  restores 1 --at "$FIRST"
  run -0 partc backup t dir
  assert_output --partial 'dir/000002.manifest is missing'
  restores 2
  run -2 partc backup --verify dir
  rm dir/*.manifest
  run -2 partc restore dir --check
}

@test "a lost last segment is refused if a backup belongs to it, and the next run repairs the directory" {
  local command
  # shellcheck disable=SC2086  # several words
  for command in 'backup --all dir' 'archive dir --once --backup-every 0s'; do
    two_states partc $command
    rm dir/00000[2-9].segment
    run -2 partc restore dir --as copy
    assert_output --partial -- "--at $FIRST"
    run -2 partc restore dir --check --at-or-before now
    run -2 partc backup --verify dir
    assert_output --partial 'a segment after dir/000001.segment is missing'
    restores 1 --at "$FIRST"
    partc ${command% --backup-every*}
    restores 2
    partc backup --verify dir
  done
}

@test "a backup that was interrupted at any step is not taken for damage" {
  local command at
  ! ldd "$(command -v partc)" | grep -q 'lib[at]san' || skip "needs a build without sanitizers"
  gcc -shared -fPIC -o faults.so "$TEST_LIB/storage_faults.c"
  # shellcheck disable=SC2086  # several words
  for command in 'backup t' 'backup --all'; do
    rm -rf good
    partc $command good
    partc incr t counter
    for ((at = 1; ; at++)); do
      rm -rf dir fault
      cp -r good dir
      run env LD_PRELOAD="$PWD/faults.so" STORAGE_FAULT_DIR="$PWD/dir" STORAGE_FAULT_AT="$at" STORAGE_FAULT_LOG=fault \
        STORAGE_FAULT_CALLS=fsync partc $command dir
      [ -e fault ] || break
      partc backup --verify dir
      partc restore dir --check
    done
    ((at > 4))
  done
}

@test "a missing or changed file gives status 2, and a newer format status 78" {
  local damage
  partc backup t single
  partc archive log --once
  partc put t second v
  partc archive log --once
  for damage in 'single rm *.zst' 'single truncate -s 9 *.zst' 'single echo >>*.manifest' 'log rm t/*.zst' \
    'log rm t/*.manifest' 'log rm -r t' 'log rm 000001.segment' 'log truncate -s 9 000002.segment'; do
    echo "$damage"
    rm -rf dir
    cp -r "${damage%% *}" dir
    (cd dir && eval "${damage#* }")
    run -2 partc backup --verify dir
    run -2 partc restore dir --check
    run -2 partc restore dir --as copy
  done
  run -3 partc restore single --check --backup 2
  run -3 partc restore nothing --check

  sed 's/^cantle-backup: 2/cantle-backup: 3/; $d' single/000001.manifest >newer
  { cat newer; echo "sha256: $(sha256sum <newer | cut -d ' ' -f 1)"; } >single/000001.manifest
  run -78 partc backup --verify single
  run -78 partc restore single --check
  run -78 partc backup t single
  partc backup t single --full
}
