#!/usr/bin/env bats
# cantle.h as an application sees it: installed, and found by pkg-config. The programs always use a sanitizer.
# bats file_tags=san
load ../../lib/cluster

setup_file() {
  export PREFIX=$BATS_FILE_TMPDIR/prefix
  export PKG_CONFIG_LIBDIR=$PREFIX/lib/pkgconfig
  env -u MAKEFLAGS make -s -C "$BATS_TEST_DIRNAME/../../.." install-library B="$CANTLE_BIN/.." PREFIX="$PREFIX"
  cluster_up --servers 1 --mdservers 1
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { cluster_diagnose; }

# build COMPILER ARGUMENT...: writes ./program, with the library's sanitizer if it has one.
build() {
  local sanitizer=address,undefined
  if nm -D "$PREFIX/lib/libcantle.so" | grep -q __tsan_init; then sanitizer=thread; fi
  # shellcheck disable=SC2046  # a list of flags
  "$@" -Wall -Wextra -Wpedantic -Werror -fsanitize=$sanitizer -fno-sanitize-recover=all \
    $(pkg-config --cflags --libs cantle) -Wl,-rpath,"$PREFIX/lib" -o program
}

@test "the header is C99, and the installed example runs" {
  build gcc -std=c99 "$PREFIX/share/doc/cantle/examples/orders.c"
  run timeout 120 ./program "$CANTLE_LOCAL_ENDPOINTS"
  assert_success
  assert_output 'sold out: order/3
scan: order/1 pear
scan: order/2 pear
watch: order/1 pear
watch: order/2 pear'
}

@test "the manual names every function and error code" {
  grep -oP '\bcantle_\K\w+(?=\()' "$PREFIX/include/cantle.h" | grep -v ^text | sort -u >functions
  sed -n '/CANTLE_OK,/,/}/p' "$PREFIX/include/cantle.h" | grep -oP 'CANTLE_\w+' >codes
  nm -D --defined-only "$PREFIX/lib/libcantle.so" | grep -oP ' cantle_\K\w+' | sort | diff functions -
  while read -r name; do
    grep -qE "(Fn|Dv|==) $name\b" "$BATS_TEST_DIRNAME/../../../man/cantle.h.3" || fail "cantle.h(3) lacks $name"
  done < <(cat functions codes)
}

# bats test_tags=full
@test "the interface survives wrong arguments, any order of freeing, and fork" {
  build g++ -std=c++23 "$BATS_TEST_DIRNAME/../../library/c_test.cc" -lgtest_main -lgtest
  zkctl table create orders --if-not-exists
  ENDPOINTS=$CANTLE_LOCAL_ENDPOINTS ./program
}

# bats test_tags=full
@test "tuple keys, bulk writes and range deletes work in C++ and C" {
  build g++ -std=c++23 "$BATS_TEST_DIRNAME/../../library/bulk_test.cc" -lgtest_main -lgtest
  zkctl table create orders --if-not-exists
  ENDPOINTS=$CANTLE_LOCAL_ENDPOINTS ./program
}
