#!/usr/bin/env bats
# The defaults, which are the same for a local cluster, the image and a site.
load ../../lib/cluster
load ../../lib/resp

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() { own_cluster_down; }

# table NAME JQ: a value from the table's map.
table() { zkctl table show "$1" --json | jq -c "$2"; }
setting() { "$1" config --json "${@:3}" | jq -r --arg name "$2" 'select(.setting == $name) | "\(.value) \(.from)"'; }
range_mib() { sed -n 's/^range_mib: //p' "$1"/*.manifest; }

@test "a new table is a quorum table that grows, and every flag overrides that" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create plain
  assert_equal "$(table plain '[.replication, .replicas, .options.placement]')" '["quorum",1,"copysets"]'
  assert_equal "$(partc incr plain n)" 1
  zkctl table create cache --redis
  assert_equal "$(table cache '[.keyspace, .options.redis_format, .options.hash]')" '["hash","4","slots"]'
  zkctl table create own --redis --option redis_format=2 --hash xxhash "${FIXED_LAYOUT[@]}"
  assert_equal "$(table own '.options | [.redis_format, .hash, .placement]')" '["4","xxhash",null]'
  zkctl table create pushed --replication push
  assert_equal "$(table pushed '[.replication, .replicas]')" '["push",1]'

  run -69 zkctl table create wide --replicas 3
  assert_output --partial 'lower --replicas'
  run -1 zkctl table create even --replicas 2
  assert_output --partial 'pass --replication push'
  run -64 zkctl table create wrong --redis --keyspace range

  partc backup pushed converted
  partc restore converted --as converted --replication quorum
  assert_equal "$(table pushed .options.read_level) $(table converted .options.read_level)" '"majority" null'

  partc backup plain ranges
  assert_equal "$(range_mib ranges)" 128
  run -64 partc backup plain whole --backup-range-mib 0
  assert_output --partial 'delete the setting'
  run -64 partc archive whole --once --backup-range-mib 0
  assert_not_exists whole

  assert_equal "$(setting partd memory-mib)" 'auto default'
  assert_equal "$(setting respgate full-sweep-interval)" '7d default'
}

@test "creating a table fails if it exists with other settings" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create t --keyspace hash --option ttl=2s
  zkctl table create t --if-not-exists --redis --option ttl=2000ms --option split_bytes=1G --replicas 1
  for flag in --option=ttl=30d --option=max_bytes=1G --replicas=3 --hash=xxhash --group=g; do
    run -4 zkctl table create t --if-not-exists "$flag"
    assert_output --regexp "already exists with [a-z_]+=.*, not ${flag##*=};"
  done
}

@test "creating a table depends on no other table, and on no server's files" {
  create_from_python() {
    /usr/bin/python3 -c 'import sys, cantle; cantle.Client().create_table(sys.argv[1], replicas=1)' "$1"
  }
  use_python_package
  : >server.conf
  cluster_up --servers 1 --mdservers 3 --mdserver-arg --map-copies=0 --partd-arg "--config=$PWD/server.conf"
  zkctl table create lost --metadata-servers m3
  server kill m3
  zkctl wait node:m3:gone
  echo 'log-levl = "debug"' >server.conf
  create_from_python t
  partc put t k v
}

@test "when a cluster grows, a replica count that nobody chose is reported and raised" {
  reported() { zkctl status --json | jq -r '[.findings[] | select(.kind == "few-replicas").table] | join(" ")'; }
  cluster_up --servers 1 --mdservers 1
  for name in auto lowered old; do zkctl table create "$name"; done
  zkctl table create chosen --replicas 1
  zkctl set distribution/1_old '' --force # as release 0.9.0 left it
  partc put auto k v
  assert_equal "$(reported)" ''
  server add server
  assert_equal "$(reported)" 'auto lowered old'
  server add server
  zkctl table create late --replicas 2 --replication push
  zkctl set distribution/1_late '' --force
  assert_equal "$(reported)" 'auto lowered old'
  zkctl table set lowered replicas 3
  zkctl table set lowered replicas 1

  server up --auto
  only_old() { [ "$(reported)" = old ]; }
  wait_for 60 only_old
  assert_equal "$(zkctl table list --json | jq -j .replicas)" 31211
  zkctl table set old replicas 1
  wait_for 30 zkctl status
  server kill p1
  assert_equal "$(partc get auto k)" v
}

@test "a single copy on two servers is a problem until somebody chooses it, also after a restore or undrop" {
  reported() { zkctl status --json | jq -r '[.findings[] | select(.kind == "few-replicas").table] | join(" ")'; }
  cluster_up --servers 2 --mdservers 1
  zkctl table create t
  zkctl table create pushed --replication push
  partc put t k v
  run -2 zkctl status -x
  assert_output --partial 'table t has only one replica'
  assert_output --partial 'add a third server'
  partc backup t dir
  partc restore dir --as inherited
  partc restore dir --as second --replication push
  zkctl table drop t --accept-loss
  wait_for 60 zkctl table undrop t --replicas 1
  assert_equal "$(reported)" 'inherited second'
  zkctl table set inherited replicas 1
  zkctl table set second replicas 2
  wait_for 30 zkctl status -x
}

# bats test_tags=full
@test "a low replica count is still reported after a rebuild" {
  reported() { zkctl status --json | jq -r '[.findings[] | select(.kind == "few-replicas").table] | join(" ")'; }
  COORD='file' cluster_up --servers 1 --mdservers 1
  zkctl table create small
  server add server
  server add server
  server down
  rm -r "$CLUSTER_DIR/coord"
  zkctl rebuild "$CLUSTER_DIR"/{m1,p1,p2,p3}
  server up
  assert_equal "$(reported)" small
}

@test "a metadata server joins a map that has too few" {
  cluster_up --servers 1 --mdservers 2
  zkctl table create t --metadata-servers m1
  has_two_copies() { [ "$(table t .metadata_servers)" = '["m1","m2"]' ]; }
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
@test "partd takes its memory budget from its cgroup" {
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
  cluster_up --servers 1 --mdservers 1
  assert_equal "$(budget_after_restart)" $((1 << 30))
}

# Prints "PROGRAM SETTING VALUE" for the output of config, without addresses, paths, sizes and security. Of the other
# ports of respgate it keeps whether they are open.
behaviour() {
  jq -r --arg program "$1" '
    select(.setting | test("^(coord|id|rack|listen|metrics-listen|advertise|announce|socket|partd|pusher|data-dir)$") | not)
    | select(.setting | test("^(tls-.*|owner-only|all-users|trusted-network|token-file|roles-file|audit-log|coord-auth-file)$") | not)
    | "\($program) \(.setting) \(if .setting | endswith("-listen") then .value != "" else .value end)"'
}

# config_of NAME: runs config with the arguments and environment of that daemon.
config_of() {
  local pid arguments variables
  read -r pid _ <"$CLUSTER_DIR/run/$1.pid"
  mapfile -d '' arguments <"/proc/$pid/cmdline"
  mapfile -d '' variables <"/proc/$pid/environ"
  arguments[1]=config
  env -i "${variables[@]}" "${arguments[@]}" --json | behaviour "${arguments[0]##*/}"
}

local_settings() (
  cluster_env
  for name in m1 p1 r1 httpgate respgate; do config_of "$name"; done
  for tool in zkctl partc; do "$tool" config --json | behaviour "$tool"; done
)

site_settings() {
  for program in mdserver partd replpush httpgate respgate zkctl partc; do
    env -i "$CANTLE_BIN/$program" config -c site/hosts/db1/cantle.conf --json | behaviour "$program"
  done
}

@test "a local cluster, the image and a site have the same effective settings" {
  zkctl setup site db1 db2 db3 --http --resp --backup db1
  site_settings >site.txt
  grep -qx 'respgate pipeline-order connection' site.txt
  assert_equal "$(grep -c '^metrics-listen' site/hosts/db1/cantle.conf)" 7

  server up --servers 1 --mdservers 1 --http --resp
  local_settings >local.txt
  diff site.txt local.txt
  server down

  # The image's entry point, with addresses that a test may use.
  local entry_point
  mapfile -t entry_point < <(sed -n 's/^ENTRYPOINT //p' "$TEST_LIB/../../.build/Containerfile" | jq -r '.[]')
  export CLUSTER_DIR=$PWD/image
  CANTLE_LOCAL_DIR=$CLUSTER_DIR spawn image.log "${entry_point[@]}" --listen 127.0.0.1 --base-port 0
  wait_for 60 server status
  local_settings >image.txt
  kill "$SPAWN_PID"
  wait "$SPAWN_PID"
  diff site.txt image.txt
}

@test "a site with the settings of 0.9.0 opens, and setup removes them" {
  zkctl setup site db1 db2 db3
  cp -a site before
  printf '%s\n' scale-out 'profile: 1' >>site/plan
  sed -i '/^cluster = /a profile = 1\nzkctl.scale-out = true' site/admin.conf site/hosts/*/cantle.conf
  assert_equal "$(setting zkctl cluster -c site/admin.conf)" 'cantle file site/admin.conf'
  zkctl setup site
  diff -r -x undo -x revisions before site
}

@test "setup removes the slot order of release 0.8.0 once, and keeps the operator's" {
  order() { setting respgate pipeline-order -c "site/hosts/$1/cantle.conf" | cut -d' ' -f1; }
  add_order() { sed -i '/^announce/i pipeline-order = "slot"'"${2:-}" "site/hosts/$1/cantle.conf"; }
  zkctl setup site db1 db2 db3 --resp
  assert_equal "$(order db1)" connection

  echo scale-out >>site/plan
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
