#!/usr/bin/env bats
# The installed ZooKeeper, as a site starts it, must keep committed writes through restarts and elections.
load ../lib/cluster
load ../lib/zk.sh

teardown() { zk_stop "$BATS_TEST_TMPDIR"; }

start_members() {
  local id
  for id; do
    spawn "zk$id/log" env -C "zk$id" RUNTIME_DIRECTORY= JAVA_TOOL_OPTIONS='-Xmx128m -XX:TieredStopAtLevel=1' \
      bash "$BATS_TEST_DIRNAME/../../cmd/zkctl-site/setup/zoo.sh" start "$PWD/zk$id/config" "$id" 127.0.0.1
    echo "$SPAWN_PID" >"zk$id/pid"
    disown "$SPAWN_PID"
  done
  for id; do wait_for 120 has_mode "$id" ''; done
}
has_mode() { zk_srvr "$PWD" "$1" | grep "^Mode: $2"; }
through() { zkctl --coord "zk://127.0.0.1:$(<"zk$1/port")" "${@:2}"; }

# bats test_tags=full
@test "a ZooKeeper leader passes on the writes that it received while catching up" {
  zk_have || skip "needs Java and ZooKeeper"
  cd "$BATS_TEST_TMPDIR"
  mapfile -t ports < <(zk_free_ports 15)
  for id in 1 2 3 4 5; do
    zk_configure "$PWD/zk$id" "$id" "${ports[id - 1]}" 5 "${ports[@]:5}"
    mkdir "zk$id/config"
    sed '/^server/d; s/^tickTime=.*/tickTime=1000/' "zk$id/zoo.cfg" >"zk$id/config/zoo.cfg"
  done
  # Of the members with the longest log, the one with the highest ID is elected.
  start_members 1 2 3
  start_members 4 5
  through 3 --cluster before init
  zk_kill "$PWD" 1
  zk_kill "$PWD" 5
  through 3 --cluster missed init
  start_members 5
  through 5 --cluster after init
  zk_kill "$PWD" 3
  wait_for 120 has_mode 5 leader

  start_members 1
  for cluster in before after missed; do through 1 --cluster "$cluster" cat format; done
}
