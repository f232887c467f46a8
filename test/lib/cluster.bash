# Clusters for Bats files. Load it with `load ../lib/cluster` (test/bats, test/faults).
#
#   setup_file() { cluster_up --servers 3; }
#   teardown_file() { cluster_down; }
#   teardown() { cluster_diagnose; }          # what the daemons said, when a test failed
#
# cluster_up makes one cluster a file, in the file's temporary directory, with ports of its own, and sets
# CLUSTER_DIR, CANTLE_COORD, CANTLE_CLUSTER and PATH. COORD=zk runs the file on a private ZooKeeper ensemble.
#
# This file extends the library that users get, etc/bats/cantle.bash; see cantle-local(1).
# Nothing here sleeps to wait for something: wait_for has a deadline and tries again.
# shellcheck shell=bash

bats_require_minimum_version 1.5.0
bats_load_library bats-support
bats_load_library bats-assert
bats_load_library bats-file

TEST_LIB=${BASH_SOURCE[0]%/*}
# shellcheck source=test/lib/ports.sh
source "$TEST_LIB/ports.sh"
export CANTLE_BIN=${CANTLE_BIN:-$(cd "$TEST_LIB/../.." && pwd)/build/release/bin}
export PATH=$CANTLE_BIN:$PATH
# shellcheck source=etc/bats/cantle.bash
source "$TEST_LIB/../../etc/bats/cantle.bash"

# Sanitizers report to files, each Bats file's to a directory of its own (test/run.sh says where).
if [ -n "${SAN_REPORTS:-}" ]; then
  export SAN_FILE_REPORTS=$SAN_REPORTS/${BATS_TEST_FILENAME##*/}
  mkdir -p "$SAN_FILE_REPORTS"
  for options in {ASAN,LSAN,UBSAN,TSAN}_OPTIONS; do
    export "$options=${!options:-$SAN_FLAGS}:log_path=$SAN_FILE_REPORTS/report" # the last path counts
  done
fi

# use_python_package: lets Python import the package of this build, or the one in the directory PYTHON_PACKAGE.
# Sets PYTHON to an interpreter that can load it.
use_python_package() {
  export PYTHONPATH=${PYTHON_PACKAGE:-$CANTLE_BIN/../python} PYTHONDONTWRITEBYTECODE=1 PYTHON=$CANTLE_BIN/../test/python
  [ -x "$PYTHON" ] || PYTHON=/usr/bin/python3 # only sanitizer builds have their own
}

# scale_time: call it before cluster_up in a test whose load would outlast the programs' deadlines under a sanitizer.
# Their clocks then run SLOWDOWN times slower (lib/base/time_scale.h), and wait_for waits that much longer.
scale_time() {
  case $CANTLE_BIN in
    */thread/bin) SLOWDOWN=10 ;;
    */address*/bin) SLOWDOWN=3 ;;
    *) return 0 ;;
  esac
  export SLOWDOWN CANTLE_WAIT_FACTOR=$SLOWDOWN CANTLE_TIME_SCALE="$SLOWDOWN $EPOCHSECONDS"
  export CANTLE_LOCAL_READY_SECONDS=$((60 * SLOWDOWN)) CANTLE_LOCAL_STOP_SECONDS=$((20 * SLOWDOWN))
}

# jq 1.6 succeeds with -e if its input is empty, which would pass a check of a command that printed nothing.
# Give -e in the first argument.
jq() {
  if [[ ${1:-} =~ ^-[a-z]*e ]]; then
    command jq "$@" | grep ''
    [ "${PIPESTATUS[*]}" = '0 0' ]
  else
    command jq "$@"
  fi
}

# now_ms: the monotonic enough clock of the tests.
now_ms() {
  local us=${EPOCHREALTIME/[.,]/}
  printf '%s' "$((us / 1000))"
}

# fails_with PATTERN COMMAND...: for wait_for, where a short timeout can expire before the expected error arrives.
fails_with() {
  local text
  ! text=$("${@:2}" 2>&1) && [[ $text =~ $1 ]]
}

# spawn LOG COMMAND…: in the background with nothing inherited but the log (a process that holds Bats'
# descriptors 3 and 4 keeps Bats waiting for ever). Sets SPAWN_PID.
spawn() {
  local log=$1 fd n
  shift
  (
    exec </dev/null >"$log" 2>&1
    for fd in "/proc/$BASHPID/fd"/*; do
      n=${fd##*/}
      if [ "$n" -gt 2 ]; then eval "exec $n>&-" 2>/dev/null || true; fi
    done
    exec "$@"
  ) &
  export SPAWN_PID=$!
}

# catches_interrupt PROGRAM PID: true once PROGRAM handles SIGINT. Until it starts, the process has the shell's handler.
catches_interrupt() { grep -Pzq "(?s)^Name:\t$1\n.*SigCgt:\t\w+[2367abef]\n" "/proc/$2/status"; }

# kill_jobs [SIGNAL]: signals the test's background jobs, and waits up to 10 s for them to exit, so that their files can
# be removed. It spares the watchdog of BATS_TEST_TIMEOUT, whose orphaned sleep would keep Bats' output open until the
# timeout. After a failure, Bats has its ID only in killer_pid.
kill_jobs() {
  local pid signalled=()
  for pid in $(jobs -pr); do
    [ "$pid" != "${BATS_killer_pid:-${killer_pid:-}}" ] || continue
    if kill -s "${1:-TERM}" "$pid" 2>/dev/null; then signalled+=("$pid"); fi
  done
  wait_for 10 none_exists "${signalled[@]}" || true
}
none_exists() { ! kill -0 "$@" 2>/dev/null; }

# Keep the library's versions as library_cluster_up and library_cluster_down.
eval "library_$(declare -f cluster_up)"
eval "library_$(declare -f cluster_down)"

# Flags of zkctl table create for a table that does not grow with the cluster, and needs no newer cluster format.
# shellcheck disable=SC2034  # for the tests
FIXED_LAYOUT=(--option placement=spread --option split_bytes_max=0 --option buckets_per_server=0)

cluster_up() { library_cluster_up --coord "${COORD:-file}" "$@"; }

cluster_down() {
  library_cluster_down "$@"
  if [[ " ${FUNCNAME[*]} " == *" teardown"* && -z ${KEEP_JOURNALS:-} ]]; then free_journals; fi
  sanitizers_silent
}

# Bats keeps all directories until the run ends, and each server preallocates 128 MiB of journal.
# Removing run/base releases the cluster's block of ports, of which cantle-local has only 350.
free_journals() {
  [[ ${CLUSTER_DIR:-} == "$BATS_RUN_TMPDIR"/* ]] || return 0
  rm -f "$CLUSTER_DIR"/*/journal/{*.seg,next*} "$CLUSTER_DIR/run/base" || true
}

# sanitizers_silent: no program of this file has reported anything that was not told yet. Asked when the daemons have
# ended: what they leaked is known then.
sanitizers_silent() {
  [ -n "${SAN_FILE_REPORTS:-}" ] || return 0
  local report new=0
  for report in "$SAN_FILE_REPORTS"/report.*; do
    if [ ! -s "$report" ] || [ -e "$SAN_FILE_REPORTS/told.${report##*/report.}" ]; then continue; fi
    : >"$SAN_FILE_REPORTS/told.${report##*/report.}"
    echo "--- $report"
    head -n 60 "$report"
    new=1
  done
  [ "$new" = 0 ]
}

# verified TABLE [FLAGS]: every replica holds the same; what differs goes to stderr.
verified() {
  partc verify "$@" --timeout "${VERIFY_TIMEOUT:-60s}"
}

# own_cluster_down: teardown() of a test with a cluster of its own; ends the load that WRITER names first.
own_cluster_down() {
  if [ -n "${WRITER:-}" ]; then kill -INT "$WRITER" 2>/dev/null || true; fi
  cluster_diagnose
  cluster_down
}

# load_big TABLE: 48 MiB of log in eight records, z0 to z7: the journals soon do not reach back to what came before.
load_big() {
  head -c 500000 /dev/zero | tr '\0' x |
    awk '{ for (n = 0; n < 8; n++) print "z" n "\t" $0 }' >"$BATS_TEST_TMPDIR/big"
  # One load would send only the last of a key's waiting values.
  for _ in {1..12}; do
    partc load "$1" "$BATS_TEST_TMPDIR/big" --format tsv --batch 1 --timeout 120s >/dev/null || return
  done
}

# quorum_up: three servers with the quorum table q, which somebody leads.
quorum_up() {
  cluster_up --servers 3 --mdservers 1
  zkctl table create q --keyspace range --replication quorum --replicas 3 >/dev/null
  wait_for 20 leads
}

# corrupt_index SERVER OLD NEW: waits until OLD is in the server's index, which a flush or a background repair can
# delay, and replaces every copy of it.
corrupt_index() { wait_for 30 overwrite "$CLUSTER_DIR/$1/index/data.mdb" "$2" "$3"; }

# overwrite FILE OLD NEW: fails if the file does not contain OLD. Each match is overwritten at once, because a running
# server may reuse the page for other rows. Holes are skipped.
overwrite() {
  /usr/bin/python3 -c '
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
data = mmap.mmap(fd, 0)
old, new = (text.encode() for text in sys.argv[2:])
found, end = False, 0
while end < len(data):
    try:
        at = os.lseek(fd, end, os.SEEK_DATA)
    except OSError:  # only a hole is left
        break
    end = os.lseek(fd, at, os.SEEK_HOLE)
    while (at := data.find(old, at, end)) >= 0:
        data[at:at + len(new)] = new
        found, at = True, at + 1
sys.exit(0 if found else f"{sys.argv[2]} is not in {sys.argv[1]}")
' "$@"
}

# Waits until r1 to r3 have nothing left to send. Before that, replpush can restore a record from the journal,
# or read a damaged record and start a repair.
push_logs_delivered() {
  local n
  for n in 1 2 3; do wait_for 30 streams_caught_up "r$n"; done
}
streams_caught_up() {
  replpush list --socket "$CLUSTER_DIR/run/$1.sock" --json | jq -es 'length > 0' >/dev/null &&
    replpush once --socket "$CLUSTER_DIR/run/$1.sock" --id "p${1#r}" --data-dir "$CLUSTER_DIR/p${1#r}"
}

# leader: the server that leads q's only partition, as its government says; fails when none does.
leader() {
  zkctl cat distribution/1_q/regions/1/government | awk '
    $1 == "leader:" { who = $2 }
    $1 == "voters:" { for (i = 2; i <= NF; i++) { split($i, v, "/"); if (v[3] == who) name = v[2] } }
    END { print name; exit name == "" }'
}
leads() { leader >/dev/null; }
# await_leader: like leader, but waits while leadership is being transferred.
await_leader() { wait_for 30 save_leader && cat "$BATS_TEST_TMPDIR/leader"; }
save_leader() { leader >"$BATS_TEST_TMPDIR/leader"; }
leader_is_not() { [ -n "$(leader)" ] && [ "$(leader)" != "$1" ]; }

# json_records FILE COUNT: like records, with JSON values of about 2 KB.
json_records() {
  awk -v count="$2" 'BEGIN {
    for (i = 0; i < count; i++) {
      printf "k%07d\t{\"id\": %d, \"items\": [", i, i
      for (n = 22; n > 0; n--)
        printf "{\"sku\": \"SKU-%05d\", \"quantity\": %d, \"price\": %.2f, \"currency\": \"EUR\", \"warehouse\": \"%s\"}%s",
          rand() * 100000, rand() * 5, rand() * 100, (rand() < 0.5 ? "north" : "south"), (n > 1 ? ", " : "]}\n")
    }
  }' >"$1"
}

# incompressible BYTES: prints a value that takes its full size in the index.
incompressible() { head -c "$1" /dev/urandom | base64 -w 0 | cut -c "1-$1"; }

# records FILE COUNT [VALUE_BYTES [SEED]]: COUNT records as tsv, keys k0000000…, values that name key and seed.
records() {
  awk -v count="$2" -v size="${3:-32}" -v seed="${4:-1}" 'BEGIN {
    for (i = 0; i < count; i++) {
      value = sprintf("v%d.%d.", seed, i)
      while (length(value) < size) value = value "x"
      printf "k%07d\t%s\n", i, value
    }
  }' >"$1"
}
