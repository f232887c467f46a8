# Certificates, roles, tokens, and keeping out the other users of the machine.
# shellcheck shell=bash disable=SC2034  # other parts of the script read these variables

certificate() { # NAME COMMON_NAME OPENSSL_ARG…: creates DIR/tls/NAME.pem and NAME.key unless they exist
  local file=$DIR/tls/$1 output
  [ ! -f "$file.pem" ] || return 0
  command -v openssl >/dev/null || die 69 "--tls needs the openssl program (Debian: openssl)"
  output=$(umask 077 && mkdir -p "$DIR/tls" &&
    openssl req -config /dev/null -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 3650 \
      -subj "/CN=$2" -keyout "$file.key" -out "$file.pem" "${@:3}" 2>&1) || die 1 "cannot create $file.pem: $output"
  printf '%s\n' "tls/$1".{pem,key} >>"$RUN/created" # what --purge may delete
}

issue_certificate() { # NAME: admin or a daemon
  [ "$TLS_MODE" != off ] || return 0
  local hosts=IP:127.0.0.1,DNS:localhost
  if [[ $1 == *gate && $(gateway_host) != 127.0.0.1 ]]; then
    if [[ $LISTEN =~ :|^[0-9.]+$ ]]; then hosts+=,IP:$LISTEN; else hosts+=,DNS:$LISTEN; fi
  fi
  local -a use=(-addext "extendedKeyUsage=serverAuth,clientAuth" -addext "subjectAltName=$hosts")
  if [ "$1" = admin ]; then use=(-addext extendedKeyUsage=clientAuth); fi
  certificate ca "cantle-local CA $SRANDOM" -addext basicConstraints=critical,CA:TRUE -addext keyUsage=keyCertSign
  certificate "$1" "$1" -CA "$DIR/tls/ca.pem" -CAkey "$DIR/tls/ca.key" "${use[@]}"
}

create_roles() {
  local name
  for name in roles.conf audit.log server.token admin.token; do
    if [ ! -e "$DIR/$name" ]; then echo "$name" >>"$RUN/created"; fi
  done
  ROLES=true
  (
    umask 077
    eval "$(credentials admin)"
    tool zkctl token create servers --server >"$DIR/server.token"
    tool zkctl token create admin --operator --writer '*' >"$DIR/admin.token"
  )
}

token_hash() { printf %s "$1" | sha256sum | cut -c -64; }

# TOKEN: replaces the administrator's token. It can be repeated after an interruption.
set_admin_token() {
  # Other users can read command lines, and could guess a weak token from its hash.
  sed -i -f - "$DIR/roles.conf" <<<"s/$(token_hash "$(<"$DIR/admin.token")")/$(token_hash "$1")/"
  printf '%s\n' "$1" >"$DIR/admin.token"
}

# This script executes run/conf, so whoever prepared the directory, for example in /tmp, could act as this user.
refuse_foreign_directory() {
  local path
  for path in "$DIR" "$RUN"; do
    [[ ! -e $path || -O $path || $(stat -Lc %u -- "$path") == 0 ]] ||
      die 77 "$path belongs to another user; change its owner, use another --dir, or add --all-users to trust that user"
  done
}

# Takes the cluster's files away from other users, and DIR too unless it holds other files.
close_directory() {
  ! $ALL_USERS || return 0
  local name
  local -a own=() ignore=()
  for name in run ports coord tls roles.conf audit.log {server,admin}.token $(names zk) $(names m) $(names p); do
    case $name in
      tls) [ "$TLS_MODE" != off ] || continue ;;
      *.*) $ROLES || continue ;;
    esac
    if [ -e "$DIR/$name" ]; then own+=("$DIR/$name") ignore+=(-I "$name"); fi
  done
  if [[ -O $DIR && -z $(ls -A "${ignore[@]}" -- "$DIR") ]]; then own+=("$DIR"); fi
  chmod go= -- "${own[@]}" || die 77 "cannot keep other users out of $DIR; change its owner, or add --all-users"
}

# Processes that were started with --all-users may still be running.
warn_of_open_processes() {
  ! $ALL_USERS || return 0
  local name pid open=''
  for name in $(everything); do
    pid=$(pid_of "$name") || continue
    case $name in
      zk*) grep -qsF "$OWNER_ONLY_LIBRARY" "/proc/$pid/maps" ;;
      *) grep -qszx CANTLE_OWNER_ONLY=true "/proc/$pid/environ" ;;
    esac || open+=" $name"
  done
  [ -z "$open" ] || say "cantle-local: other users can still connect to$open; run cantle-local down, then up"
}
