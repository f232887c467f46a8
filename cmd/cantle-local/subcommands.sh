# The subcommands that act on an existing cluster.
# shellcheck shell=bash

verb_down() {
  local purge=false
  while [ $# -gt 0 ]; do
    case $1 in
      --purge) purge=true && shift ;;
      *) die 64 "down: unknown argument '$1'; see cantle-local down --help" ;;
    esac
  done
  load_conf
  if under_run; then end run; fi
  stop_all
  if $purge; then purge; fi
}

verb_status() {
  local json=false name pid state address down=0 starting=0
  while [ $# -gt 0 ]; do
    case $1 in
      --json) json=true && shift ;;
      *) die 64 "status: unknown argument '$1'; see cantle-local status --help" ;;
    esac
  done
  load_conf
  $json || printf '%-8s %-8s %8s  %s\n' NAME STATE PID ADDRESS
  for name in $(everything); do
    if ! pid=$(pid_of "$name"); then
      state=down pid=0 down=1
    elif serves "$name"; then
      state=serving
    else
      state=starting starting=1
    fi
    case $name in
      routegen | splitter) address='' ;;
      r[0-9]*) address=unix:$SOCKETS/$name.sock ;;
      *gate) address=$(host_port "$LISTEN" "$name") ;;
      *) address=127.0.0.1:$(port_of "$name") ;;
    esac
    if $json; then
      printf '{"name":"%s","state":"%s","pid":%s,"address":"%s"}\n' "$name" "$state" "$pid" "$address"
    else
      printf '%-8s %-8s %8s  %s\n' "$name" "$state" "${pid/#0/-}" "$address"
    fi
  done
  [ "$down" = 0 ] || exit 3
  if [[ $starting == 1 || -e $RUN/starting ]] && under_run; then exit 75; fi
}

verb_logs() {
  local lines=20 name
  local -a list=() follow=()
  while [ $# -gt 0 ]; do
    case $1 in
      --lines | -n) lines=$(value "$@"); shift 2 ;;
      --follow | -f) follow=(--follow=name --retry) && shift ;;
      -*) die 64 "logs: unknown argument '$1'; see cantle-local logs --help" ;;
      *) list+=("$1") && shift ;;
    esac
  done
  [[ $lines =~ ^([0-9]{1,9}|all)$ ]] || die 64 "--lines must be a number or all, not '$lines'"
  read_conf
  for name in "${list[@]}"; do
    check_name "$name"
    [ -f "$RUN/$name.log" ] || die 3 "$name has no log yet; start it with cantle-local start $name"
  done
  if [ "${#list[@]}" = 0 ]; then
    for name in $(everything); do
      if [ -f "$RUN/$name.log" ]; then list+=("$name"); fi
    done
  fi
  [ "${#list[@]}" -gt 0 ] || die 3 "no process has been started in $DIR; run cantle-local up"
  cd "$RUN" && exec tail -n "${lines/all/+1}" "${follow[@]}" "${list[@]/%/.log}"
}

verb_kill() {
  local signal=KILL name pid
  local -a list=()
  while [ $# -gt 0 ]; do
    case $1 in
      --signal | -s) signal=$(value "$@"); shift 2 ;;
      -*) die 64 "kill: unknown argument '$1'; see cantle-local kill --help" ;;
      *) list+=("$1") && shift ;;
    esac
  done
  signal=${signal#SIG}
  kill -l "$signal" >/dev/null 2>&1 || die 64 "unknown signal $signal"
  load_conf
  [ "${#list[@]}" -gt 0 ] || die 64 "kill: a process name is required, such as p1"
  for name in "${list[@]}"; do
    check_name "$name"
    pid=$(pid_of "$name") || die 3 "$name is not running"
    case $signal in
      STOP | 19) freeze "$pid" ;;
      CONT | 18 | HUP | 1 | 0) kill -"$signal" "$pid" ;;
      *) keep_stopped "$name" && kill -"$signal" "$pid" ;;
    esac
  done
  case $signal in
    KILL | TERM | INT | QUIT | ABRT | 9 | 15 | 2 | 3 | 6)
      wait_for "$STOP_SECONDS" all_gone "${list[@]}" || die 1 "${list[*]}: still running $STOP_SECONDS s after SIG$signal"
      ;;
  esac
}

verb_stop() {
  local name
  load_conf
  [ $# -gt 0 ] || die 64 "stop: a process name is required, such as p1"
  for name in "$@"; do
    check_name "$name"
    alive "$name" || { keep_stopped "$name" && die 3 "$name is not running"; } # this also ends a loop of restarts
  done
  end "$@"
}

verb_start() {
  local wait=true wrap='' name
  local -a list=()
  while [ $# -gt 0 ]; do
    case $1 in
      --no-wait | --detach) wait=false && shift ;;
      --wrap) wrap=$(value "$@"); shift 2 ;;
      --) shift && break ;;
      -*) die 64 "start: unknown argument '$1'; see cantle-local start --help" ;;
      *) list+=("$1") && shift ;;
    esac
  done
  load_conf
  [ "${#list[@]}" -gt 0 ] || die 64 "start: a process name is required, such as p1"
  refuse_used_ports
  for name in "${list[@]}"; do
    check_name "$name"
    start_one "$name" "$wrap" "$@"
  done
  if $wait; then wait_ready "${list[@]}"; fi
}

verb_reload() {
  local name pid
  [ $# = 0 ] || die 64 "reload: unknown argument '$1'; see cantle-local reload --help"
  load_conf
  local refused=0 lines
  for name in $(names m) $(names p) $(pushers) $(controllers) $(gateways); do
    pid=$(pid_of "$name") || continue
    lines=$(wc -l <"$RUN/$name.log")
    kill -HUP "$pid"
    # Success is logged as a notice, which the daemon's log level may hide.
    if ! wait_for "$RELOAD_SECONDS" reload_result "$name" "$lines" >/dev/null; then
      say "cantle-local: $name has not logged a reload after $RELOAD_SECONDS s"
    elif reload_result "$name" "$lines" | grep ' reload-refused ' >&2; then
      refused=$((refused + 1))
    fi
  done
  [ "$refused" = 0 ] || die 1 "$refused of the daemons refused to reload"
}

reload_result() { tail -n "+$(($2 + 1))" "$RUN/$1.log" | grep -E ' (reloaded|reload-refused)( |$)'; } # NAME OLD_LINES

verb_add() {
  local kind=server last name
  local -a own=()
  while [ $# -gt 0 ]; do
    case $1 in
      --rack) own+=("$1=$(value "$@")"); shift 2 ;;
      --weight)
        [[ ${2:-} =~ ^([1-9][0-9]{0,4}|100000)$ ]] || die 64 "--weight must be a number from 1 to 100000"
        own+=("$1=$2") && shift 2
        ;;
      -*) die 64 "add: unknown argument '$1'; see cantle-local add --help" ;;
      *) kind=$1 && shift ;;
    esac
  done
  [ "$kind" != mdserver ] || [ "${#own[@]}" = 0 ] || die 64 "--rack and --weight apply only to partition servers"
  load_conf
  case $kind in
    server) last=$(names p | tail -n 1) && name=p$((${last#p} + 1)) ;;
    mdserver) last=$(names m | tail -n 1) && name=m$((${last#m} + 1)) ;;
    *) die 64 "add: expected server or mdserver, not '$kind'" ;;
  esac
  [ "${name:1}" -le "$SERVERS_MAX" ] || die 1 "cannot add another $kind (limit $SERVERS_MAX)"
  refuse_used_ports
  refuse_existing "$name"
  assign_port "$name"
  mkdir -p "$DIR/$name"
  close_directory
  if [ "${#own[@]}" -gt 0 ]; then printf '%s\n' "${own[@]}" >"$RUN/$name.args"; fi
  start_one "$name"
  if [ "$kind" = server ]; then
    start_one "r${name#p}"
    wait_ready "$name" "r${name#p}"
  else
    wait_ready "$name"
  fi
  printf '%s\n' "$name"
}

verb_remove() {
  local name='' timeout=10m
  local -a flags=()
  while [ $# -gt 0 ]; do
    case $1 in
      --force) flags+=("$1") && shift ;;
      --timeout) timeout=$(value "$@"); shift 2 ;;
      -*) die 64 "remove: unknown argument '$1'; see cantle-local remove --help" ;;
      *) [ -z "$name" ] || die 64 "remove: give one server at a time"; name=$1 && shift ;;
    esac
  done
  [[ $name == p[0-9]* ]] || die 64 "remove: the name of a partition server is required, such as p4"
  load_conf
  check_name "$name"
  [ "$(names p)" != "$name" ] || die 4 "$name is the last partition server; to delete the cluster, run cantle-local down --purge"
  refuse_used_ports
  cluster_zkctl node remove "$name" --timeout "$timeout" "${flags[@]}" >/dev/null
  end "r${name#p}" "$name"
  forget_server "$name"
}
