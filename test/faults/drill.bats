#!/usr/bin/env bats
# The operator drill on real processes; see "Operator drill" in test/SUITES.md. make test-drill runs more seeds.
load ../lib/cluster

drill() { env -u SEED TMPDIR="$BATS_TEST_TMPDIR" DRILL_JOBS=1 "$@" "$CANTLE_BIN/../test/drill"; }

@test "a short drill of random operator actions loses no write silently" {
  drill SEED=1 STEPS=3
}

# bats test_tags=full
@test "a drill with a forced recovery, a rollback and a rebuild loses no write silently" {
  drill SEED=2 ACTIONS=archive,recover,archive,resync,accept,failover,rebuild,restore
}

# bats test_tags=full
@test "longer drills lose no write silently" {
  drill FIRST=3 SEEDS=2 DRILL_JOBS=2
}
