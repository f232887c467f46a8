#!/usr/bin/env bats
# What make dist and make deb say about outdated libraries, with a stand-in for apt's lists.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  SCRIPT=$BATS_TEST_DIRNAME/../../../.build/pending_updates.sh
  INSTALLED=$(dpkg-query -W -f '${Version}' bash)
  printf '%s\n' '#!/bin/sh' "cat '$PWD'/\$1" >apt-cache
  chmod +x apt-cache
  PATH=$PWD:$PATH
  echo ' 500 http://debian.example/debian-security stable-security/main amd64 Packages' >policy
}
offer() { echo "      bash | $1 | http://debian.example/debian $2/main amd64 Packages" >>madison; }

@test "a pending update is named, and called a security update if it is one" {
  offer "$INSTALLED" stable-security
  offer 1.0 stable
  offer 99:9 stable-backports
  run -0 "$SCRIPT" bash
  assert_output ''
  offer 99:2 stable
  run -0 "$SCRIPT" bash
  assert_output --partial "bash $INSTALLED, which has a pending update (99:2)"
  REFUSE_OUTDATED=1 run -0 "$SCRIPT" bash
  offer 99:1 stable-security
  run -0 "$SCRIPT" bash
  assert_output --partial 'pending security update (99:2); run apt-get install --only-upgrade bash'
  REFUSE_OUTDATED=1 run -1 "$SCRIPT" bash
  assert_output --partial 'cannot bundle bash without the security update'
}

@test "missing package lists are reported" {
  : >madison
  : >policy
  run -0 "$SCRIPT" bash
  assert_output --partial 'were not checked; run apt-get update'
}
