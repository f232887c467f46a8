# Bats helpers that start a cantle cluster, kill its servers and wait for conditions. See cantle-local(1).
# shellcheck shell=bash

# Installed as PREFIX/share/cantle/bats/cantle.bash. Use the programs of that PREFIX unless PATH has others.
if ! type -P cantle-local >/dev/null && [ -x "${BASH_SOURCE[0]%/*}/../../../bin/cantle-local" ]; then
  PATH=$(realpath -- "${BASH_SOURCE[0]%/*}/../../../bin"):$PATH
fi

# cluster_up [FLAG...]: starts a cluster in CLUSTER_DIR with the flags of `cantle-local up`, and calls cluster_env.
cluster_up() {
  local log
  export CLUSTER_DIR=${CLUSTER_DIR:-$BATS_FILE_TMPDIR/c}
  log=$(server up "$@" 2>&1) || {
    echo "$log" >&2
    return 1
  }
  cluster_env
}

# cluster_env: points the cantle programs at the cluster in CLUSTER_DIR.
cluster_env() {
  local exports
  exports=$(server env) && eval "$exports"
}

# cluster_down [--purge]: stops the cluster, if there is one.
cluster_down() {
  if [ -n "${CLUSTER_DIR:-}" ] && [ -f "$CLUSTER_DIR/run/conf" ]; then server down "$@"; fi
}

# cluster_diagnose: for teardown(). Prints the processes and the end of their logs if the test failed.
cluster_diagnose() {
  [ "${BATS_TEST_COMPLETED:-}" != 1 ] && [ -d "${CLUSTER_DIR:-/nonexistent}/run" ] || return 0
  echo "--- the cluster in $CLUSTER_DIR after a failed test:"
  server status || true
  local log
  for log in "$CLUSTER_DIR"/run/*.log; do
    echo "--- $log"
    tail -n "${DIAGNOSE_LINES:-25}" "$log"
  done
}

# server SUBCOMMAND [ARG...]: runs cantle-local on the cluster, as in `server kill p2`.
server() { cantle-local --dir "${CLUSTER_DIR:?call cluster_up first}" "$@"; }

# running NAME: succeeds if the process exists. Its start time must match too, because process IDs are reused.
running() {
  local pid start stat
  { read -r pid start <"$CLUSTER_DIR/run/$1.pid" && read -r stat <"/proc/$pid/stat"; } 2>/dev/null || return 1
  # shellcheck disable=SC2086  # split the fields after "(name) "
  set -- ${stat##*) }
  [ "${20}" = "$start" ] && { [ "$1" != Z ] || [ "${18}" -gt 1 ]; } && [ "$1" != X ]
}

# not_running NAME: succeeds if the process has exited, and fails if the cluster never had one of that name.
not_running() {
  if [[ -d ${CLUSTER_DIR:?call cluster_up first}/run && ! -e $CLUSTER_DIR/run/$1.log && ! -e $CLUSTER_DIR/run/$1.pid ]] &&
    ! grep -qs "^$1 " "$CLUSTER_DIR/ports"; then
    echo "no process named $1 in $CLUSTER_DIR; cantle-local status lists the names" >&2
    return 3
  fi
  ! running "$1"
}

# wait_for SECONDS COMMAND...: repeats the command until it succeeds, or prints its last error at the deadline.
# A probe can cost 100 ms of CPU, so the pause is an eighth of the time waited so far, between 50 and 500 ms.
wait_for() {
  if [ $# -lt 2 ] || [[ $1 != [0-9]* || $1 == *.* ]]; then
    echo "wait_for needs whole seconds and a command, as in: wait_for 30 partc get t k; it got: $*" >&2
    return 64
  fi
  local - wait_start=${EPOCHREALTIME/[.,]/} wait_limit=$((($1) * 1000 * ${CANTLE_WAIT_FACTOR:-1})) wait_ms wait_pause wait_errors
  set +T # Bats' DEBUG trap would record a stack trace for every command of the probe
  wait_errors=$(mktemp "${BATS_RUN_TMPDIR:-${TMPDIR:-/tmp}}/wait_for.XXXXXX") || return
  until "${@:2}" >/dev/null 2>"$wait_errors"; do
    wait_ms=$(((${EPOCHREALTIME/[.,]/} - wait_start) / 1000))
    if ((wait_ms >= wait_limit)); then
      echo "waited $1 s for: ${*:2}" >&2
      tail -n 20 "$wait_errors" >&2
      rm -f "$wait_errors"
      return 1
    fi
    wait_pause=$((wait_ms < 400 ? 50 : wait_ms < 4000 ? wait_ms / 8 : 500))
    sleep "$((wait_ms + wait_pause < wait_limit ? wait_pause : wait_limit - wait_ms))e-3"
  done
  rm -f "$wait_errors"
}
