# The run subcommand: the cluster in the foreground.
# shellcheck shell=bash

# Daemons are started and tracked as by `up`, so every other subcommand works beside `run`. It has three processes:
#   - The first traps signals and writes their numbers to a pipe. As PID 1 it also reaps orphans, as bash does by itself.
#     It must not use $(...): bash 5.2 cannot parse a trap that becomes due during one, and exits.
#   - The manager does the work. It ignores signals and reads that pipe where it is safe to stop.
#   - The log copier lets the manager continue while standard error is slow.
CONTROL='' # in the manager, the descriptor of that pipe
HAS_COMMAND=false
# Marks the command and all its descendants, as their limit on file locks, which Linux does not enforce. They inherit it
# even if they are orphaned or replace their environment. A process group would take the terminal away from the command.
COMMAND_MARK=1$SRANDOM$$

verb_run() {
  local input control manager status signalled=true
  exec {input}<&0
  exec {control}> >(exec {CONTROL}<&0 <&"$input" {input}<&- && manage "$@")
  manager=$!
  trap '' PIPE
  trap 'pass_signal 1' HUP
  trap 'pass_signal 2' INT
  trap 'pass_signal 15' TERM
  while $signalled; do
    signalled=false status=0
    wait "$manager" || status=$?
  done
  exit "$status"
}

pass_signal() { # NUMBER
  signalled=true
  echo "$1" 2>/dev/null 1>&"$control" || true
}

manage() { # FLAG… [-- COMMAND…]
  trap '' HUP INT TERM PIPE
  local -a flags=()
  while [ $# -gt 0 ] && [ "$1" != -- ]; do flags+=("$1") && shift; done
  if [ $# -gt 0 ]; then
    shift
    HAS_COMMAND=true
    [ $# -gt 0 ] || die 64 "run: a command is required after --"
    PATH=${SELF%/*}:$PATH type -P -- "$1" >/dev/null || die 127 "run: command not found: $1"
  fi
  [[ /proc/self -ef /proc/$BASHPID ]] || die 69 "run needs the /proc of its own PID namespace; with unshare, add --mount-proc"

  TEMPORARY='' COPIER='' HELPER='' CHILD=''
  trap finish_run EXIT
  if $HAS_COMMAND && ! $DIR_GIVEN; then
    TEMPORARY=$(mktemp -d --tmpdir cantle-local.XXXXXXXX) || die 1 "cannot create a temporary directory; set TMPDIR"
    DIR=$(realpath -- "$TEMPORARY") RUN=$DIR/run
  fi
  configure run "${flags[@]}"
  : >"$RUN/starting" # `status` must not succeed while the death of a daemon would still fail the start
  if ! $HAS_COMMAND && read_start_time $$; then echo "$$ $START_TIME" >"$RUN/run.pid"; fi
  start_log_copier
  bring_up || die 1 "the cluster did not come up"
  rm "$RUN/starting"
  if $HAS_COMMAND; then
    # A background job would otherwise read /dev/null and ignore SIGINT and SIGQUIT.
    (
      eval "$(verb_env)" || exit
      ulimit -S -x "$COMMAND_MARK" || say "cantle-local: cannot track the command's children; raise the limit of ulimit -x"
      exec env --default-signal=HUP,INT,QUIT,TERM,PIPE -- "$@"
    ) <&0 {LOCK}>&- {CONTROL}<&- {COPYING}>&- &
    CHILD=$!
  else
    announce
  fi
  supervise
  wait "$CHILD"
}

# Unlike a pid file, the lock is also seen by another container that has the same volume.
# The wait lets the manager of a killed `run` finish.
lock_directory() {
  { mkdir -p "$RUN" && [ -w "$RUN" ]; } || die 77 "user $EUID cannot write to $DIR; change its owner, or use another --dir"
  exec {LOCK}>"$RUN/lock"
  flock -w 5 "$LOCK" || die 4 "another cantle-local run is using $DIR; stop it, or use another --dir"
  rm -f "$RUN/run.pid" # it may have been copied from a running cluster
}

# Acts on a signal to `run`, if there was one. If its first process was killed, the pipe ends, which counts as SIGTERM.
handle_signal() {
  local signal
  if [ -z "$CONTROL" ] || ! read -t 0 -u "$CONTROL"; then return 0; fi
  read -r -u "$CONTROL" signal || signal=15
  if [ -n "$CHILD" ]; then
    if [[ $signal == 2 && -t 0 ]]; then return 0; fi # the terminal has sent Ctrl-C to the command too
    end_job "$CHILD" "$signal" "$STOP_SECONDS"
  elif $HAS_COMMAND; then
    exit $((128 + signal))
  else
    exit 0
  fi
}

interruptible() { # COMMAND…: a signal to `run` ends it
  [ -n "$CONTROL" ] || { "$@"; return; }
  "$@" &
  HELPER=$!
  until exited "$HELPER"; do handle_signal && sleep 0.02; done
  set -- "$HELPER"
  HELPER=''
  wait "$1"
}

exited() { ! read_start_time "$1"; }

end_job() { # PID SIGNAL SECONDS: SIGKILL follows after that time
  kill "-$2" "$1" 2>/dev/null || return 0
  wait_for "$3" exited "$1" || kill -KILL "$1" 2>/dev/null || true
}

signal_descendants() { # SIGNAL: of the command; fails if none is left
  local file pid found=false
  while read -r file; do
    pid=${file//[^0-9]/}
    if ! exited "$pid" && kill "-$1" "$pid" 2>/dev/null; then found=true; fi
  done < <(grep -lsE "^Max file locks +$COMMAND_MARK " /proc/[0-9]*/limits)
  $found
}

no_descendants() { ! signal_descendants "$1"; } # SIGNAL

end_descendants() {
  signal_descendants TERM || return 0
  signal_descendants CONT || return 0
  wait_for "$STOP_SECONDS" no_descendants 0 || wait_for 5 no_descendants KILL ||
    say "cantle-local: cannot kill all processes that the command started"
}

finish_run() {
  local status=$?
  if [ -n "$CHILD" ]; then end_descendants; fi
  if [ -n "$HELPER" ]; then disown "$HELPER" && end_job "$HELPER" KILL 5; fi
  if [ -n "$COPIER" ]; then
    if $HAS_COMMAND; then stop_log_copier; fi
    # The command may have added processes, or purged the cluster.
    if [ -f "$RUN/conf" ]; then (load_conf && stop_all) || status=1; fi
    if ! $HAS_COMMAND; then stop_log_copier; fi
  fi
  if [ -n "$TEMPORARY" ]; then rm -rf -- "$TEMPORARY"; fi
  exit "$status"
}

# Restarts the daemons that die, until the command has exited, if there is one.
supervise() {
  local file name
  local -A delay=() due=() started=()
  while [ -z "$CHILD" ] || ! exited "$CHILD"; do
    for file in "$RUN"/*.pid; do
      name=${file##*/} name=${name%.pid}
      is_daemon "$name" || continue
      # Check twice: `start` replaces the pid file and then removes the mark.
      if alive "$name" || [[ -e $RUN/$name.stopped || ! -e $file ]] || alive "$name"; then
        due[$name]=''
      elif [ -z "${due[$name]:-}" ]; then
        if ((SECONDS - ${started[$name]:-0} >= BACKOFF_SECONDS)); then delay[$name]=0; fi
        due[$name]=$((${EPOCHREALTIME/[.,]/} + ${delay[$name]:=0} * 1000000))
        say "cantle-local: $name has died; restarting it in ${delay[$name]} s"
      elif ((${EPOCHREALTIME/[.,]/} >= ${due[$name]})); then
        (load_conf && start_one "$name") || say "cantle-local: cannot restart $name"
        due[$name]='' started[$name]=$SECONDS
        delay[$name]=$((${delay[$name]} > 0 ? ${delay[$name]} * 2 : 1))
        if ((${delay[$name]} > BACKOFF_SECONDS)); then delay[$name]=$BACKOFF_SECONDS; fi
      fi
    done
    sleep 0.2
    handle_signal
  done
}

start_log_copier() {
  local log
  local -A sizes=()
  for log in "$RUN"/*.log; do
    if [ -f "$log" ]; then sizes[$log]=$(stat -c %s "$log"); fi
  done
  exec {COPYING}> >(exec >&2 {LOCK}>&- && copy_logs)
  COPIER=$!
}

stop_log_copier() {
  exec {COPYING}>&-
  end_job "$COPIER" 0 2
}

# Copies the logs to standard output, from the offsets in the caller's sizes, until standard input ends.
copy_logs() {
  local LC_ALL=C last=false fd name line
  local -a lines
  local -A fds=()
  set +e
  until $last; do
    read -r -t 0.2
    [ $? -gt 128 ] || last=true
    for log in "$RUN"/*.log; do
      name=${log##*/}
      if [ -z "${fds[$log]:-}" ]; then
        is_daemon "${name%.log}" || continue
        { exec {fd}<"$log"; } 2>/dev/null || continue
        fds[$log]=$fd
        if ((${sizes[$log]:=0} > 0)); then dd bs=1 skip="${sizes[$log]}" count=0 status=none <&"$fd"; fi
      fi
      fd=${fds[$log]}
      mapfile -t -u "$fd" lines
      # Empty the file straight after the read: a line written in between is lost.
      if ((${sizes[$log]} >= LOG_BYTES)); then
        : >"$log"
        exec {fd}<&-
        fds[$log]='' sizes[$log]=0
      else
        line=${lines[*]}
        sizes[$log]=$((${sizes[$log]} + ${#line} + (${#lines[@]} > 0)))
      fi
      for line in "${lines[@]}"; do
        if $HAS_COMMAND && [[ $line == '<'[5-7]'>'* ]]; then continue; fi # less severe than a warning
        printf '%s: %s\n' "${name%.log}" "$line"
      done
    done
  done
}
