#!/usr/bin/env bats
# Mirror directories that release 0.5.0 wrote, used by the current partc while the servers still run 0.5.0.
load ../lib/cluster

old() { "$COMPAT_050_BIN/$1" "${@:2}"; }
west() { CANTLE_COORD=$WEST "$@"; }
table() { old zkctl table create --replication quorum --replicas 1 "$@"; }
old_mirror() { west old partc mirror run dir "$@" --from "$CANTLE_COORD" --once; }

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true CLUSTER_DIR=$BATS_FILE_TMPDIR/west
  old cantle-local --dir "$CLUSTER_DIR" up --servers 1 --mdservers 1
  cluster_env
  export WEST=$CANTLE_COORD CLUSTER_DIR=$BATS_FILE_TMPDIR/east
  old cantle-local --dir "$CLUSTER_DIR" up --servers 2 --mdservers 1
  cluster_env
}
teardown_file() {
  CLUSTER_DIR=$BATS_FILE_TMPDIR/west cluster_down
  cluster_down
}
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { cluster_diagnose; }

@test "a failover after a switchover of 0.5.0 keeps the table's options" {
  table a --servers p1 --option ttl=1d
  old_mirror a
  old partc mirror switchover dir
  run -0 partc mirror failover dir
  assert_output --partial 'lock tokens can go backwards'
  partc put a k v
  partc get a k --json --show-ttl | jq -e .expires_ms
}

@test "a failover of 0.5.0 can be failed back" {
  table b --servers p1
  old_mirror b
  partc put b lost v
  old partc mirror failover dir
  west partc put b new v
  partc mirror failback dir --json | jq -e '.lost_records == 1'
  assert_equal "$(partc scan b -o name)" new
}

@test "a mirror of 0.5.0 continues, and stops at a forced recovery that starts no timeline" {
  table c --servers p2
  old_mirror c
  records input 100 10
  partc load c input --format tsv
  run -0 partc mirror run dir --once
  refute_output --partial warning
  server kill p2
  old zkctl wait node:p2:gone
  old zkctl recover --accept-loss
  partc put c new v --timeout 60s
  run -4 partc mirror run dir --once
  assert_equal "$(west partc count c)" 100
}

# bats test_tags=full
@test "a failback saves records at LSNs that a recovery reused" {
  server start p2
  table d --servers p2
  for key in a b c; do partc put d "$key" v; done
  old_mirror d
  server kill p2
  old zkctl wait node:p2:gone
  old zkctl recover --accept-loss
  for key in {1..10}; do partc put d "$key" v --timeout 60s; done
  partc mirror failover dir --accept-loss
  partc mirror failback dir --json | jq -e '.lost_records == 10'
}
