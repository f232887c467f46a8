# Certificates, roles and tokens.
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
  sed -i "s/$(token_hash "$(<"$DIR/admin.token")")/$(token_hash "$1")/" "$DIR/roles.conf"
  printf '%s\n' "$1" >"$DIR/admin.token"
}
