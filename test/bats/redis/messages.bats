#!/usr/bin/env bats
# Published messages are in no copy of a table.
load ../../lib/cluster
load ../../lib/resp

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  cluster_up --servers 1 --mdservers 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  kill_jobs
  resp_down
  if [ -d standby ]; then cantle-local --dir standby down; fi
  cluster_diagnose
}

serve() { # TABLE FLAG...
  zkctl table create "$@"
  wait_for 60 partc count "$1"
  resp_up --table "$1"
  export URL=$RESP_URL
}
# The key is written last, so a copy that has it could also have the messages.
publish() {
  cli -e publish logins "secret-$1"
  cli -e spublish room "secret-$1"
  printf 'secret-%01100000d' 0 | cli -e -x publish logins
  cli -e set "$1" kept
}
has_no_message() { # TABLE KEY [FLAG...]
  run -0 partc scan "$1" --stored -o tsv "${@:3}"
  assert_line --regexp "^$2.kept"
  refute_output --partial secret
}

@test "backups and dumps omit messages" {
  serve copied --redis
  publish first
  partc backup copied backup
  publish second
  partc backup copied backup
  partc restore backup --as restored --verify
  has_no_message restored second
  for flags in '' '--limit 100' '--level one'; do
    # shellcheck disable=SC2086
    run -0 partc dump copied --format tsv $flags
    assert_line --regexp '^second.kept'
    refute_output --partial secret
  done
}

@test "an ordinary table keeps a record with the key of a message, but a Redis table does not load it" {
  zkctl table create ordinary --keyspace hash
  partc put --escaped ordinary %FF%FERESPm%00 secret
  partc put ordinary k kept
  partc backup ordinary backup
  partc restore backup --as ordinary_copy
  partc dump ordinary_copy dump.jsonl
  grep secret dump.jsonl
  zkctl table create loaded --redis
  partc load loaded dump.jsonl
  has_no_message loaded k
}

# bats test_tags=full
@test "an archive omits messages, also if the table is upgraded meanwhile" {
  serve archived --keyspace hash
  partc put archived first kept
  spawn archive.log partc archive dir archived --interval 200ms
  restores() { # KEY
    local name=at_$SRANDOM
    partc restore dir --table archived --at-or-before now --as "$name" && partc get "$name" "$1" && echo "$name" >restored
  }
  wait_for 60 restores first
  zkctl table set archived redis_format 4
  for key in second third; do
    publish "$key"
    wait_for 60 restores "$key"
    has_no_message "$(<restored)" "$key"
  done
}

# bats test_tags=full
@test "a mirror omits messages" {
  serve mirrored --redis
  cantle-local --dir standby up --servers 1 --mdservers 1
  local standby
  standby=$(eval "$(cantle-local --dir standby env)" && echo "$CANTLE_COORD")
  for key in copied followed; do
    publish "$key"
    partc mirror run state mirrored --once --from "$CANTLE_COORD" --coord "$standby"
    has_no_message mirrored "$key" --coord "$standby"
  done
}
