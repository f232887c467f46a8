#!/usr/bin/env bats
# Conventions that all programs share: durations with units, --no-wait and --detach, repeatable table creation, and
# errors about the cluster's name.
load ../lib/cluster

# The long session keeps p1 registered while a test pauses it.
setup_file() { cluster_up --servers 1 --mdservers 1 --partd-arg --session-ms=60s; }
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

setting() { "${@:2}" config --json | jq -r --arg name "$1" 'select(.setting == $name) | .value'; }

@test "flags that name a unit also accept a duration, from any source" {
  assert_equal "$(setting session-ms mdserver --session-ms 2.5s)" 2500
  assert_equal "$(setting session-ms partd --session-ms 700)" 700
  assert_equal "$(setting retention-hours partd --retention-hours 2d)" 48
  assert_equal "$(setting scrub-interval-seconds partd --scrub-interval-seconds 365d)" 31536000
  assert_equal "$(CANTLE_DRAIN_SECONDS=1m30s setting drain-seconds httpgate)" 90
  printf '[partd]\nslow-request-ms = 2s\n' >"$BATS_TEST_TMPDIR/conf"
  assert_equal "$(setting slow-request-ms partd -c "$BATS_TEST_TMPDIR/conf")" 2000
  run -64 partd config --trash-hours 90m
  assert_output --partial "is not a whole number of hours"
  run -64 partd config --session-ms 2h
}

@test "every tool and gateway reports an invalid or unknown cluster name in the same words" {
  local command expected
  for command in "splitter status" "routegen status" "partc tables" "zkctl table list" \
    "httpgate run --listen 127.0.0.1:0" "respgate run --listen 127.0.0.1:0"; do
    [[ $command == zkctl* || $command == routegen* ]] && expected=64 || expected=3
    # shellcheck disable=SC2086  # several words
    CANTLE_CLUSTER=Orders run "-$expected" $command
    assert_output --partial "cluster name must match"
    # shellcheck disable=SC2086
    CANTLE_CLUSTER=other run -3 $command
    assert_output --partial "no cluster other at $CANTLE_COORD; create it with zkctl init"
  done
}

@test "table options in seconds accept units and are stored as numbers" {
  zkctl table create units --replicas 1 --option split_cooldown=5m
  zkctl table set units tombstone_grace 2d
  assert_equal "$(zkctl table show units --json | jq -r '.options | .split_cooldown, .tombstone_grace' | xargs)" "300 172800"
  run -1 zkctl table set units tombstone_grace 1500ms
  assert_output --partial "whole number of seconds"
  run -1 zkctl table set units split_cooldown 8d
}

@test "a table's TTL may combine units, and is stored with one that earlier releases can read" {
  zkctl table create lasting --replicas 1 --option ttl=1h30m
  assert_equal "$(zkctl table show lasting --json | jq -r .options.ttl)" 90m
  assert_equal "$(zkctl table set lasting ttl 1m0.5s --json | jq -r .value)" 60500ms
  assert_equal "$(partc tables --json | jq 'select(.name == "lasting") | .ttl_ms')" 60500
  run -1 zkctl table set lasting ttl 30m1h
}

# bats test_tags=full
@test "Ctrl-C detaches from purge, compact, upgrade and create, and the same command finishes later" {
  local command status
  local commands=("trash purge --accept-loss" "node compact p1" upgrade "table create paused --replicas 1 --servers p1 --if-not-exists")
  server kill p1 --signal STOP
  for command in "${commands[@]}"; do
    # shellcheck disable=SC2086
    spawn "$BATS_TEST_TMPDIR/log" zkctl $command --timeout 10m
    wait_for 60 catches_interrupt zkctl "$SPAWN_PID"
    kill -INT "$SPAWN_PID"
    status=0 && wait "$SPAWN_PID" || status=$?
    assert_equal "$command: $status" "$command: 75"
    grep detached "$BATS_TEST_TMPDIR/log"
  done
  server kill p1 --signal CONT
  for command in "${commands[@]}"; do
    # shellcheck disable=SC2086
    zkctl $command --timeout 2m
  done
  partc put paused k v
}

# bats test_tags=full
@test "every subcommand with --no-wait or --detach has both" {
  local command
  for command in "zkctl table "{create,set} "zkctl node "{drain,dead,replace} "zkctl recover" \
    "splitter "{split,apply,merge} "routegen "{apply,cancel}; do
    # shellcheck disable=SC2086
    run -0 $command --help
    assert_line --regexp ' (--no-wait,--detach|--detach,--no-wait)'
  done
  zkctl table create detached --replicas 1 --detach
  server stop r1
  server start r1 --detach
}

# bats test_tags=full
@test "table create --if-not-exists keeps an existing table, also when several run at once" {
  local i pids=()
  for i in 1 2 3; do
    zkctl table create once --replicas 1 --if-not-exists --json >"$BATS_TEST_TMPDIR/$i" &
    pids+=($!)
  done
  for i in "${pids[@]}"; do wait "$i"; done
  assert_equal "$(cat "$BATS_TEST_TMPDIR"/[123] | jq -r .uuid | sort -u)" "$(zkctl table show once --json | jq -r .uuid)"
  partc put once k v
  zkctl table create once --if-not-exists
  run -0 partc get once k
  run -4 zkctl table create once --replicas 1
  run -4 zkctl table create once --if-not-exists --replication push
  assert_output --partial "already exists as a quorum table"
}

# bats test_tags=full
@test "a reload does not take an unchanged duration for a new setting" {
  cd "$BATS_TEST_TMPDIR" || return
  printf '[mdserver]\nsession-ms = 5s\ndrain-seconds = 1m\n' >conf
  spawn log mdserver -c conf run --id m9 --data-dir "$PWD/m9" --listen 127.0.0.1:0 --socket "$PWD/m9.sock"
  zkctl wait node:m9:active
  printf '[mdserver]\nsession-ms = 5s\ndrain-seconds = 2m\n' >conf
  kill -HUP "$SPAWN_PID"
  wait_for 20 grep -q 'restart-required setting=drain-seconds' log
  kill "$SPAWN_PID"
  wait "$SPAWN_PID"
  run -1 grep 'setting=session-ms' log
}
