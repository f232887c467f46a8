#!/usr/bin/env bats
# routegen's subcommands, plan files, and the zkctl subcommands that use the planner.
load ../../lib/cluster

setup_file() { cluster_up --servers 4 --mdservers 1; }
teardown_file() { cluster_down; }

# Each test has its own table of 16 partitions, all on p1 to p3.
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  T=t$BATS_TEST_NUMBER
  seq -f 'k%07.0f' 10 10 150 >points
  zkctl table create "$T" --replication quorum --points points --servers p1,p2,p3
  records data 160
  partc load "$T" data --format tsv
}
teardown() {
  cluster_diagnose
  zkctl table drop "$T" --accept-loss
}

txnseq() { zkctl table show "$T" --json | jq .txnseq; }
counts() { routegen table "$T" --json | jq -rs "map($1) | group_by(.) | map(\"\(.[0])=\(length)\") | join(\" \")"; }
replicas() { counts '.servers[]'; }
leaders_are() { [ "$(counts .leader)" = "$1" ]; }
state_is() { [ "$(routegen status "$T" --json | jq -r .state)" = "$1" ]; }
save_plan() { routegen plan "$T" >plan.json || [ $? = 2 ]; }

@test "plan, diff and apply balance replicas and leaders" {
  state_is unbalanced
  save_plan
  run -2 --separate-stderr routegen plan "$T"
  assert_output "$(cat plan.json)"
  assert_equal "$(jq -c '[.moves, .minimum]' plan.json)" '[12,12]'
  run -2 routegen diff plan.json
  assert_line --regexp '^p4 +live +- +100 +0 +12 +0 +4$'
  assert_equal "$(routegen diff "$T" --moves --json | jq -s 'map(.to - .from | length) | add')" 12
  run -0 routegen plan "$T" --repair
  run -2 routegen apply plan.json --dry-run
  jq -S . plan.json | sed 's/: 3,/: 3.0,/; s/$/\r/' | routegen apply - --copies 5 --rate 50000000
  assert_equal "$(zkctl table show "$T" --json | jq -c '.options | [.move_copies, .move_rate]')" '["5","50000000"]'
  assert_equal "$(replicas)" 'p1=12 p2=12 p3=12 p4=12'
  wait_for 60 leaders_are 'p1=4 p2=4 p3=4 p4=4'
  run -0 routegen plan "$T"
  state_is balanced
  verified "$T" --against data --format tsv
}

# bats test_tags=full
@test "a plan file of the previous release, which has no background, is applied" {
  save_plan
  jq -cjS 'del(.checksum, .background) | .algorithm = 1' plan.json >old
  jq --arg sum "$(sha256sum <old | cut -c-64)" '.checksum = $sum' old | routegen apply -
  assert_equal "$(replicas)" 'p1=12 p2=12 p3=12 p4=12'
}

# bats test_tags=full
@test "a plan file of algorithm 2 is applied" {
  save_plan
  jq -cjS 'del(.checksum) | .algorithm = 2' plan.json >old
  jq --arg sum "$(sha256sum <old | cut -c-64)" '.checksum = $sum' old | routegen apply -
  assert_equal "$(replicas)" 'p1=12 p2=12 p3=12 p4=12'
}

# bats test_tags=full
@test "a damaged, edited or stale plan is refused with its cause and changes nothing" {
  save_plan
  local before bytes
  before=$(txnseq)
  refused() { # STATUS TEXT, with the plan on standard input
    run "-$1" routegen apply - --copies 1
    assert_output --partial "$2"
    assert_equal "$(txnseq)" "$before"
  }
  refused 1 'is empty' </dev/null
  for bytes in 1 10 300 -3; do refused 1 'is truncated' < <(head -c "$bytes" plan.json); done
  refused 1 'not valid JSON at line 3' < <(sed '3s/:/=/' plan.json)
  refused 1 'not a routegen plan' <<<'[1]'
  refused 1 'another version' < <(jq '.routegen_plan = 2' plan.json)
  refused 1 'was edited' < <(jq '.changes[0].to[0] = "p9"' plan.json)
  refused 1 'was edited' < <(jq '.table = 5' plan.json)
  jq -cjS 'del(.checksum, .changes[0])' plan.json >edited
  refused 1 'a different plan' < <(jq --arg sum "$(sha256sum <edited | cut -c-64)" '.checksum = $sum' edited)
  zkctl node set p4 weight 50
  refused 4 'stale: a server' <plan.json
  zkctl node set p4 weight 100
  zkctl table set "$T" pipeline star
  before=$(txnseq)
  refused 4 'stale: it is based on transaction' <plan.json
}

# bats test_tags=full
@test "an interrupted apply detaches, and cancel stops the remaining moves" {
  # One copy at a time and one byte per second: the plan cannot finish.
  records data 160 50000
  partc load "$T" data --format tsv
  spawn apply.log routegen apply --table "$T" --rate 1 --copies 1 --progress
  wait_for 30 grep 'copies left' apply.log
  kill -INT "$SPAWN_PID"
  wait "$SPAWN_PID" || [ $? = 75 ]
  grep detached apply.log
  run -75 routegen status --wait --timeout 100ms
  state_is moving
  routegen cancel "$T" --timeout 60s
  state_is unbalanced
  verified "$T" --against data --format tsv
}

# bats test_tags=full
@test "a new hash table is balanced over all servers" {
  zkctl table drop "$T" --accept-loss
  zkctl table create "$T" --keyspace hash --buckets 16 --replication quorum
  assert_equal "$(replicas)" 'p1=12 p2=12 p3=12 p4=12'
  wait_for 60 leaders_are 'p1=4 p2=4 p3=4 p4=4'
  run -0 routegen plan "$T" --leaders
}

# bats test_tags=full
@test "ring placement puts a leader's partitions on one group of servers" {
  zkctl table set "$T" placement ring
  routegen apply --table "$T"
  assert_equal "$(routegen table "$T" --json | jq -s 'map([.preferred_leader, (.servers | sort)]) | unique | length')" 4
  run -0 routegen plan "$T"
}

# bats test_tags=full
@test "drain, reserve and undrain refuse what cannot finish" {
  run -3 zkctl node drain m1
  run -4 zkctl node reserve p1
  assert_output --partial 'zkctl node drain p1'
  zkctl node reserve p4
  run -0 routegen plan "$T"
  run -4 zkctl node remove p1
  assert_output --partial 'needs 3 servers but only 2'
  zkctl node undrain p4
  run -2 zkctl node drain p1 --dry-run
  assert_equal "$(zkctl node show p1 --json | jq -r .flags)" ''
  zkctl node drain p1
  assert_equal "$(replicas)" 'p2=16 p3=16 p4=16'
  run -0 routegen plan "$T"
  zkctl node undrain p1
  run -2 routegen plan "$T"
}

# bats test_tags=full
@test "an impossible replica count is refused" {
  run -64 zkctl table set "$T" replicas three
  run -1 zkctl table set "$T" replicas 2
  assert_output --partial odd
  run -4 zkctl table set "$T" replicas 5
  assert_output --partial 'needs 5 servers but only 4'
}

# bats test_tags=full
@test "racks and weights survive a restart, shape the plan, and are drawn as text" {
  zkctl node set p3 rack '<a&b>'
  zkctl node set p4 rack '<a&b>'
  zkctl node set p4 weight 300
  run -64 zkctl node set p4 rack $'two\nlines'
  server stop p4
  server start p4
  save_plan
  routegen draw plan.json >plan.svg
  run -0 /usr/bin/python3 -c 'import xml.etree.ElementTree as x; print(*x.parse("plan.svg").getroot().itertext(), sep="")'
  assert_line 'weight 300, rack <a&b>'
  assert_line '0 → 12'
  routegen apply plan.json
  assert_equal "$(replicas)" 'p1=16 p2=16 p3=4 p4=12'
  run -5 zkctl node drain p1
  assert_output --partial 'share a rack'
  zkctl node set p4 rack --default
  zkctl node set p4 weight --default
  server stop p4
  server start p4
  assert_equal "$(zkctl node show p4 --json | jq -c '[.rack, .weight]')" '["",100]'
}

# bats test_tags=full
@test "simulate is repeatable and reaches the minimum" {
  simulate() { routegen simulate --buckets 512 --events 10 --json "$@"; }
  assert_equal "$(simulate | jq .table_hash)" "$(simulate | jq .table_hash)"
  [ "$(simulate | jq .table_hash)" != "$(simulate --seed 2 | jq .table_hash)" ]
  simulate --kind arrival --racks 3 --each | jq -es 'length == 10 and all(.moves == .minimum and .imbalance == 0)'
  run -64 simulate --servers 2
}
