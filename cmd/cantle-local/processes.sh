# Finding programs, and starting, tracking and stopping processes.
# shellcheck shell=bash

program() { # NAME: the path, beside this script or in PATH
  local here=${SELF%/*}/$1
  if [ -x "$here" ]; then
    printf '%s' "$here"
  else
    command -v "$1" || die 69 "cannot find $1 next to $SELF or in PATH"
  fi
}

# NAME ARG…: runs a program whose output this script reads, whatever format the caller prefers.
tool() { CANTLE_JSON='' CANTLE_OUTPUT='' "$(program "$1")" "${@:2}"; }

# PID: sets START_TIME, in clock ticks; fails if the process has exited. A zombie counts as running while one of its
# threads is still in the kernel, for example in a sync, because it keeps its files and locks until then.
read_start_time() {
  local stat
  { read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 1
  # shellcheck disable=SC2086  # the fields behind "(name) ", split on purpose
  set -- ${stat##*) }
  { [ "$1" != Z ] || [ "${18}" -gt 1 ]; } && [ "$1" != X ] && START_TIME=${20}
}

read_pid() { # NAME: sets pid from the pid file; fails unless that process runs
  local start
  { read -r pid start <"$RUN/$1.pid"; } 2>/dev/null || return 1
  [ -n "${start:-}" ] && read_start_time "$pid" && [ "$START_TIME" = "$start" ]
}

# PID NAME: the daemon logs to another directory, so its pid file was copied from there.
runs_elsewhere() {
  local log
  [[ $2 != run && ! /proc/$1/fd/1 -ef $RUN/$2.log ]] && log=$(readlink "/proc/$1/fd/1") &&
    [[ $log == */$2.log* && ! ${log%/*} -ef $RUN ]]
}

pid_of() { # NAME: the pid, if it runs in this directory
  local pid
  read_pid "$1" && ! runs_elsewhere "$pid" "$1" && printf '%s' "$pid"
}

alive() { pid_of "$1" >/dev/null; }

# The first process of `run` has no log. Its manager holds a lock, which is not copied with the directory.
under_run() { alive run && ! flock -sn 9 9<"$RUN/lock"; }

# spawn NAME COMMAND…: in the background, in a session of its own, with nothing of ours but the log.
spawn() {
  local name=$1 fd n
  shift
  # `run` and `start` may both have found it down.
  flock -w "$STOP_SECONDS" 9 || die 1 "cannot start $name: another cantle-local holds $RUN/start.lock"
  if alive "$name"; then return 0; fi
  (
    trap - HUP TERM PIPE # the manager of `run` ignores them
    ulimit -S -x hard   # a daemon outlives the command that starts it; see COMMAND_MARK
    exec </dev/null >>"$RUN/$name.log" 2>&1
    for fd in "/proc/$BASHPID/fd"/*; do
      n=${fd##*/}
      if [ "$n" -gt 2 ]; then eval "exec $n>&-" 2>/dev/null || true; fi
    done
    exec setsid "$@"
  ) &
  local pid=$!
  read_start_time "$pid" || START_TIME=0
  printf '%s %s\n' "$pid" "$START_TIME" >"$RUN/$name.pid.new"
  mv "$RUN/$name.pid.new" "$RUN/$name.pid"
  if [ -e "$RUN/$name.stopped" ]; then rm -f "$RUN/$name.stopped"; fi
} 9>"$RUN/start.lock"

keep_stopped() { : >"$RUN/$1.stopped"; } # NAME: call it before the signal, so that `run` does not see a crash

wait_for() { # SECONDS COMMAND…: until it succeeds
  local deadline=$((${EPOCHREALTIME/[.,]/} + $1 * 1000000)) polls=0
  shift
  until "$@"; do
    [ "${EPOCHREALTIME/[.,]/}" -lt "$deadline" ] || return 1
    if ((++polls <= 3)); then sleep 0.01; elif ((polls <= 20)); then sleep 0.05; else sleep 0.1; fi
  done
}

gone() { ! alive "$1"; }
all_gone() {
  local name
  for name in "$@"; do gone "$name" || return 1; done
}

end() { # NAME…: SIGTERM, then SIGKILL for what is left
  local name pid
  for name in "$@"; do
    keep_stopped "$name"
    if pid=$(pid_of "$name"); then kill -TERM "$pid" 2>/dev/null || true; fi
    # A stopped process cannot answer; let it go on first.
    if [ -n "$pid" ]; then kill -CONT "$pid" 2>/dev/null || true; fi
  done
  if ! wait_for "$STOP_SECONDS" all_gone "$@"; then
    for name in "$@"; do
      if pid=$(pid_of "$name"); then
        say "cantle-local: $name did not stop within $STOP_SECONDS s, killing it"
        kill -KILL "$pid" 2>/dev/null || true
      fi
    done
    wait_for 5 all_gone "$@" || die 1 "cannot kill $*"
  fi
  local -a files=()
  for name in "$@"; do files+=("$RUN/$name.pid"); done
  rm -f "${files[@]}"
}

stopped() { # PID: all its threads are; a sync that is under way ends first
  local others
  others=$(grep -LE '^State:[[:space:]]+[Tt]' "/proc/$1/task"/*/status 2>/dev/null) || true # its status says nothing
  [ -z "$others" ]
}

in_commit() { # PID, paused: it holds the writer lock of the embedded coordination service
  local fd
  for fd in "/proc/$1/fd"/*; do
    if [[ $fd -ef $DIR/coord/writer && $(<"/proc/$1/fdinfo/${fd##*/}") == *lock:* ]]; then return 0; fi
  done
  return 1
}

# PID: stops it, where it stops nobody else. Stopped in a commit of the embedded coordination service it would keep the
# writer lock, and every other process would wait with its changes until it goes on.
freeze() {
  local deadline=$((${EPOCHREALTIME/[.,]/} + STOP_SECONDS * 1000000))
  while kill -STOP "$1"; do
    wait_for "$STOP_SECONDS" stopped "$1" || die 1 "process $1 did not pause within $STOP_SECONDS s"
    in_commit "$1" || return 0
    [ "${EPOCHREALTIME/[.,]/}" -lt "$deadline" ] || die 1 "cannot pause process $1: it held the coordination writer lock on every try"
    kill -CONT "$1"
    # Try again at a random moment. Waiting to see the lock free would put the signal in the next commit on a slow host.
    sleep "0.0$((RANDOM % 2))$((RANDOM % 10))"
  done
  die 1 "process $1 has exited"
}
