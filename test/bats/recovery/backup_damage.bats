#!/usr/bin/env bats
# Damaged files: a backup that exits 0 can be restored, and a check that passes has read everything.
# shellcheck disable=SC2030,SC2031  # each test has its own RCLONE_CONFIG
load ../../lib/cluster
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 1 --mdservers 1 --partd-arg --scrub-rate-kib=0
  zkctl table create big --replicas 1
  # 36 MB after compression, which is more than the 16 MiB that a sample always covers.
  head -c 36000000 /dev/urandom | base64 -w 120000 | nl -w 1 | partc load big --format tsv --no-header >/dev/null
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  stop_background
  cluster_diagnose
}

flip() { # FILE OFFSET
  printf '%b' "\\0$(printf %o $(($(od -An -tu1 -j "$2" -N 1 "$1") ^ 1)))" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}
# Changes one file below DIR, which $RANDOM chooses. A changed byte is the most likely, because sizes do not show it.
damage_one_file() {
  local files file at
  # Sorted by size, because the names are random.
  mapfile -t files < <(find "$1" -type f -size +0 -printf '%s %p\n' | sort -n | cut -d ' ' -f 2)
  file=${files[RANDOM % ${#files[@]}]}
  at=$(((RANDOM << 15 | RANDOM) % $(stat -c %s "$file")))
  echo "damaging $file at byte $at"
  case $((RANDOM % 6)) in
  0) rm "$file" ;;
  1) truncate -s "$at" "$file" ;;
  *) flip "$file" "$at" ;;
  esac
}
# survives_damage SEED COMMAND...: the command adds a backup to `dir`.
survives_damage() {
  local n seed
  rm -rf dir chain
  for n in 1 2 3; do
    partc put big "key$n" "$1"
    "${@:2}" --backup-range-mib 2
  done
  mv dir chain
  for ((seed = $1; seed < $1 + ${SEEDS:-8}; seed++)); do
    echo "seed $seed"
    RANDOM=$seed
    rm -rf dir
    cp -r chain dir
    damage_one_file dir
    partc put big seed "$seed"
    # A failure would be allowed, but the table has what it takes to replace any file.
    "${@:2}" --backup-range-mib 2
    assert_equal "$(partc restore dir --check --json | jq .records)" 404
  done
  partc restore dir --as copy --verify
  assert_equal "$(partc get copy seed)" $((seed - 1))
  zkctl table drop copy --accept-loss
}

@test "after one file of a chain is damaged at random, the next backup can be restored" {
  survives_damage "${SEED:-1}" partc backup big dir
}

# bats test_tags=full
@test "the same holds for --verify, for backups of all tables and for archives" {
  survives_damage "${SEED:-11}" partc backup big dir --verify --reread-within 7d
  survives_damage "${SEED:-21}" partc backup --all dir --keep 1d
  survives_damage "${SEED:-31}" partc archive dir big --once --backup-every 0s
  survives_damage "${SEED:-41}" partc archive dir big --once
}

# bats test_tags=full
@test "a remote's checksums replace downloads, unless they differ or --verify is given" {
  command -v rclone || skip "needs rclone"
  export RCLONE_CONFIG=$PWD/rclone.conf
  printf '%s\n' '[store]' 'type = alias' "remote = $PWD/objects" >"$RCLONE_CONFIG"
  mkdir bin
  printf '#!/bin/sh\necho "$*" >>"%s"\nexec "%s" "$@"\n' "$PWD/calls" "$(command -v rclone)" >bin/rclone
  chmod +x bin/rclone
  # Counts the downloads of a backup, which include its base's manifest.
  downloads() {
    : >calls
    PATH=$PWD/bin:$PATH partc backup big rclone:store:dir --backup-range-mib 10 "$@" >/dev/null 2>log || return
    grep -c '^cat ' calls || true
  }
  downloads
  assert_equal "$(downloads)" 6
  assert_equal "$(downloads)" 1
  flip "$(find objects -name '*.zst' | head -n 1)" 1000
  downloads
  grep 'replaces 1 damaged range' log
  partc restore objects/dir --check
  downloads
  (($(downloads --verify) >= 6))
}

@test "a remote that keeps its checksums as metadata neither hides damage nor stops backups" {
  command -v rclone || skip "needs rclone"
  export RCLONE_CONFIG=$PWD/rclone.conf
  printf '%s\n' '[store]' 'type = chunker' "remote = $PWD/objects" 'hash_type = md5all' >"$RCLONE_CONFIG"
  zkctl table create small
  head -c 100000 /dev/urandom | partc put small large -
  partc backup small rclone:store:dir
  # A range with one file is read with rclone cat, and one with several with rclone copy, which compares checksums.
  for files in 1 2; do
    if ((files == 2)); then partc put small second v; fi
    partc backup small rclone:store:dir
    flip "$(find objects -type f -size +50k | sort | tail -n 1)" 20000
    run -0 partc backup small rclone:store:dir --timeout 10s
    assert_output --partial 'replaces 1 damaged range'
    partc restore rclone:store:dir --check
  done
  zkctl table drop small --accept-loss
}

# bats test_tags=full
@test "a running archiver finds damage that keeps a file's size" {
  background archive.log partc archive dir big --interval 100ms
  # The first audit follows the first instant.
  wait_for 60 test -e dir/000002.segment
  partc put big audited 1
  wait_for 60 test -e dir/000004.segment
  flip "$(find dir -name '*.zst' | head -n 1)" 1000
  wait_for 60 grep 'cannot be restored' archive.log
  wait_for 60 partc restore dir --check
  partc delete big audited
}

@test "verify finds a damaged record, unless it is told to compare only the hashes" {
  zkctl table create t --replicas 1
  partc put t account balance=1000
  partc verify t
  corrupt_index p1 balance=1 balance=9
  partc verify t --quick
  run -2 partc verify t
  zkctl table drop t --accept-loss
}
