#!/usr/bin/env bash
# cantle-local: a whole cluster on this machine, in one directory. cantle-local(1) has the manual,
# `cantle-local help` the short form.
#
# What it keeps in DIR (--dir, or CANTLE_LOCAL_DIR, or ./cantle-local.d):
#   coord/  or  zk1/ zk2/ zk3/     the coordination service
#   m1/ m2/ …   p1/ p2/ …          one directory a metadata server and a partition server; r1 works in p1/
#   run/                           NAME.pid ("pid starttime"), NAME.log, NAME.sock, conf;
#                                  NAME.stopped (`run` must not restart it); run.pid, lock and starting, of `run` itself
#   tls/                           with --tls: ca.pem, ca.key, NAME.pem, NAME.key
#   roles.conf *.token audit.log   with --roles
#   ports                          "NAME PORT…" a line
#
# A process is identified by its pid and its start time, so that a reused pid is never signalled, and by the directory
# of its log, so that a copy of DIR never signals the original.
# shellcheck source-path=SCRIPTDIR
set -euo pipefail

readonly READY_SECONDS=${CANTLE_LOCAL_READY_SECONDS:-60}  # for everything that `up` started
readonly STOP_SECONDS=${CANTLE_LOCAL_STOP_SECONDS:-20}    # from SIGTERM to SIGKILL
readonly RELOAD_SECONDS=10
readonly BACKOFF_SECONDS=30   # longest delay before `run` restarts a daemon; this much uptime resets the delay
readonly LOG_BYTES=$((4 << 20))  # `run` empties a log of this size after copying it
readonly SOCKET_DIR_BYTES=98  # a socket's path has at most 107 bytes, and the longest name is /p19.sock
readonly SERVERS_MAX=19       # p1 is base+21, so that ZooKeeper can begin at base+41
readonly BLOCK=64             # ports of one cluster, when it picks them itself
readonly BLOCK_FIRST=10240    # … below the kernel's ephemeral range
readonly BLOCKS=350
readonly OWNER_ONLY_LIBRARY=libcantle-owner-only.so # see owner_only.cc
SELF=$(readlink -f "${BASH_SOURCE[0]}")
readonly SELF

# The Makefile replaces each of these lines with its file, so that the installed program is one script.
source "${SELF%/*}/messages.sh"
source "${SELF%/*}/help.sh"
source "${SELF%/*}/processes.sh"
source "${SELF%/*}/addresses.sh"
source "${SELF%/*}/directory.sh"
source "${SELF%/*}/security.sh"
source "${SELF%/*}/environment.sh"
source "${SELF%/*}/daemons.sh"
source "${SELF%/*}/up.sh"
source "${SELF%/*}/run.sh"
source "${SELF%/*}/subcommands.sh"

main() {
  if [ "${1:-}" = __complete ]; then complete_words "${@:2}" && return; fi
  local line=" $* " help=false
  if [[ "${line%% -- *} " == *" --json "* ]]; then JSON_ERRORS=1; fi
  DIR=${CANTLE_LOCAL_DIR:-$PWD/cantle-local.d} DIR_GIVEN=false
  VERB=''
  local -a rest=() arguments=("$@")
  # --dir may stand before or behind the verb.
  while [ $# -gt 0 ]; do
    case $1 in
      --) rest+=("$@") && break ;;
      --dir) DIR=$(value "$@"); DIR_GIVEN=true; shift 2 ;;
      --dir=*) DIR=${1#--dir=} DIR_GIVEN=true && shift ;;
      -h | --help | help) help=true && shift ;;
      -V | --version) exec "$(program partc)" --version ;;
      --mdserver-arg | --partd-arg | --replpush-arg | --routegen-arg | --splitter-arg | --httpgate-arg | --respgate-arg) # the value is somebody else's flag, whatever it looks like
        rest+=("$1" "$(value "$@")")
        shift 2
        ;;
      --*=*) # --flag=value, as the other programs take it
        rest+=("${1%%=*}" "${1#*=}") && shift ;;
      *)
        if [ -z "$VERB" ] && [[ $1 != -* ]]; then VERB=$1; else rest+=("$1"); fi
        shift
        ;;
    esac
  done
  [[ -z $VERB || $(type -t -- "verb_$VERB") == function ]] || die 64 "unknown subcommand '$VERB'; see cantle-local --help"
  if $help; then print_help "$VERB" && exit 0; fi
  [ -n "$VERB" ] || die 64 "usage: cantle-local SUBCOMMAND, one of: $(subcommands | xargs); see cantle-local --help"
  DIR=$(realpath -m -- "$DIR")
  RUN=$DIR/run
  # A script's background job starts with SIGINT ignored, and bash cannot trap such a signal.
  if [[ $VERB == run && -n $(trap -p INT) ]]; then exec env --default-signal=INT "$BASH" "$SELF" "${arguments[@]}"; fi
  if [ "$VERB" != env ]; then isolate; fi # env must see which variables to unset
  "verb_$VERB" "${rest[@]}"
}

main "$@"
