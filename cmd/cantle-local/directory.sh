# The cluster's directory: its layout, saved settings and process names.
# shellcheck shell=bash

AUTO=false ROUTEGEN_ARGS=() SPLITTER_ARGS=() TLS_MODE=off TCP_ONLY=false ROLES=false # defaults for a conf file that lacks them
HTTP=false HTTPGATE_ARGS=() RESP=false RESPGATE_ARGS=() SCALE_OUT=false LISTEN=127.0.0.1
MDSERVER_ARGS=() PARTD_ARGS=() REPLPUSH_ARGS=()
FIRST_SERVERS='' FIRST_MDSERVERS='' # the counts before any `add`

save_conf() {
  # -g: it is read back inside a function.
  declare -p COORD CLUSTER MDSERVER_ARGS PARTD_ARGS REPLPUSH_ARGS AUTO ROUTEGEN_ARGS SPLITTER_ARGS TLS_MODE TCP_ONLY ROLES \
    HTTP HTTPGATE_ARGS RESP RESPGATE_ARGS SCALE_OUT LISTEN FIRST_SERVERS FIRST_MDSERVERS |
    sed 's/^declare /declare -g /' >"$RUN/conf.new"
  mv "$RUN/conf.new" "$RUN/conf"
}

read_conf() {
  [ -f "$RUN/conf" ] || die 3 "no cluster in $DIR; create one with cantle-local up"
  # shellcheck source=/dev/null
  . "$RUN/conf"
}

load_conf() {
  read_conf
  choose_sockets
  eval "$(credentials admin)"
}

names() { # PREFIX [NEW_PREFIX]: the names with this prefix, in numeric order
  local name
  local -a found=()
  while read -r name _; do
    if [[ $name == "$1"[0-9]* ]]; then found[${name#"$1"}]=${2:-$1}${name#"$1"}; fi
  done <"$DIR/ports"
  for name in "${found[@]}"; do echo "$name"; done
}
pushers() { names p r; }
controllers() { if $AUTO; then printf '%s\n' routegen splitter; fi; }
gateways() {
  if $HTTP; then echo httpgate; fi
  if $RESP; then echo respgate; fi
}
everything() {
  names zk
  names m
  names p
  pushers
  controllers
  gateways
}

check_name() { # NAME: it is one of this cluster
  [[ $'\n'$(everything)$'\n' == *$'\n'"$1"$'\n'* ]] ||
    die 3 "no process named $1 in $DIR; choose from: $(everything | tr '\n' ' ')"
}

lay_out() { # SERVERS MDSERVERS BASE ZOOKEEPERS
  local i
  mkdir -p "$RUN"
  if [ "$3" = 0 ]; then claim_block >/dev/null; else printf '%s\n' "$3" >"$RUN/base"; fi
  : >"$DIR/ports"
  if [ "$COORD" = zk ]; then
    for ((i = 1; i <= $4; i++)); do assign_port "zk$i"; done
  else
    mkdir -p "$DIR/coord"
  fi
  for ((i = 1; i <= $2; i++)); do assign_port "m$i" && mkdir -p "$DIR/m$i"; done
  for ((i = 1; i <= $1; i++)); do assign_port "p$i" && mkdir -p "$DIR/p$i"; done
}
