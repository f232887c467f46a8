#!/usr/bin/env bats
# The procedures of cantle-security(7) that secure a running cluster. No request may fail meanwhile.
# bats file_tags=full
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  : >cantle.conf
  LOADS=()
}
teardown() {
  kill "${LOADS[@]}" 2>/dev/null || true
  own_cluster_down
}

up() {
  cluster_up --mdservers 1 --config cantle.conf
  for kind in push quorum; do zkctl table create "$kind" --replication "$kind"; done
}
start_load() { # NAME
  for kind in push quorum; do
    spawn "$1-$kind.log" partc bench mixed "$kind" --rate 100 --duration 10m --timeout 60s --history "$1-$kind.history"
    LOADS+=("$SPAWN_PID")
  done
  makes_progress "$1"
}
longer() { [ "$(wc -c <"$1")" -gt "$2" ]; }
makes_progress() {
  for kind in push quorum; do wait_for 60 longer "$1-$kind.history" "$(stat -c %s "$1-$kind.history" || echo 0)"; done
}
stop_load() { # NAME, of the oldest load
  makes_progress "$1"
  for pid in "${LOADS[@]:0:2}"; do
    kill -INT "$pid"
    wait "$pid" || fail "$(cat "$1"-*.log)"
  done
  LOADS=("${LOADS[@]:2}")
}
restart() { for name in "${@:2}"; do server stop "$name" && server start "$name" -- "$1" || return; done; } # FLAG NAME...

turn_roles_on() { # PERMISSIVE_SECTION
  up
  start_load old
  printf '%s = "%s"\n' roles-file "$PWD/roles.conf" audit-log "$PWD/audit.log" >>cantle.conf
  zkctl token create servers --server >server.token
  zkctl token create app --writer push,quorum >app.token
  cp roles.conf final.conf
  printf '%b\npermissive = true\n' "$1" >>roles.conf
  server reload
  wait_for 30 grep would-deny audit.log

  restart --token-file=server.token m1 p1 r1 p2 r2 p3 r3
  CANTLE_TOKEN_FILE=$PWD/app.token start_load new
  stop_load old
  mv final.conf roles.conf
  server reload
  stop_load new

  run -1 grep '"event":"denied"' audit.log
  run -77 partc get push k
  for kind in push quorum; do CANTLE_TOKEN_FILE=$PWD/app.token verified "$kind" --quick; done
}

@test "roles are turned on under load in an open cluster" {
  turn_roles_on '[anonymous]'
  : >cantle.conf
  run ! server reload
  assert_output --partial 'restart the server to turn roles off'
  run -77 partc get push k
}

# bats test_tags=slow
@test "roles are turned on under load in a cluster with a shared token" {
  printf shared >shared.token
  echo "token-file = \"$PWD/shared.token\"" >cantle.conf
  turn_roles_on "[legacy]\ntoken-sha256 = $(sha256sum <shared.token | cut -c-64)"
}

# bats test_tags=slow
@test "a ZooKeeper tree is secured under load" {
  # shellcheck source=test/lib/zk.sh
  source "$BATS_TEST_DIRNAME/../../lib/zk.sh"
  zk_have || skip "needs Java and ZooKeeper"
  COORD=zk up
  start_load app
  run -2 zkctl acl check
  echo cantle:secret >zk.auth
  export CANTLE_COORD_AUTH_FILE=$PWD/zk.auth
  restart --coord-auth-file=zk.auth m1 p1 p2
  run -5 zkctl acl secure
  assert_output --regexp 'p3 would be locked out'
  restart --coord-auth-file=zk.auth p3
  zkctl acl secure

  zkctl table create later --replication quorum
  partc put later k v --timeout 60s
  splitter split later key:k --at m
  restart --coord-auth-file=zk.auth p1
  stop_load app
  run -0 zkctl acl check
  unset CANTLE_COORD_AUTH_FILE
  run -0 partc get later k
  run -77 zkctl node set p1 weight 1
  assert_output --partial "check --coord-auth-file"
}
