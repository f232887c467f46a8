#!/usr/bin/env bats
# The Python package, with the library of this build. Its tests are in test/library/python.
# bats file_tags=early
load ../../lib/cluster

TESTS=$BATS_TEST_DIRNAME/../../library/python

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  use_python_package
  export PYTEST_PLUGINS=cantle.pytest_plugin PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
  export TMPDIR=$BATS_TEST_TMPDIR
}

# pytest NAME...: runs test_NAME.py.
pytest() {
  local names=("${@/#/$TESTS/test_}")
  "$PYTHON" -m pytest -q -s -p no:cacheprovider -W error::pytest.PytestUnraisableExceptionWarning "${names[@]/%/.py}" 3>&-
}

# bats test_tags=san
@test "records, transactions, watches and locks work, and wrong arguments raise" {
  pytest records transactions watches_and_locks arguments
}

@test "tuple keys sort as tuples do, and a tuple prefix matches whole elements" {
  pytest tuples
}

@test "bulk writes keep their order, say how far they came, and use constant memory" {
  PYTEST_ADDOPTS='-k "not outage"' pytest bulk
}

# bats test_tags=full
@test "put_many resumes after an outage, and continues through a failover" {
  PYTEST_ADDOPTS='-k outage' pytest bulk
}

# bats test_tags=slow
@test "put_many of 10 million records uses constant memory" {
  BULK_RECORDS=10000000 TEST_SECONDS=1500 PYTEST_ADDOPTS='-k memory' pytest bulk
}

@test "no record, cursor or page token shows a key outside its scan" {
  pytest cursors
}

# bats test_tags=full
@test "Python: repeated counts and DBSIZE stay exact" {
  pytest counts
}

@test "random transaction bodies match an in-memory model" {
  pytest transaction_model
}

# bats test_tags=san
@test "transaction functions work with iterators, signal handlers, methods and coroutines" {
  pytest transaction_functions
}

@test "snapshot reads add no conflict, and a transaction's range delete is atomic" {
  pytest transaction_ranges
}

@test "lock queues and checkpoints are not among the application's records" {
  pytest reserved
}

@test "a consumer applies each change once" {
  PYTEST_ADDOPTS='-k "not faults and not idle"' pytest consume
}

# bats test_tags=slow
@test "an idle consumer saves its checkpoint once a minute" {
  PYTEST_ADDOPTS='-k idle' pytest consume
}

# bats test_tags=full
@test "two consumers apply each change once through kills, an outage and splits" {
  PYTEST_ADDOPTS='-k faults' pytest consume
}

@test "scans read one instant and release their snapshots" {
  pytest scans
}

# A server drops a snapshot after 10 idle seconds.
# bats test_tags=full
@test "a scan keeps its snapshot while its reader pauses" {
  PAUSE_SECONDS=15 PYTEST_ADDOPTS='-k long_scan' pytest scans
}

@test "one client has many watches, and its commits pass its waiting requests" {
  PYTEST_ADDOPTS='-k "not thousands"' pytest concurrency
}

# bats test_tags=full
@test "one client has 10,000 watches, or 2,000 conflicting transactions" {
  WATCHES=10000 PYTEST_ADDOPTS='-k "thousands or many_watches"' pytest concurrency
}

@test "Ctrl-C, fork and exit are safe" {
  pytest process
}

# bats test_tags=san
@test "values are converted, copied and pickled, and None is no condition" {
  pytest values
}

@test "a cancelled call sends no further request" {
  pytest cancellation
}

@test "a second import and a free-threaded Python get an ImportError" {
  pytest imports
}

@test "errors give advice that works in Python" {
  pytest advice
}

@test "exit handlers keep their client, and an exiting child leaves its parent's scan" {
  pytest exit
}

@test "a wait lets other greenlets run" {
  pytest greenlets
}

@test "libcantle and the module load only the libraries that the wheel has or shares" {
  run -0 readelf -d "$CANTLE_BIN/../lib/libcantle.so.1" "$PYTHONPATH/cantle/_native.abi3.so"
  assert_output --partial libssl.so
  run -1 grep -vE '\[(lib(cantle|uv|xxhash|murmurhash|isal|absl_.*|ssl|crypto|stdc\+\+|gcc_s|m|c)|ld-.*)\.so' < <(grep NEEDED <<<"$output")
}

@test "libcantle and the module need no newer C++ runtime than Debian 12 has" {
  run -0 nm -Du "$CANTLE_BIN/../lib/libcantle.so.1" "$PYTHONPATH/cantle/_native.abi3.so"
  assert_output --partial @GLIBCXX_3.4
  run -1 grep -E '@(GLIBCXX_3\.4\.(3[1-9]|[4-9][0-9])|CXXABI_1\.3\.(1[4-9]|[2-9][0-9])|GCC_(1[3-9]|[2-9][0-9]))' <<<"$output"
}

@test "the application keeps its descriptors and signals, and hopeless requests fail at once" {
  pytest descriptors prompt_errors
}

# bats test_tags=full
@test "the client works in gunicorn, an RQ worker, a multiprocessing pool and gevent" {
  pytest hosts
}

@test "the guide's examples print what it says" {
  cantle-local run --mdservers 1 -- "$PYTHON" "$TESTS/guide.py" "$BATS_TEST_DIRNAME/../../../man/cantle-guide.7" 3>&-
}

@test "the Python examples of release 0.9.0 run unchanged" {
  cantle-local run --mdservers 1 --resp -- "$PYTHON" "$TESTS/guide.py" "$TESTS/examples-0.9.0.mdoc" 3>&-
}

@test "the README's example runs" {
  awk '/^## / { section = $2 } /^```/ { code = !code; next } code && section == "Applications"' "$BATS_TEST_DIRNAME/../../../README.md" >app.py
  run -0 --separate-stderr cantle-local run --mdservers 1 -- "$PYTHON" app.py 3>&-
  assert_output ada
}

@test "the example service assigns, lists and counts its tickets" {
  PYTEST_ADDOPTS='-k "not faults"' pytest example
}

# bats test_tags=full
@test "three instances of the example count everything once through kills, pauses, a split and a rolling restart" {
  PYTEST_ADDOPTS='-k faults' pytest example
}

# bats test_tags=full
@test "the fixtures give each test a whole cluster without tables" {
  pytest fixtures
}

# bats test_tags=full
@test "each transfer of threads, tasks and forked processes is applied once through kills and splits" {
  pytest bank
}

# bats test_tags=full
@test "a long scan and an idle watch use constant memory" {
  pytest memory
}

# bats test_tags=slow
@test "a scan of 10 million records uses constant memory" {
  SCAN_RECORDS=10000000 TEST_SECONDS=1500 pytest memory
}
