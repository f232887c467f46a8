#!/usr/bin/env bats
# The tools that scripts call in loops do little before their first request. These tests count work, not time.
load ../../lib/cluster

setup() {
  export CANTLE_CONFIG=$BATS_TEST_TMPDIR/conf CANTLE_COORD=file://$BATS_TEST_TMPDIR/coord
  : >"$CANTLE_CONFIG"
  zkctl init
}

needs_plain_build() {
  ! grep -qaE '__[at]san_init' "$(command -v partc)" || skip "needs a build without sanitizers"
}

# allocations COMMAND...: prints how often it calls malloc, as counted by glibc's libmemusage.
allocations() {
  LD_PRELOAD=libmemusage.so "$@" 2>&1 >/dev/null | sed 's/\x1b\[[0-9;]*m//g' | awk '$1 == "malloc|" { print $2 }'
}

@test "partc and zkctl load few libraries, and take OpenSSL from the system" {
  local program
  needs_plain_build
  for program in partc partc-backup zkctl zkctl-site; do
    run -0 ldd "$(command -v "$program")"
    assert_output --partial libssl.so
    refute_output --regexp 'libabsl|libstdc|tcmalloc'
    assert [ "$(grep -c '=>' <<<"$output")" -le 16 ]
  done
}

@test "a subcommand does not pay for the flags of the others" {
  needs_plain_build
  # Only config declares every subcommand.
  assert [ $((2 * $(allocations partc get t k))) -lt "$(allocations partc config)" ]
  assert [ $((2 * $(allocations partc put t k v))) -lt "$(allocations partc config)" ]
  assert [ $((2 * $(allocations zkctl ls))) -lt "$(allocations zkctl config)" ]
}

@test "the file's sections for other subcommands are still checked" {
  printf '[partc.load]\nwindow = 0x10\n[zkctl.table.create]\nreplicas = 1\n' >"$CANTLE_CONFIG"
  run -3 partc get t k
  zkctl ls
  printf '[partc.load]\nwindw = 16\n' >"$CANTLE_CONFIG"
  run -78 partc get t k
  assert_output --partial 'unknown setting windw'
  printf '[partc.load]\nwindow = 1_6\n' >"$CANTLE_CONFIG"
  run -64 partc get t k
  assert_output --partial 'is not an integer'
}

@test "a subprogram gets the global flags and the configuration, and uses its program's name" {
  cd "$BATS_TEST_TMPDIR"
  run -0 zkctl --cluster setup -ojson cert ca --dir certs
  assert_output --regexp '^\{.*certs/ca.pem'
  run -64 zkctl -c <(printf '[zkctl]\njson = true\n[zkctl.table.create]\nreplicas = 1\n') cert renew --within soon
  assert_output --partial '"program":"zkctl"'
  printf '[partc.load]\nwindow = 16\n[partc.restore]\nreplcas = 1\n' >"$CANTLE_CONFIG"
  run -78 partc restore dir
  assert_output --regexp '^partc: .*line 4: unknown setting replcas'
  run -78 partc config
  run -64 respgate -c /dev/null --table import export file
  assert_output --partial 'respgate: --table applies only to run'
  run -0 zkctl -c <(printf '[table.create]\nreplicas = 1\n') cert list --dir certs
  run -64 zkctl -c /dev/null cert issue db1 --dir certs --valid soon --host -h
  assert_output --partial soon
}

@test "a subprogram must be beside its program, but help and other subcommands work without it" {
  cd "$BATS_TEST_TMPDIR"
  cp "$CANTLE_BIN"/{partc,zkctl,respgate} .
  run -1 ./partc backup t dir
  assert_output --partial "cannot run $(pwd -P)/partc-backup, which backup needs"
  run -1 ./zkctl cert list
  assert_output --partial /zkctl-site
  run -1 ./respgate export file
  assert_output --partial /respgate-transfer
  assert_equal "$(./partc help backup)" "$(partc backup --help)"
  run -0 ./partc __complete mirror switch
  assert_output --partial switchover
  run -3 ./partc get backup k
}

@test "a mistaken subcommand gets the whole list, even if an argument names another" {
  run -64 partc --cluster get gte
  assert_output --regexp "unknown subcommand 'gte'; expected one of: .*put.*bench"
}

# bats test_tags=full
@test "every subcommand is found when an argument names another" {
  local program subcommand
  for program in partc zkctl; do
    for subcommand in $("$program" __complete '' | cut -f 1); do
      # shellcheck disable=SC2046  # a nested subcommand, if there is one
      run -64 "$program" --cluster status "$subcommand" $("$program" __complete "$subcommand" '' | cut -f 1 | tail -n 1) --bad
      assert_output --partial "unknown option '--bad'"
    done
  done
}
