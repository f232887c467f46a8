#!/usr/bin/env bats
# partc watch in a pipe whose reader ends or lags.
load ../../lib/cluster

setup_file() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --replicas 1
  seq -f $'k%04g\t'"$(printf %0200d 0)" 3000 | partc load t --format tsv --no-header
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  kill_jobs KILL
  cluster_diagnose
}

# start_watch FLAG...: the test is the reader, on the descriptor READER, and has read the first change.
start_watch() {
  rm -f pipe
  mkfifo pipe
  partc watch t --initial "$@" >pipe 2>errors 3>&- &
  WATCH=$!
  exec {READER}<pipe
  read -rt 30 -u "$READER"
}
ended() { ! grep -qs '^State:.[^Z]' "/proc/$WATCH/status"; }
watch_exits() {
  local status=0
  wait_for 20 ended
  wait "$WATCH" || status=$?
  assert_equal "$status" "$1"
}
no_cursor() { refute grep -e '--from ' errors; }

@test "a watch of a quiet table ends with its reader, and prints no cursor" {
  start_watch --prefix k000 --json
  sed '/synced/q' <&"$READER" >/dev/null
  exec {READER}<&-
  watch_exits 0
  assert_equal "$(<errors)" ''
}

@test "the last cursor waits until the reader has read every change" {
  start_watch --limit 3
  run -124 timeout 0.5 tail --pid "$WATCH" -s 0.05 -f /dev/null
  no_cursor
  assert_equal "$(wc -l <&"$READER")" 2
  watch_exits 0
  grep -e '--from ' errors

  start_watch --limit 3
  exec {READER}<&-
  watch_exits 0
  no_cursor

  start_watch --limit 3 --timeout 2s
  watch_exits 75
  no_cursor
}

# bats test_tags=full
@test "a stopped watch whose reader lags exits with status 75 and no cursor" {
  local flag
  is_blocked() { grep -q pipe_write "/proc/$WATCH/wchan"; }
  for flag in --json --output=tsv --prefix=k000; do
    start_watch "$flag"
    if [ "$flag" = --prefix=k000 ]; then wait_for 20 read -rt 0 -u "$READER"; else wait_for 20 is_blocked; fi
    kill -TERM "$WATCH"
    watch_exits 75
    assert_file_contains errors 'has not read all changes'
    no_cursor
  done
}
