# --help, in the layout of the other programs, and the shell completion that is derived from it.
# shellcheck shell=bash

print_help() { # [SUBCOMMAND]
  if [ -z "${1:-}" ]; then help_overview && return; fi
  "help_$1"
  printf '\nGlobal options, described in cantle-local --help:\n  --dir --help --version\n'
}

subcommands() { help_overview | sed -n '/^Subcommands:/,/^$/s/^  \([a-z]*\) .*/\1/p'; }

# Prints the subcommands or flags that match the last argument.
complete_words() { # WORD…
  local partial=${!#} subcommand='' word words=''
  for word in "${@:1:$#-1}"; do
    if grep -qxF -- "$word" <<<"$(subcommands)"; then subcommand=$word && break; fi
  done
  if [[ $partial == -* ]]; then
    words=$(print_help "$subcommand" | grep -oE '^  (-[-a-zA-Z]+[ ,]?)+' | grep -oE -- '--[a-z-]+' | sort -u)
  elif [ -z "$subcommand" ] && [ "${word:-}" != --dir ]; then
    words=$(subcommands)
  fi
  compgen -W "$words" -- "$partial" || true
}

help_overview() {
  cat <<'END'
Run a cantle cluster on this machine, in one directory.
Usage: cantle-local [OPTIONS] SUBCOMMAND

Common uses:
  # Start three servers, and point this shell's tools at them
  cantle-local up && eval "$(cantle-local env)"
  # Crash a server, then start it again
  cantle-local kill p2 && cantle-local start p2
  # Read its log
  cantle-local logs p2
  # Run tests against a temporary cluster that has a Redis gateway
  cantle-local run --resp -- pytest
  # Stop the cluster and delete its data
  cantle-local down --purge

Subcommands:
  up                          Start a cluster, or its stopped processes
  run                         Run a cluster in the foreground, or for the duration of a command
  down                        Stop the cluster
  status                      List the processes
  logs                        Print the end of the processes' logs
  env                         Print shell commands that point the tools at the cluster
  kill                        Send a signal to processes
  stop                        Shut processes down cleanly
  start                       Start stopped processes
  reload                      Reload the daemons' certificates, roles and settings
  add                         Add a server
  remove                      Move the replicas off a partition server, and delete it

Options:
  --dir DIR                   The cluster's directory [default: ./cantle-local.d; $CANTLE_LOCAL_DIR]
  -h,--help                   Print this help, or that of a subcommand
  -V,--version                Print the version

Process names: p1 p2 ... partition servers, r1 r2 ... their replpush, m1 m2 ... metadata servers,
zk1 zk2 zk3 ZooKeeper, and routegen, splitter, httpgate and respgate if they were asked for.
END
}

cluster_options() {
  cat <<'END'

Options:
  --servers N                 Number of partition servers [default: 3]
  --http                      Also run httpgate; env exports its URL as CANTLE_HTTP
  --resp                      Also create the table resp and run respgate; env exports CANTLE_RESP,
                              CANTLE_RESP_SENTINEL and CANTLE_RESP_CLUSTER
  --auto                      Also run routegen watch and splitter auto

Cluster options:
  --mdservers N               Number of metadata servers [default: 3]
  --coord file|zk             Use embedded coordination or ZooKeeper [default: file]
  --zookeepers 1|3            Number of ZooKeeper servers [default: 3]
  --cluster NAME              Name of the cluster [default: cantle]

Daemon options:
  --config FILE               Configuration file for the programs; the host's is never read
  --partd-arg,--mdserver-arg,--replpush-arg ARG
                              Extra argument for each such daemon; repeatable
  --routegen-arg,--splitter-arg,--httpgate-arg,--respgate-arg ARG
                              The same for these daemons; implies --auto, --http or --resp

Connection options:
  --base-port N               Use the ports above this one [default: a free block]
  --listen HOST               Address of the gateways; beyond loopback it needs a token and TLS
  --resp-cluster              Same as --resp
  --tcp-only                  Connect over TCP instead of Unix sockets

Security options:
  --tls                       Create a CA and certificates, and require TLS on TCP
  --tls-mode MODE             Like --tls, in this mode [off, allow, prefer, require]
  --roles                     Create a roles file and tokens, and enforce them
  --token-file FILE           Like --roles, with your own admin token [or set $CANTLE_LOCAL_TOKEN]
  --trusted-network           Allow --listen without TLS [or set $CANTLE_TRUSTED_NETWORK]
  --no-auth                   Allow --listen without a token or TLS
  --all-users                 Let all local users connect [or set $CANTLE_LOCAL_ALL_USERS]
END
}

help_up() {
  cat <<'END'
Start a cluster, or its stopped processes, and wait until they are ready
Usage: cantle-local up [OPTIONS]

For example:
  cantle-local up
  cantle-local up --servers 5 --auto --http --resp
END
  cluster_options
  printf '\nDebugging options:\n  --keep                      Leave the started processes running after a failure\n'
}

help_run() {
  cat <<'END'
Run a cluster in the foreground, or for the duration of a command
Usage: cantle-local run [OPTIONS] [-- command...]

For example:
  cantle-local run --http
  cantle-local run --servers 1 --resp -- pytest
END
  cluster_options
  cat <<'END'

Logs to standard error and restarts daemons that die, until SIGTERM or SIGINT. With a command,
uses a temporary cluster unless --dir is given, and exits with the command's status.
END
}

help_down() {
  cat <<'END'
Stop the cluster
Usage: cantle-local down [OPTIONS]

For example:
  cantle-local down --purge

Options:
  --purge                     Also delete the cluster's files
END
}

help_status() {
  cat <<'END'
List the processes
Usage: cantle-local status [OPTIONS]

For example:
  cantle-local status

Options:
  --json                      Print one JSON object per process

Exits with status 3 if any is down, and under run with status 75 if any is starting.
END
}

help_logs() {
  cat <<'END'
Print the end of the logs of the named processes, or of all
Usage: cantle-local logs [OPTIONS] [name...]

For example:
  cantle-local logs p2
  cantle-local logs p1 p2 p3 --follow

Options:
  -n,--lines N                Number of lines from each log, or all [default: 20]
  -f,--follow                 Keep printing new lines until interrupted
END
}

help_env() {
  cat <<'END'
Print shell commands that point the tools at the cluster
Usage: cantle-local env

For example:
  eval "$(cantle-local env)"
END
}

help_kill() {
  cat <<'END'
Send a signal to processes, and wait until they exit if it is fatal
Usage: cantle-local kill [OPTIONS] name...

For example:
  cantle-local kill p2
  cantle-local kill p2 --signal STOP

Options:
  --signal SIGNAL             Name or number of the signal [default: KILL]
END
}

help_stop() {
  cat <<'END'
Shut processes down cleanly, with SIGTERM
Usage: cantle-local stop name...

For example:
  cantle-local stop p2
END
}

help_start() {
  cat <<'END'
Start stopped processes; arguments after -- are passed to them
Usage: cantle-local start [OPTIONS] name... [-- argument...]

For example:
  cantle-local start p2
  cantle-local start p2 -- --log-level debug

Options:
  --no-wait,--detach          Do not wait until they are ready
  --wrap COMMAND              Run them under this command, such as strace or faketime
END
}

help_reload() {
  cat <<'END'
Send SIGHUP to the daemons, which reload their certificates, roles and settings
Usage: cantle-local reload

For example:
  cantle-local reload
END
}

help_add() {
  cat <<'END'
Add a partition server and its replpush, or a metadata server, and print its name
Usage: cantle-local add [OPTIONS] [server|mdserver]

For example:
  cantle-local add server
  cantle-local add server --rack r2 --weight 200

Options:
  --rack NAME                 Rack of the partition server
  --weight N                  Its share of the data relative to other servers [default: 100]
END
}

help_remove() {
  cat <<'END'
Move the replicas off a partition server, then stop it and its replpush and delete its data
Usage: cantle-local remove [OPTIONS] name

For example:
  cantle-local remove p4

Options:
  --force                     Proceed even if the server is down or replicas must share a rack
  --timeout DURATION          Stop waiting for the moves after this time [default: 10m]
END
}
