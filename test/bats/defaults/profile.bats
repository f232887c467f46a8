#!/usr/bin/env bats
# The profile: one set of defaults for a local cluster, the image and a site.
load ../../lib/cluster
load ../../lib/resp

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() { own_cluster_down; }

# table NAME JQ: a value from the table's map.
table() { zkctl table show "$1" --json | jq -c "$2"; }
profile() { zkctl profile show --json | jq -r .profile; }
setting() { "$1" config --json "${@:3}" | jq -r --arg name "$2" 'select(.setting == $name) | "\(.value) \(.from)"'; }
on_terminal() { script -qec "$*" /dev/null </dev/null; }
range_mib() { sed -n 's/^range_mib: //p' "$1"/*.manifest; }

@test "the profile chooses a new table's defaults, and every flag overrides it" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create plain
  assert_equal "$(table plain '[.replication, .replicas, .options.placement]')" '["quorum",1,"copysets"]'
  assert_equal "$(partc incr plain n)" 1
  zkctl table create cache --redis
  assert_equal "$(table cache '[.keyspace, .options.redis_format, .options.hash]')" '["hash","4","slots"]'
  zkctl table create own --redis --option redis_format=2 --hash xxhash --scale-out=false
  assert_equal "$(table own '.options | [.redis_format, .hash, .placement]')" '["2","xxhash",null]'
  zkctl table create pushed --replication push
  assert_equal "$(table pushed '[.replication, .replicas]')" '["push",1]'
  zkctl table create old --profile none --replicas 1
  assert_equal "$(table old '[.replication, .options.placement]')" '["push",null]'

  run -69 zkctl table create wide --replicas 3
  assert_output --partial 'lower --replicas'
  run -1 zkctl table create even --replicas 2
  assert_output --partial 'pass --replication push'
  run -64 zkctl table create wrong --redis --keyspace range
  run -64 zkctl table create wrong --profile 7
  assert_output --partial 'use 1 or none'

  partc backup plain ranges
  assert_equal "$(range_mib ranges)" 128
  partc backup plain whole --backup-range-mib 0
  assert_equal "$(range_mib whole)" ''

  assert_equal "$(setting partd memory-mib)" ' default'
  assert_equal "$(setting partd memory-mib --from-cluster)" 'auto profile 1'
  assert_equal "$(CANTLE_MAP_COPIES=0 setting mdserver map-copies --from-cluster)" '0 environment CANTLE_MAP_COPIES'
}

@test "a cluster without a profile keeps its defaults, and can adopt one for new tables" {
  cluster_up --profile none --servers 1 --mdservers 2
  assert_equal "$(profile)" none
  run -69 zkctl table create wide
  assert_output --partial 'lower --replicas'
  run -0 --separate-stderr zkctl table create before --replicas 1 --metadata-servers m1
  # shellcheck disable=SC2154  # set by run
  assert_equal "$stderr" ''
  run -0 on_terminal zkctl table create hinted --replicas 1
  assert_line --regexp '^zkctl: hint: .*zkctl profile set 1'
  run -0 on_terminal zkctl table create chosen --replicas 1 --replication push
  refute_output --partial hint

  run -0 zkctl init --if-missing --profile 1
  assert_output --partial 'keeps its profile (none); to change that, run zkctl profile set 1'
  assert_equal "$(profile)" none
  zkctl profile set 1
  run -0 zkctl init --if-missing --profile 1
  assert_output ''
  zkctl table create after
  zkctl table create before --if-not-exists
  assert_equal "$(table before .replication) $(table after .replication)" '"push" "quorum"'
  has_two_copies() { [ "$(table before .metadata_servers)" = '["m1","m2"]' ]; }
  wait_for 60 has_two_copies
  wait_for 30 zkctl fsck
}

# bats test_tags=full
@test "servers that are down or dead do not lower a new table's replica count" {
  cluster_up --servers 3 --mdservers 1
  server stop r2 p2 r3 p3
  zkctl node dead p3
  run -69 zkctl table create t
  assert_output --partial '3 servers are needed'
}

# bats test_tags=full
@test "a rebuild restores the profile, and a profile of a later release is refused" {
  cluster_up --profile none --servers 1 --mdservers 1
  zkctl profile set 1
  wait_for 20 grep -q 1 c/m1/profile
  server down
  rm -r c/coord
  zkctl inventory c/m1 m1.inventory
  zkctl rebuild m1.inventory c/p1
  assert_equal "$(profile)" 1

  server start m1 p1 r1
  zkctl set /cantle 'profile: 99' --force
  run -78 zkctl table create t
  assert_output --partial 'upgrade it, or pass --profile'
  zkctl table create t --profile 1
}

# bats test_tags=full
@test "partd takes its memory budget from its cgroup only under the profile" {
  unshare --mount true || skip "needs mount namespaces"
  cat >limited <<'END'
mount -t tmpfs cgroup /sys/fs/cgroup
echo $((1 << 30)) >/sys/fs/cgroup/memory.max
exec "$@"
END
  budget_after_restart() {
    server stop p1 >&2
    server start p1 --wrap "unshare --mount sh -e $PWD/limited" >&2
    "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" status | jq '.counts[] | select(.name == "memory_budget_bytes") | .value'
  }
  cluster_up --profile none --servers 1 --mdservers 1
  assert_equal "$(budget_after_restart)" 0
  zkctl profile set 1
  assert_equal "$(budget_after_restart)" $((1 << 30))
}

# Prints "PROGRAM SETTING VALUE" for the output of config, without addresses, paths, sizes and security. Of the other
# ports of respgate it keeps whether they are open.
behaviour() {
  jq -r --arg program "$1" '
    select(.setting | test("^(coord|id|rack|listen|metrics-listen|advertise|announce|socket|partd|pusher|data-dir)$") | not)
    | select(.setting | test("^(tls-.*|token-file|roles-file|audit-log|coord-auth-file)$") | not)
    | "\($program) \(.setting) \(if .setting | endswith("-listen") then .value != "" else .value end)"'
}

# config_of NAME: runs config with the arguments and environment of that daemon.
config_of() {
  local pid arguments variables
  read -r pid _ <"$CLUSTER_DIR/run/$1.pid"
  mapfile -d '' arguments <"/proc/$pid/cmdline"
  mapfile -d '' variables <"/proc/$pid/environ"
  arguments[1]=config
  if [[ $1 =~ ^([mp]1|respgate)$ ]]; then arguments+=(--from-cluster); fi
  env -i "${variables[@]}" "${arguments[@]}" --json | behaviour "${arguments[0]##*/}"
}

local_settings() (
  cluster_env
  for name in m1 p1 r1 httpgate respgate; do config_of "$name"; done
  for tool in zkctl partc; do "$tool" config --from-cluster --json | behaviour "$tool"; done
)

site_settings() {
  for program in mdserver partd replpush httpgate respgate zkctl partc; do
    env -i "$CANTLE_BIN/$program" config -c site/hosts/db1/cantle.conf --json | behaviour "$program"
  done
}

@test "a local cluster, the image and a site have the same effective settings" {
  zkctl setup site db1 db2 db3 --profile 1 --http --resp --backup db1
  site_settings >site.txt
  [ "$(grep -c ' profile 1$' site.txt)" = 5 ]
  grep -qx 'respgate pipeline-order connection' site.txt
  assert_equal "$(grep -c '^metrics-listen' site/hosts/db1/cantle.conf)" 7

  server up --profile 1 --servers 1 --mdservers 1 --http --resp
  local_settings >local.txt
  diff site.txt local.txt
  server down

  # The image's entry point, with addresses that a test may use.
  local entry_point
  mapfile -t entry_point < <(sed -n 's/^ENTRYPOINT //p' "$TEST_LIB/../../.build/Containerfile" | jq -r '.[]')
  export CLUSTER_DIR=$PWD/image
  CANTLE_LOCAL_DIR=$CLUSTER_DIR spawn image.log "${entry_point[@]}" --profile 1 --listen 127.0.0.1 --base-port 0
  wait_for 60 server status
  local_settings >image.txt
  kill "$SPAWN_PID"
  wait "$SPAWN_PID"
  diff site.txt image.txt
}

@test "setup adopts the profile, and does not take it from another site's configuration" {
  zkctl setup site db1 db2 db3
  run -1 grep -r profile site
  zkctl setup site --profile 1
  zkctl setup site db4
  for file in admin.conf hosts/db1/cantle.conf hosts/db4/cantle.conf; do
    assert_equal "$(setting zkctl profile -c "site/$file")" "1 file site/$file"
  done
  run -4 zkctl setup site --profile none
  CANTLE_CONFIG=site/admin.conf zkctl setup other db5
  run -1 grep -r profile other
}

@test "setup removes the slot order of release 0.8.0 once, and keeps the operator's" {
  order() { setting respgate pipeline-order -c "site/hosts/$1/cantle.conf" | cut -d' ' -f1; }
  add_order() { sed -i '/^full-sweep-interval/i pipeline-order = "slot"'"${2:-}" "site/hosts/$1/cantle.conf"; }
  zkctl setup site db1 db2 db3 --resp
  assert_equal "$(order db1)" connection

  sed -i /order-reviewed/d site/plan
  rm -f site/undo
  add_order db1
  add_order db2 ' # our keys have tags'
  run -0 zkctl setup site
  assert_line --regexp 'db1/cantle.conf: removed pipeline-order'
  assert_line --regexp 'db2/cantle.conf: kept your pipeline-order'
  assert_equal "$(order db1) $(order db2)" 'connection slot'

  add_order db1
  zkctl setup site
  assert_equal "$(order db1)" slot
}
