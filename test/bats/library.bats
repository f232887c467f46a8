#!/usr/bin/env bats
# libcantle as an application sees it: installed, found by pkg-config, and built outside the source tree.
# bats file_tags=early
load ../lib/cluster
load ../lib/resp

# compile SOURCE OUTPUT [FLAGS]
compile() {
  # shellcheck disable=SC2046  # a list of flags
  g++ -std=c++23 -Wall -Wextra -Werror "$1" -o "$2" "${@:3}" $(pkg-config --cflags --libs cantle) -Wl,-rpath,"$PREFIX/lib"
}

setup_file() {
  export PREFIX=$BATS_FILE_TMPDIR/prefix
  export PKG_CONFIG_LIBDIR=$PREFIX/lib/pkgconfig
  env -u MAKEFLAGS make -s -C "$BATS_TEST_DIRNAME/../.." install-library B="$CANTLE_BIN/.." PREFIX="$PREFIX"
  cd "$BATS_FILE_TMPDIR" || return
  cp "$BATS_TEST_DIRNAME/../library/"{api,growth,host}_test.cc .
  compile api_test.cc api_test -lgtest_main -lgtest
}

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
}
teardown() {
  resp_down
  own_cluster_down
}

orders_up() {
  cluster_up --mdservers 1 --servers "$@"
  zkctl table create orders --replication quorum --replicas "$1"
  ENDPOINTS=$(zkctl cat nodes/active/p1 | sed -n 's/^tcp: //p')
}
api_test() { ENDPOINTS=$ENDPOINTS "$BATS_FILE_TMPDIR/api_test" --gtest_filter="$1"; }

@test "the headers need only standard C++17, and the library exports nothing internal" {
  run -1 grep -rP '^#include (?!<[a-z_]+>|"[a-z]+\.h")' "$PREFIX/include/cantle"
  g++ -std=c++17 -Wall -Wextra -Wpedantic -Werror -fsyntax-only -I"$PREFIX/include" -x c++ - <<<'#include <cantle/election.h>'
  nm -DC --defined-only "$PREFIX/lib/libcantle.so" >symbols
  grep -q 'Client::connect' symbols
  run -1 grep -vE ' cantle::v0::(Client|Election|Term|Lock|Transaction|Tuple|Watch)::| cantle_[a-z_]+@| CANTLE_1$' symbols
}

# bats test_tags=full
@test "the installed example builds and runs" {
  compile "$PREFIX/share/doc/cantle/examples/orders.cc" orders
  orders_up 1
  run -0 env -u CANTLE_COORD timeout 120 ./orders "$ENDPOINTS"
  assert_line --index 0 --partial NOT_FOUND
  assert_line 'scan: order/1 shipped'
  assert_line 'watch: order/2 reserved'
}

@test "blocking and asynchronous calls work, also across repartitioning and failover" {
  orders_up 3
  zkctl table create pushed --replication push
  zkctl table create places --replication quorum --keyspace space:2
  zkctl table create ledger --replication quorum --keyspace hash --buckets 2
  api_test 'Api.*:Cluster.*'
}

@test "a transaction's cost in the client follows the number of its calls" {
  compile "$BATS_FILE_TMPDIR/growth_test.cc" growth_test -lgtest_main -lgtest
  orders_up 1
  zkctl table create ledger --replication quorum --replicas 1 --keyspace hash --buckets 1
  ENDPOINTS=$ENDPOINTS ./growth_test
}

@test "applications create and drop tables" {
  orders_up 3
  api_test 'Tables.*'
}

# bats test_tags=full
@test "table changes survive a killed server, a lost reply and a stuck zkctl" {
  # partd runs the zkctl next to its executable, so it needs a copy and not a link.
  mkdir bin
  ln -s "$CANTLE_BIN"/* bin
  rm bin/{partd,zkctl,cantle-local}
  cp "$CANTLE_BIN"/{partd,cantle-local} bin
  cat >bin/zkctl <<END
#!/bin/bash
set -- "$CANTLE_BIN/zkctl" "\$@"
mv "$PWD/intercept" "$PWD/intercepted" 2>/dev/null || exec "\$@"
cd "$PWD" && CANTLE_COORD=\$(<coord) CANTLE_CLUSTER=\$(<cluster) source ./intercepted
END
  chmod +x bin/zkctl
  PATH=$PWD/bin:$PATH
  orders_up 3
  echo "$CANTLE_COORD" >coord
  echo "$CANTLE_CLUSTER" >cluster
  api_test 'TableFaults.*'
}

@test "connect_stored reads encoded Redis values" {
  orders_up 1
  zkctl table create resp --replication quorum --keyspace hash --buckets 1 --replicas 1 --option redis_format=4
  resp_up --table resp
  URL=$RESP_URL cli set long "$(printf %039999d 0)"
  URL=$RESP_URL cli append long 7
  api_test 'Redis.*'
}

@test "the library works with TLS and a token" {
  orders_up 1 --tls --roles --tcp-only
  zkctl table create secret --replication push --replicas 1
  zkctl token create app --writer orders --writer planned >app.token
  zkctl token create deployer --operator >deployer.token
  server reload
  wait_for 20 partc --endpoints "$ENDPOINTS" --token-file app.token count orders
  TOKEN=$(<app.token) OPERATOR_TOKEN=$(<deployer.token) api_test 'Secure.*'
  run -0 jq -r 'select(.event == "request" and .principal == "deployer") | .method + " " + .arguments' "$CANTLE_AUDIT_LOG"
  assert_line --index 0 --partial 'table.create table=planned'
  assert_line --index 1 --partial 'table.drop table=planned'
  run -1 grep zkctl-output "$CLUSTER_DIR/run/p1.log" # such as a warning that the transactions were not drained
}

# bats test_tags=full
@test "the host survives exit, fork, missing descriptors and its own OpenSSL errors" {
  compile "$BATS_FILE_TMPDIR/host_test.cc" host_test -lssl -lcrypto
  orders_up 1 --tls --tcp-only
  for scenario in exit exit-own-openssl few-descriptors closed-descriptors fork openssl-errors; do
    echo "$scenario"
    timeout 120 ./host_test "$scenario" "$ENDPOINTS" "$CANTLE_TLS_CA" "$CANTLE_TLS_CERT" "$CANTLE_TLS_KEY"
  done
  assert_equal "$(partc count orders --prefix exit/)" 200
}
