#!/usr/bin/env bats
# The daemons raise the format of an older cluster when they start, whatever state its hosts are in.
load ../../lib/cluster
load ../../lib/resp
load ../../fixtures/fixtures

setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { fixture_down; }

opens_without_a_host() {
  fixture_unpack "$1"
  server start m1 m2 p1 p2 r1 r2
  cluster_env
  check_format {m,p}{1,2}
  LOST_SERVER=p3 check_tables
  check_writes
}

@test "the data of 0.1.0 opens whole and takes writes while one host is lost" { opens_without_a_host 0.1.0; }

# bats test_tags=full
@test "every later fixture opens whole and takes writes while one host is lost" {
  each_release 0.4.0 opens_without_a_host
}

# register_p9 FORMAT: writes the znode of a running server that supports the formats up to FORMAT.
register_p9() {
  printf '%s\n' 'software: old' 'protocol_min: 1' 'protocol_max: 1' 'format_min: 1' "format_max: $1" |
    zkctl set nodes/version/p9 - --create --force
}
stored_data() {
  zkctl cat format
  head -qn 1 primary/{m,p}?/id
  cksum primary/{m?/meta,p?/index}/data.mdb primary/p?/journal/{root,*.seg}
}

waits_for_an_old_server() {
  local name before
  fixture_unpack "$1"
  cluster_env
  register_p9 8
  before=$(stored_data)
  server start {m,p,r}{1..3} --no-wait
  for name in {m,p}{1..3}; do
    wait_for 60 grep 'format-too-old.*not supported by p9; stop these servers' "primary/run/$name.log"
  done
  assert_equal "$(stored_data)" "$before"
  register_p9 9
  fixture_up
  check_format
  check_tables
  check_writes
}

@test "the servers name an old server that still runs, and change no data until it is upgraded" {
  waits_for_an_old_server 0.8.0
}

# bats test_tags=full
@test "the data of 0.1.0 is unchanged while an old server runs" { waits_for_an_old_server 0.1.0; }

has_format() { zkctl cat format | grep -x "format: $SERVED_FORMAT"; }
has_raised_id() { grep -x "cantle-id $SERVED_FORMAT" "primary/$1/id"; }
has_opened_store() { (($(grep -c store-open "primary/run/$1.log") > $2)); }

# kill_when COMMAND...: starts all daemons, and kills them as soon as the command succeeds.
kill_when() {
  server start {m,p,r}{1..3} --no-wait
  wait_for 60 "$@"
  server kill {p,m,r}{1..3}
}

survives_a_kill_after_each_step() {
  fixture_unpack "$1"
  cluster_env
  kill_when has_format
  kill_when has_raised_id p1
  kill_when has_opened_store p2 "$(grep -c store-open primary/run/p2.log)"
  fixture_up
  check_format
  check_tables
  check_writes
  check_upgrade
  check_replicas
}

# bats test_tags=full
@test "every fixture survives a kill after each step of its migration" {
  each_release 0.1.0 survives_a_kill_after_each_step
}

# The steps are too short for a kill to hit the gaps between them, so this test writes those states.
resumes_between_steps() {
  local name
  fixture_unpack "$1"
  cluster_env
  zkctl set format "$(zkctl cat format | sed '/^format:/d; /^upgraded:/d' && echo "format: $SERVED_FORMAT")" --force
  for name in m1 p1; do "$TEST_LIB/set_format.py" id "primary/$name" "$SERVED_FORMAT"; done
  fixture_up
  check_format
  check_tables
  check_writes
}

# bats test_tags=full
@test "every fixture opens after a crash that raised the cluster's format and only some id files" {
  each_release 0.1.0 resumes_between_steps
}

@test "partd restore leaves a directory of an old format alone" {
  fixture_unpack 0.1.0
  run -78 partd restore --data-dir primary/p1 --partition 39f1 </dev/null
  assert_output --partial "has format 1; start this release's partd once"
  assert_equal "$(head -n 1 primary/p1/id)" 'cantle-id 1'
}
