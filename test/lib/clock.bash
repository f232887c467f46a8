# Programs with wrong wall clocks. Load it after cluster.bash. The offsets are files in the current directory.
# shellcheck shell=bash

FAKETIME_LIB=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1)
# Keeps ASan's allocator from reading the clock, which deadlocks while libfaketime initializes itself.
export ASAN_OPTIONS=${ASAN_OPTIONS:-}:allocator_release_to_os_interval_ms=-1

need_faketime() { [ -e "$FAKETIME_LIB" ] || skip "libfaketime is not installed"; }

# set_clock SECONDS SERVER...: sets the offset of their wall clocks.
set_clock() {
  local name
  for name in "${@:2}"; do printf '%+.12g' "$1" >clock.new; mv clock.new "$name.clock"; done
}

# with_clock OFFSET COMMAND...: runs a command whose wall clock is off by that much, such as -2h.
# Do not use faketime(1): it fails if a killed process with the same PID left its semaphore in /dev/shm.
with_clock() { LD_PRELOAD=$FAKETIME_LIB FAKETIME=$1 FAKETIME_DONT_FAKE_MONOTONIC=1 "${@:2}"; }

# start_with_clock SERVER [FLAG...]: starts a server that follows set_clock.
start_with_clock() {
  need_faketime
  server start "$@" --wrap \
    "env LD_PRELOAD=$FAKETIME_LIB FAKETIME_TIMESTAMP_FILE=$PWD/$1.clock FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1"
}

is_fit() { zkctl cat "nodes/active/$1" >active && ! grep -qE '^(clock|disk|peers):' active; }
