#!/usr/bin/env bats
# libcantle creates and drops tables during an upgrade from release 0.8.0, with roles.
load ../lib/cluster

old_local() { "$COMPAT_080_BIN/cantle-local" --dir "$CLUSTER_DIR" "$@"; }
upgrade() {
  old_local stop "$1"
  server start "$1"
}
setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  g++ -std=c++20 -I"$TEST_LIB/../../lib/api" -o table -x c++ - -x none "$CANTLE_BIN/../lib/libcantle.so.0" \
    -Wl,-rpath,"$CANTLE_BIN/../lib" <<'END'
#include <cantle/client.h>
#include <iostream>
int main(int, char** argv) {
  auto client = cantle::Client::connect({.endpoints = {argv[1]}, .token = argv[2]}).value();
  const auto status = argv[3] == std::string("create") ? client.create_table(argv[4]) : client.drop_table(argv[4]);
  if (!status) std::cout << status.error().message;
  return status ? 0 : 1;
}
END
  old_local up --servers 3 --mdservers 1 --roles --tcp-only
  cluster_env
}
teardown() { own_cluster_down; }

table() { ./table "$CANTLE_LOCAL_ENDPOINTS" "$(<"$CANTLE_TOKEN_FILE")" "$@"; }

@test "one new server can create a table, but a drop never skips the drain" {
  run -1 table create t
  assert_output --partial 'too old to create or drop tables'
  upgrade p1
  table create t
  partc put t k v
  run -1 table drop t
  assert_output --partial 'upgrade all servers, or run zkctl table drop'
  partc get t k
  upgrade p2
  upgrade p3
  table drop t
}
