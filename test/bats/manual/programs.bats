#!/usr/bin/env bats
# The examples in the pages of the programs and libraries, in cantle(7) and in cantle-monitoring(7).
load ../../lib/cluster
load ../../lib/man/examples
load ../../lib/recovery

setup_file() {
  export BATS_NO_PARALLELIZE_WITHIN_FILE=true
  CANTLE_METRICS_LISTEN=127.0.0.1:0 cluster_up --servers 3 --mdservers 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  cluster_diagnose
  drop_tables
}

tables() { for table in "$@"; do zkctl table create "$table"; done; }
partitions() { partc route "$1" --json | wc -l; }
# compile COMPILER ARGUMENT...: writes ./program.
compile() {
  "$@" -Wall -Wextra -Werror -I"$TEST_LIB/../../lib/api" "$CANTLE_BIN/../lib/libcantle.so.1" \
    -Wl,-rpath,"$CANTLE_BIN/../lib" -o program
}

@test "partc(1): the first example" {
  tables orders orders2 products
  printf '%s\n' id,name 7,pear >products.csv
  run_example partc.1 DESCRIPTION
  assert_line --regexp '2024-001.*3 apples'
  assert_equal "$(partc get products 7 | jq -r .name)" pear
  assert_equal "$(partc get orders2 2024-001)" '3 apples'
}

# bats test_tags=full
@test "partc(1): unusual keys, and locks" {
  tables t locks
  printf '\xff\xd8\n' >photo.jpg
  key=$'-a\nb' run_example partc.1 'Keys and values:1'
  partc get t -- $'-a\nb' | cmp - photo.jpg
  run_example partc.1 'Keys and values:2'
  assert_equal "$(partc count t)" 0

  ln -s /bin/echo report.sh
  run_example partc.1 Locks
  assert_output -- --full
}

# bats test_tags=full
@test "cantle(7) and partc(1): keyspaces and points" {
  run_example cantle.7 Keyspaces
  zkctl table show events --json | jq -e '.keyspace == "range"'
  zkctl table show users --json | jq -e '.keyspace == "hash"'
  partc put places paris capital --point 2.35,48.86
  run_example partc.1 'Spatial tables'
  assert_output --partial berlin
  refute_output --partial paris
}

# bats test_tags=full
@test "cantle(7) and splitter(8): splits and merges" {
  tables orders packages
  printf '%s\tv\n' 2024-00{1..9} | partc load orders --format tsv
  run_example cantle.7 'Partition names'
  assert_equal "$(partitions orders)" 2

  # The merge fails unless the split has separated its keys.
  run_example splitter.8 DESCRIPTION
  assert_equal "$(partitions packages)" 1
}

# bats test_tags=full
@test "zkctl(8): the first example" {
  wait_for 60 zkctl status -x
  run_example zkctl.8 DESCRIPTION
  partc put sessions k v
  contents sessions | jq -e '.[3] / 1000 - now | . > 6 * 86400 and . <= 7 * 86400'
}

# bats test_tags=full
@test "routegen(1): a plan spreads a table over all servers" {
  zkctl table create orders --keyspace hash --buckets 4 --replicas 1 --servers p1
  run_example routegen.1 DESCRIPTION
  assert_equal "$(routegen table orders --json | jq -r '.servers[]' | sort -u | xargs)" 'p1 p2 p3'
}

# bats test_tags=full
@test "cantle-monitoring(7): each query finds a server's metrics" {
  local n query url
  tables t
  "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" put '{"table": "t", "key": "k", "value": "v"}'
  url=http://$(grep -oPm 1 'metrics address=\K\S+' "$CLUSTER_DIR/run/p1.log")/metrics
  curl -sSf --noproxy '*' "$url" | grep ^cantle_ >metrics
  for n in 1 2; do
    query=$(example cantle-monitoring.7 EXAMPLES:$n)
    # Each series rises from 0 to its scraped value within a minute.
    jq -Rn --arg query "$query" '{tests: [{interval: "30s",
      input_series: [inputs | capture("(?<series>.*) (?<values>.*)") | .values |= "0 0 " + .],
      promql_expr_test: [{expr: "group(\($query) > 0)", eval_time: "1m", exp_samples: [{value: 1}]}]}]}' \
      metrics >query.yml
    promtool test rules query.yml
  done
}

# bats test_tags=full
@test "cantle.h(3): a read and a transaction" {
  local add='cantle_txn_add(txn, &(cantle_op){.kind = CANTLE_OP_PUT, .table = "orders",
    .key = cantle_text_key("1001"), .value = cantle_text("3 apples")});'
  {
    printf '%s\n' '#include <cantle.h>' '#include <stdio.h>' 'static void write_order(cantle_client* client) {'
    example cantle.h.3 Transactions '/* cantle_txn_read(txn, ...), then cantle_txn_add(txn, ...) */' "$add"
    echo '} int main(void) {'
    example cantle.h.3 DESCRIPTION db1:7410,db2:7410 "$CANTLE_LOCAL_ENDPOINTS" \
      'cantle_client_free(' 'write_order(client); cantle_client_free('
    echo '}'
  } >app.c
  compile gcc -std=c99 -Wpedantic app.c
  tables orders
  run -0 timeout 60 ./program
  assert_output --partial NOT_FOUND
  run -0 timeout 60 ./program
  assert_output '3 apples'
}

# bats test_tags=full
@test "libcantle(3): a read, a scan and a transaction" {
  {
    example libcantle.3 DESCRIPTION '"db1:7410", "db2:7410"' "\"${CANTLE_LOCAL_ENDPOINTS%%,*}\"" |
      sed '$d' # leaves main open
    example libcantle.3 Scans '"order/"' '"order/", .limit = 2' # several pages
    example libcantle.3 Transactions
    echo '}'
  } >app.cc
  compile g++ -std=c++23 app.cc
  tables sessions orders accounts
  printf '%s\tv\n' order/{1..5} other | partc load orders --format tsv
  partc put accounts ann 70
  timeout 60 ./program >printed
  { printf data && printf '%s v\n' order/{1..5}; } | diff - printed
  assert_equal "$(partc get accounts ann) $(partc get accounts bob)" '20 50'
}
