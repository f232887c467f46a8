# Helpers for tests of respgate. Load it after ../lib/cluster.
# shellcheck shell=bash

export PYTHONDONTWRITEBYTECODE=1

# resp_up [FLAG...]: starts an extra gateway on a free port. Sets RESP_PID, RESP_LOG and RESP_URL.
resp_up() {
  RESP_LOG=$BATS_TEST_TMPDIR/respgate.$SRANDOM.log
  spawn "$RESP_LOG" respgate run --listen 127.0.0.1:0 "$@"
  RESP_PID=$SPAWN_PID
  wait_for 60 grep -q ' ready' "$RESP_LOG" || { cat "$RESP_LOG" && return 1; }
  RESP_URL=redis://127.0.0.1:$(grep -m1 -oP ' listening.*127\.0\.0\.1:\K\d+' "$RESP_LOG")
  export RESP_URL
}

resp_down() {
  [ -n "${RESP_PID:-}" ] || return 0
  local pid=$RESP_PID
  RESP_PID=
  kill "$pid" && wait "$pid"
}

# cli ARG...: redis-cli on the cluster's gateway, or on $URL.
cli() { redis-cli -u "${URL:-${CANTLE_RESP:?}}" "$@"; }

# resp_python SCRIPT ARG...: runs a script of test/lib with Debian's Python, which has the Redis packages.
resp_python() { PYTHONPATH=$TEST_LIB /usr/bin/python3 "$TEST_LIB/$1" "${@:2}"; }

# peak_mib PID: the largest resident size of the process so far.
peak_mib() { awk '$1 == "VmHWM:" { print int($2 / 1024) }' "/proc/$1/status"; }
