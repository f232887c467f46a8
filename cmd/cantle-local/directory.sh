# The cluster's directory: its layout, saved settings and process names.
# shellcheck shell=bash

AUTO=false ROUTEGEN_ARGS=() SPLITTER_ARGS=() TLS_MODE=off TCP_ONLY=false ROLES=false # defaults for a conf file that lacks them
HTTP=false HTTPGATE_ARGS=() RESP=false RESPGATE_ARGS=() LISTEN=127.0.0.1
MDSERVER_ARGS=() PARTD_ARGS=() REPLPUSH_ARGS=()
ALL_USERS=false TRUSTED_NETWORK=false
CONFIG=/dev/null       # the programs' configuration file; without one they would read the host's
OWNS_DIRECTORIES=false # true if coord, p1 and the like are known to have been empty at first
FIRST_SERVERS='' FIRST_MDSERVERS='' # the counts before any `add`

save_conf() {
  # -g: it is read back inside a function.
  declare -p COORD CLUSTER MDSERVER_ARGS PARTD_ARGS REPLPUSH_ARGS AUTO ROUTEGEN_ARGS SPLITTER_ARGS TLS_MODE TCP_ONLY ROLES \
    HTTP HTTPGATE_ARGS RESP RESPGATE_ARGS LISTEN FIRST_SERVERS FIRST_MDSERVERS CONFIG OWNS_DIRECTORIES \
    ALL_USERS TRUSTED_NETWORK | sed 's/^declare /declare -g /' >"$RUN/conf.new"
  mv "$RUN/conf.new" "$RUN/conf"
}

has_cluster() { # run/conf exists, and is not some other program's file
  local line
  { read -r line <"$RUN/conf"; } 2>/dev/null && [[ $line == 'declare -g '*' COORD='* ]]
}

read_conf() {
  has_cluster || die 3 "no cluster in $DIR; create one with cantle-local up"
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
  OWNS_DIRECTORIES=true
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

is_daemon() { [[ $1 =~ ^(([mpr]|zk)[0-9]+|routegen|splitter|httpgate|respgate)$ ]]; } # NAME

run_files() { # prints the files in DIR/run that have a name that cantle-local uses, relative to DIR
  local path name
  for path in "$RUN"/*; do
    name=${path##*/}
    case $name in
      base | conf | conf.new | created | initialised | lock | run.pid | run.stopped | start.lock | starting) ;;
      *.args | *.log | *.pid | *.pid.new | *.sock | *.sock.lock | *.stopped) is_daemon "${name%%.*}" || continue ;;
      *) continue ;;
    esac
    echo "run/$name"
  done
}

# NAME…: the cluster may take these paths in DIR only if they hold nothing, because it overwrites and purges them.
refuse_existing() {
  local name
  for name in "$@"; do
    if [[ -f $DIR/$name && -s $DIR/$name ]] || [[ -d $DIR/$name && -n $(ls -A -I lost+found "$DIR/$name") ]]; then
      die 4 "$DIR/$name already exists and is not part of this cluster; move it, or use another --dir"
    fi
  done
}

check_new_directory() {
  local path
  local -a taken=(coord)
  for path in "$DIR"/*; do
    if [[ ${path##*/} =~ ^([mp]|zk)[0-9]+$ ]]; then taken+=("${path##*/}"); fi
  done
  # An interrupted creation leaves run/base, and possibly ports and other files in run.
  if ! grep -qsxE '[0-9]+' "$RUN/base" || [ -e "$RUN/conf" ]; then mapfile -t -O "${#taken[@]}" taken < <(echo ports && run_files); fi
  refuse_existing "${taken[@]}"
}

data_files() { # NAME…: prints what the cluster created in these directories, relative to DIR
  local name
  for name in "$@"; do
    # Releases up to 0.8.0 also used directories that held other files.
    case $OWNS_DIRECTORIES/$name in
      true/*) echo "$name" ;;
      */coord) printf '%s\n' coord/{bell,data.mdb,lock.mdb,sessions,writer} ;;
      */zk*) printf '%s\n' "$name"/{data,zoo.cfg} ;;
      */m*) printf '%s\n' "$name"/{id,id.lock,id.new,meta,profile,profile.new} ;;
      *) printf '%s\n' "$name"/{generation,id,id.lock,id.new,index,index-mount,index.bad,journal,partd,partd.new,push,scrub,sync-test,trash} ;;
    esac
  done
}

# NAME: deletes a stopped partition server. Its logs stay, because `run` may have them open when the name is used again.
forget_server() {
  local -a files
  mapfile -t files < <(data_files "$1")
  sed -i "/^$1 /d" "$DIR/ports"
  (cd "$DIR" && rm -rf -- "${files[@]}" "run/$1.args" && { rmdir "$1" 2>/dev/null || true; })
}

# Deletes only what the cluster created, so that a wrong --dir loses no other files.
purge() {
  local -a directories files=()
  mapfile -t directories < <(names zk && names m && names p && if [ "$COORD" = file ]; then echo coord; fi)
  if [ -f "$RUN/created" ]; then mapfile -t files <"$RUN/created"; fi
  mapfile -t -O "${#files[@]}" files < <(data_files "${directories[@]}" && echo ports && run_files)
  (cd "$DIR" && rm -rf -- "${files[@]}" && { rmdir "${directories[@]}" tls run 2>/dev/null || true; })
  rmdir "$DIR" 2>/dev/null || say "cantle-local: $DIR was not removed because it contains other files"
}
