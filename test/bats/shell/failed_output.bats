#!/usr/bin/env bats
# The output of a failed dump, scan or get makes the next load fail, and new files with records are private.
load ../../lib/cluster

setup_file() {
  cluster_up --servers 1 --mdservers 1 --resp
  zkctl table create source --replicas 1
  seq 20000 | awk '{ printf "Package: p%05d\nText: %0100d\n\n", $1, $1 }' | partc load source --format deb822
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  T=t$BATS_TEST_NUMBER
  zkctl table create "$T" --replicas 1
}
teardown() {
  kill_jobs KILL
  cluster_diagnose
}

# refused FILE [FLAG...]: a load of the file through a pipe fails, and names the cause.
refused() {
  run -1 partc load "$T" "${@:2}" < <(cat "$1")
  assert_output --partial 'the input is incomplete'
}

# interrupt SIGNAL COMMAND...: sends the signal while the command waits for a full pipe. Its output is then in `out`.
interrupt() {
  local status=0
  rm -f pipe
  mkfifo pipe
  # shellcheck disable=SC2016
  spawn err env --default-signal bash -c 'exec "$@" >pipe' - "${@:2}"
  exec 7<pipe
  wait_for 60 read -r -t 0 -u 7
  kill -s "$1" "$SPAWN_PID"
  wait "$SPAWN_PID" || status=$?
  assert_equal "$status" $((128 + $(kill -l "$1")))
  cat <&7 >out
  exec 7<&-
}

@test "a load fails after a dump that fails or is interrupted, in every format" {
  local format
  for format in jsonl csv tsv deb822; do
    run -3 bash -c "partc dump missing --format $format >out"
    refused out
    interrupt TERM partc dump source --format "$format"
    refused out --format "${format/tsv/tsv-dump}" --keep-going
    partc dump source --format "$format" --limit 3 >out
    run -1 grep incomplete out
  done
  # No record that the signal cut was stored.
  assert_equal "$(comm -23 <(partc dump "$T") <(partc dump source))" ''
}

# bats test_tags=full
@test "so does a load after a scan or get, and after any signal that partc can catch" {
  local signal format
  for signal in HUP INT TERM; do
    for format in json tsv; do
      interrupt "$signal" partc scan source -o "$format"
      refused out
    done
  done
  interrupt INT partc dump source --format csv
  refused out --last-row skip --short-rows
  run -3 bash -c 'partc get missing a b --json >out'
  refused out
  run -1 partc batch "$T" out
  # A missing key is no failure of the list, and lists of names go to programs that would take the line for a key.
  run -3 bash -c 'partc get source p00001 absent --json >out'
  partc load "$T" out
  run -3 bash -c 'partc scan missing -o name >out'
  assert_size_zero out
}

# bats test_tags=full
@test "a value that looks like the line of a failed dump is copied" {
  local format
  partc dump missing >line || assert_equal $? 3
  zkctl table create "$T-source" --replicas 1
  partc put "$T-source" k - < <(echo; cat line)
  for format in jsonl csv tsv; do
    partc delete "$T" k
    partc dump "$T-source" --format "$format" | partc load "$T" --format "${format/tsv/tsv-dump}"
    cmp <(partc get "$T" k) <(partc get "$T-source" k)
  done
  partc put "$T-source" k - < <(printf 'Package: k\nText: '; cat line)
  run -1 partc dump "$T-source" file --format deb822
}

@test "new dumps, exports and backups are private" {
  umask 022
  partc put resp card 4111
  mkdir new
  partc dump resp new/dump.jsonl
  respgate export new/export.rdb
  partc backup resp new/backup
  if command -v rclone; then RCLONE_CONFIG_DISK_TYPE=local partc backup resp "rclone:disk:$PWD/new/remote"; fi
  assert_equal "$(find new -mindepth 1 -perm /077 ! -name .lock)" ''
}
