# Errors, help and shell completion.
# shellcheck shell=bash

say() { printf '%s\n' "$*" >&2 || true; }
die() { # STATUS TEXT
  local status=$1
  shift
  if [ -n "${JSON_ERRORS:-}" ]; then
    local text=$* codes=([3]=NOT_FOUND [4]=CONFLICT [64]=USAGE [69]=UNAVAILABLE [78]=IDENTITY)
    text=${text//\\/\\\\}
    text=${text//\"/\\\"}
    printf '{"program":"cantle-local","code":"%s","error":"%s"}\n' "${codes[status]:-FAULTED}" "${text//[[:cntrl:]]/ }" >&2
  else
    say "cantle-local: $*"
  fi
  exit "$status"
}

usage() {
  cat <<'USAGE'
usage: cantle-local [--dir DIR] SUBCOMMAND
  up [--profile 1|none] [--servers N] [--mdservers N] [--coord file|zk] [--base-port B] [--cluster NAME] [--keep]
     [--mdserver-arg ARG]… [--partd-arg ARG]… [--replpush-arg ARG]…
     [--auto] [--routegen-arg ARG]… [--splitter-arg ARG]… [--http] [--httpgate-arg ARG]…
     [--resp] [--resp-cluster] [--respgate-arg ARG]… [--scale-out]
     [--tls] [--tls-mode off|allow|prefer|require] [--tcp-only] [--roles] [--zookeepers 1|3]
     [--listen HOST] [--token-file FILE] [--no-auth] [--config FILE]
                        start a cluster, or restart the stopped processes in DIR;
                        --profile 1 selects the recommended defaults (or set CANTLE_LOCAL_PROFILE);
                        --auto also runs routegen watch and splitter auto;
                        --http also runs httpgate, whose URL env exports as CANTLE_HTTP;
                        --resp creates the table resp and runs respgate, exported as CANTLE_RESP;
                        with the profile, its Sentinel port is exported as CANTLE_RESP_SENTINEL;
                        --resp-cluster also opens a port for Redis Cluster clients, exported as CANTLE_RESP_CLUSTER;
                        --scale-out lets new tables grow with the cluster, which --profile 1 includes;
                        --tls creates a CA and certificates and requires TLS on TCP;
                        --tcp-only makes all links use TCP instead of Unix sockets;
                        --roles creates a roles file and tokens, and enforces them;
                        --token-file is --roles with your own administrator's token (or set CANTLE_LOCAL_TOKEN);
                        --listen sets the gateways' address; beyond loopback it needs a token or --no-auth;
                        --config gives the programs a configuration file; the host's is never read
  run [FLAGS of up] [-- COMMAND…]
                        run the cluster in the foreground until SIGTERM or SIGINT, log to standard error
                        and restart daemons that die; with COMMAND, run it against a temporary cluster
                        (or the one in --dir) and exit with its status
  down [--purge]        stop everything (--purge also deletes the cluster's files)
  status [--json]       list the processes; exit with status 3 if any is down,
                        and under run with status 75 if any is starting
  env                   print exports for the shell: eval "$(cantle-local env)"
  kill NAME… [--signal S]
                        send a signal (default: KILL); wait for exit if the signal is fatal
  stop NAME…            shut down cleanly (SIGTERM)
  start NAME… [--no-wait|--detach] [--wrap "COMMAND …"] [-- EXTRA…]
                        start a daemon; --wrap runs it under another program, EXTRA adds arguments
  reload                send SIGHUP to the daemons, to reload certificates and roles
  add [server|mdserver] [--rack RACK] [--weight N]
                        add a partition server and its replpush, or a metadata server
Names: p1 p2 … partition servers, r1 r2 … replpush, m1 m2 … metadata servers, zk1 zk2 zk3 ZooKeeper;
       with --auto, routegen and splitter; with --http, httpgate; with --resp, respgate.
example: cantle-local up --profile 1 && eval "$(cantle-local env)" && zkctl status
USAGE
}

value() { # FLAG VALUE …: the value of a flag
  [ $# -ge 2 ] || die 64 "$1 requires a value"
  printf '%s' "$2"
}

# Shell completion: prints the subcommands or flags in the usage text that match the last argument.
complete_words() { # WORD…
  local partial=${!#} subcommands subcommand='' word words=''
  subcommands=$(usage | sed -n 's/^  \([a-z][a-z-]*\).*/\1/p')
  for word in "${@:1:$#-1}"; do
    if grep -qxF -- "$word" <<<"$subcommands"; then subcommand=$word && break; fi
  done
  if [[ $partial == -* ]]; then
    words=$(usage | awk -v name="${subcommand/#run/up}" '/^(  )?[a-zA-Z]/ { on = $1 == name || $1 == "usage:" } on' |
      grep -oE -- '--[a-z][a-z-]*' | sort -u)" --help --version"
  elif [ -z "$subcommand" ] && [ "${word:-}" != --dir ]; then
    words=$subcommands
  fi
  compgen -W "$words" -- "$partial" || true
}
