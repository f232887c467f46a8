# Unix sockets, ports and URLs.
# shellcheck shell=bash

private_directory() { # PATH ADVICE
  [ -d "$1" ] || mkdir -m 700 "$1" || [ -d "$1" ] || die 1 "cannot create $1; $2"
  [[ -O $1 && ! -L $1 ]] || die 1 "$1 is a symbolic link or is owned by another user; $2"
}

# Sockets are always in DIR/run. SOCKETS is that path or, if it is too long, a symbolic link to it. The link is not in
# TMPDIR, which can be long too, and can differ between the commands that manage one cluster.
choose_sockets() {
  local LC_ALL=C hash
  SOCKETS=$RUN
  [ "${#RUN}" -gt "$SOCKET_DIR_BYTES" ] || return 0
  hash=$(sha256sum <<<"$RUN")
  SOCKETS=/tmp/cantle-sockets.$EUID/${hash:0:32}
}

link_sockets() {
  [ "$SOCKETS" != "$RUN" ] || return 0
  private_directory "${SOCKETS%/*}" "use a shorter --dir"
  [ -L "$SOCKETS" ] || ln -sfn "$RUN" "$SOCKETS"
}

# Clusters that start at the same moment must not pick the same ports: a block is ours once its file
# in a directory of this user exists and names DIR. One that names a directory gone or reused is free.
claim_block() { # prints the base port
  local claims=/tmp/cantle-ports.$EUID tries file owner base
  # Parallel jobs often have a TMPDIR each, so use it only if /tmp is read-only or another user has taken the name.
  [[ -w /tmp && (! -e $claims || -O $claims) ]] || claims=${TMPDIR:-/tmp}/${claims##*/}
  private_directory "$claims" "set TMPDIR or use --base-port"
  exec 8>"$claims/lock"
  flock 8
  for ((tries = 0; tries < BLOCKS; tries++)); do
    base=$((BLOCK_FIRST + BLOCK * (SRANDOM % BLOCKS)))
    file=$claims/$base
    owner=$(cat "$file" 2>/dev/null || true)
    if [ -n "$owner" ] && [ "$(cat "$owner/run/base" 2>/dev/null || true)" = "$base" ]; then continue; fi
    if block_is_free "$base"; then
      printf '%s\n' "$DIR" >"$file"
      printf '%s\n' "$base" >"$RUN/base"
      exec 8>&-
      printf '%s' "$base"
      return
    fi
  done
  die 75 "no free block of $BLOCK ports; use --base-port"
}

block_is_free() { # BASE: no port of the block has a listener, on IPv4 or IPv6
  awk -v base="$1" -v size="$BLOCK" '
    BEGIN { for (i = 0; i < size; i++) block[sprintf(":%04X", base + i)] }
    $4 == "0A" && substr($2, length($2) - 4) in block { exit 1 }' /proc/net/tcp*
}

port_of() { # NAME [COLUMN]
  local -a row
  while read -ra row; do
    if [ "${row[0]:-}" = "$1" ]; then echo "${row[${2:-2} - 1]}"; fi
  done <"$DIR/ports"
}

assign_port() { # NAME: a line in DIR/ports, once
  local base number=${1##*[a-z]}
  [ -z "$(port_of "$1")" ] || return 0
  base=$(<"$RUN/base")
  case $1 in
    m*) echo "$1 $((base + number))" ;;
    p*) echo "$1 $((base + 20 + number))" ;;
    httpgate) echo "$1 $((base + 50))" ;;
    respgate) echo "$1 $((base + 51))" ;;
    respcluster) echo "$1 $((base + 52))" ;;
    respsentinel) echo "$1 $((base + 53))" ;;
    respreplica) echo "$1 $((base + 54))" ;;
    respcluster-replica) echo "$1 $((base + 55))" ;;
    zk*) echo "$1 $((base + 40 + number)) $((base + 43 + number)) $((base + 46 + number))" ;;  # clients, peers, election
  esac >>"$DIR/ports"
}

host_port() { # HOST NAME
  if [[ $1 == *:* ]]; then echo "[$1]:$(port_of "$2")"; else echo "$1:$(port_of "$2")"; fi
}

is_loopback() { [[ $1 =~ ^(localhost|::1|127(\.[0-9]+){3})$ ]]; } # HOST

gateway_host() { # where clients on this machine connect
  case $LISTEN in
    0.0.0.0 | ::) echo 127.0.0.1 ;;
    *) echo "$LISTEN" ;;
  esac
}

gateway_url() {
  local scheme=https
  if [ "$TLS_MODE" = off ] && [[ ${HTTPGATE_ARGS[*]} != *--https-cert* ]]; then scheme=http; fi
  printf '%s://%s' "$scheme" "$(host_port "$(gateway_host)" httpgate)"
}

resp_url() { # [respcluster | respsentinel]
  local scheme=rediss
  if [ "$TLS_MODE" = off ] && [[ ${RESPGATE_ARGS[*]} != *--resp-cert* ]]; then scheme=redis; fi
  printf '%s://%s' "$scheme" "$(host_port "$(gateway_host)" "${1:-respgate}")"
}

addresses_of() { # PREFIX: the TCP addresses of those processes, separated by commas
  local name list=''
  for name in $(names "$1"); do list+=,127.0.0.1:$(port_of "$name"); done
  printf '%s' "${list#,}"
}

url() {
  if [ "$COORD" = file ]; then printf 'file://%s/coord' "$DIR"; else printf 'zk://%s' "$(addresses_of zk)"; fi
}

# A copy of a directory has the ports of the original, so its clients and daemons would reach that cluster.
refuse_running_original() {
  local name pid
  for name in $(everything); do
    if read_pid "$name" && runs_elsewhere "$pid" "$name"; then
      die 4 "$DIR is a copy of a running cluster and has the same ports; stop the original (its $name is process $pid)"
    fi
  done
}

# The pid files do not reveal a copy that was made while the original was stopped.
refuse_used_ports() {
  local name
  refuse_running_original
  # shellcheck disable=SC2046  # one name per word
  all_gone $(everything) || return 0
  for name in $(names zk) $(names m) $(names p); do
    if (: <>"/dev/tcp/127.0.0.1/$(port_of "$name")") 2>/dev/null; then
      die 1 "port $(port_of "$name") of $name is already in use; stop the program that has it, such as a copy of this cluster"
    fi
  done
}
