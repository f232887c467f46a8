#!/usr/bin/env bats
# Backups and archives on an rclone remote.
load ../../lib/cluster
load ../../lib/rclone
load ../../lib/recovery

setup_file() {
  cluster_up --servers 1 --mdservers 1
  export OBJECTS=$BATS_FILE_TMPDIR/objects
  if command -v rclone; then serve_remote "$BATS_FILE_TMPDIR" webdav; fi
}
teardown_file() {
  [ -z "${REMOTE_PID:-}" ] || kill -KILL "$REMOTE_PID"
  cluster_down
}
setup() {
  command -v rclone || skip "needs rclone"
  cd "$BATS_TEST_TMPDIR" || return
  mkdir scratch
  export TMPDIR=$PWD/scratch
  zkctl table create orders --replication quorum --replicas 1
  partc put orders k first
}
teardown() {
  [ -z "${REMOTE_PID:-}" ] || kill -CONT "$REMOTE_PID"
  stop_background
  cluster_diagnose
  drop_tables
}

# Puts an rclone on PATH that records its arguments in `calls`. It fails if they match a pattern in `outage`.
record_calls() {
  mkdir bin
  cat >bin/rclone <<END
#!/bin/sh
echo "\$*" >>"$PWD/calls"
if echo "\$*" | grep -qf "$PWD/outage"; then echo '503 SlowDown' >&2; exit 1; fi
exec "$(command -v rclone)" "\$@"
END
  touch outage
  chmod +x bin/rclone
  PATH=$PWD/bin:$PATH
}
own_remote() { serve_remote "$PWD" "$1" && STARTED+=("$REMOTE_PID"); }
has_segments() { (($(find "$1" -name '*.segment' | wc -l) >= $2)); }

@test "an encrypted remote backup restores, and leaves no name, password or temporary file" {
  record_calls
  RCLONE_DRY_RUN=true RCLONE_EXCLUDE='*' partc backup --all rclone:secret:daily --verify
  partc restore rclone:secret:daily --as copy --verify
  assert_equal "$(contents copy)" "$(contents orders)"
  assert_equal "$(find "$OBJECTS/encrypted" -type f | wc -l)" 3
  run -1 grep -rE 'orders|first' "$OBJECTS/encrypted" <(find "$OBJECTS/encrypted")
  run -1 grep "$REMOTE_PASSWORD" calls
  assert_equal "$(ls -A scratch)" ''
  RCLONE_CONFIG_SECRET_PASSWORD=$(rclone obscure mistyped) run -3 partc restore rclone:secret:daily --as never
  assert_output --partial 'check its password'
}

@test "a name with a colon is a local directory unless it starts with a remote" {
  partc backup orders orders:daily
  assert_file_exists orders:daily/000001.manifest
}

@test "other URLs, unknown remotes and a missing rclone are refused" {
  local command url
  for command in 'backup orders' 'backup --all' 'backup --verify' 'archive' 'archive --list' restore 'mirror status'; do
    for url in s3://me:hunter2@bucket/x store:hunter2 rclone:store,pass=hunter2:x; do
      # shellcheck disable=SC2086  # several words
      run -64 partc $command "$url"
      refute_output --partial hunter2
    done
  done
  run -64 partc backup orders rclone:unknown:x
  run -64 env PATH="$PWD" "$(command -v partc)" backup orders rclone:store:x
  assert_output --partial 'install it'
  assert_equal "$(ls)" scratch
}

# bats test_tags=full
@test "a remote archive excludes a second writer, resumes after a kill, and is pruned" {
  local dir=rclone:store:log first
  background archive.log partc archive "$dir" orders --interval 1s
  wait_for 120 has_segments "$OBJECTS/log" 2
  run -4 partc backup --all "$dir"
  assert_output --partial 'another backup is writing'
  run -4 partc backup orders "$dir/orders"
  crash "$SPAWN_PID"
  first=$(partc archive "$dir" --list --json | jq -ers '.[-1].to')
  partc put orders k second
  partc archive "$dir" orders --once
  partc restore "$dir" --at "$first" --as early
  assert_equal "$(partc get early k)" first
  partc backup --all "$dir" --full --keep 0s
  assert_equal "$(cd "$OBJECTS/log" && echo orders/* | sed 's/-[0-9]*//')" 'orders/000002.zst orders/000002.manifest'
  run -1 has_segments "$OBJECTS/log" 2
  partc restore "$OBJECTS/log" --table orders --as late
  assert_equal "$(partc get late k)" second
  rclone delete store:log/orders --include '000002-*.zst'
  run -2 partc archive "$dir" --verify
  assert_output --regexp '000002-[0-9]+.zst is missing'
}

# bats test_tags=full
@test "a killed upload is no backup, and the next backup removes it" {
  local uploader
  uploading() { find "$OBJECTS/killed" -name '.cantle-*' -size +0 | grep .; }
  ended() { ! ps -o stat= -p "$1" | grep -qv Z; }
  head -c 1000000 /dev/urandom | partc put orders big -
  background backup.log env RCLONE_BWLIMIT=20k partc backup orders rclone:store:killed
  wait_for 120 uploading
  uploader=$(pgrep -oP "$SPAWN_PID")
  crash "$SPAWN_PID"
  wait_for 20 ended "$uploader"
  run -3 partc restore rclone:store:killed --as never
  partc backup orders rclone:store:killed --verify
  assert_equal "$(find "$OBJECTS/killed" -type f -printf '%f\n' | sed 's/-[0-9]*//' | sort | xargs)" '000001.manifest 000001.zst'
}

# bats test_tags=full
@test "a remote that hangs or denies access fails the job" {
  run -1 env RCLONE_CONFIG_STORE_USER=other partc backup orders rclone:store:denied --job daily
  assert_output --partial 401
  zkctl jobs --json | jq -e '.state == "failing"'
  zkctl jobs --remove daily
  kill -STOP "$REMOTE_PID"
  run -69 partc backup orders rclone:store:hung --timeout 2s
  assert_output --partial 'no progress'
}

# bats test_tags=full
@test "listing and restoring over SFTP do not start a process for each segment" {
  partc archive objects/many orders --once
  "$TEST_LIB/segments.py" extend objects/many 300
  own_remote sftp
  record_calls
  partc archive rclone:store:many --list --json | jq -es 'length == 1 and .[0].instants == 300'
  partc restore rclone:store:many --as copy --at '5m ago'
  assert_equal "$(partc get copy k)" first
  (($(wc -l <calls) < 30))
}

# bats test_tags=full
@test "a failing remote is retried until --timeout" {
  local pattern
  record_calls
  for pattern in '\.locks' '^copyto.*\.cantle-'; do
    echo "$pattern" >outage
    run -1 partc backup orders rclone:store:busy --timeout 3s
    assert_output --partial SlowDown
    background backup.log partc backup orders rclone:store:busy --timeout 5m
    wait_for 60 grep 'retrying until' backup.log
    : >outage
    wait "$SPAWN_PID"
    rm backup.log
  done
}

# bats test_tags=full
@test "an archiver does not download its base again after an outage" {
  local before
  base_downloads() { grep -c 'blip/orders/000001-[0-9]*.zst: GET' webdav.log; }
  more_segments() { wait_for 120 has_segments objects/blip $(($(find objects/blip -name '*.segment' | wc -l) + 12)); }
  RCLONE_VERBOSE=1 own_remote webdav
  record_calls
  background archive.log partc archive rclone:store:blip orders --interval 1s --timeout 5s
  wait_for 120 base_downloads
  more_segments
  before=$(base_downloads)
  echo '^copyto' >outage
  wait_for 60 grep 'cannot write.*; retrying$' archive.log
  : >outage
  more_segments
  assert_equal "$(base_downloads)" "$before"
}
