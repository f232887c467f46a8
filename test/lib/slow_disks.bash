# Slow disks for real processes. Load it after cluster.bash.
#
#   setup_file() { with_slow_disks cluster_up --servers 3; }
#   sync_delay 300 p1
# shellcheck shell=bash

# with_slow_disks COMMAND...: the programs that the command starts obey sync_delay. Also use it for `server start`.
with_slow_disks() {
  local library=$BATS_FILE_TMPDIR/slow_sync.so
  [ -e "$library" ] || gcc -shared -fPIC -o "$library" "$TEST_LIB/slow_sync.c" || return
  LD_PRELOAD=$library "$@"
}

# sync_delay MS NAME...: adds MS to every later sync in these data directories, such as p1, m1 or coord. 0 ends it.
sync_delay() {
  local name dir=${NET_DIR:-$CLUSTER_DIR}
  for name in "${@:2}"; do
    echo "$1" >"$dir/sync-ms.new"
    mv "$dir/sync-ms.new" "$dir/$name.sync-ms"
  done
}
