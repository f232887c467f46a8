# Certificates and background load for the TLS tests. Load it after cluster.bash.
# shellcheck shell=bash

# shellcheck source=test/lib/clock.bash
source "${BASH_SOURCE[0]%/*}/clock.bash"

# make_certificate PATH OPENSSL_ARG...: writes PATH.pem and PATH.key, valid for two days from now, or from
# ISSUED (an offset for with_clock). The common name is the last component of PATH.
make_certificate() {
  mkdir -p "${1%/*}"
  with_clock "${ISSUED:--1m}" openssl req -config /dev/null -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
    -days 2 -subj "/CN=${1##*/}" -keyout "$1.key" -out "$1.pem" "${@:2}"
}

make_ca() { make_certificate "$1" -addext basicConstraints=critical,CA:TRUE -addext keyUsage=keyCertSign; }

# issue CA PATH [ALTERNATIVE_NAMES]: a server certificate, or a client certificate if no names are given.
issue() {
  local -a use=(-addext extendedKeyUsage=clientAuth)
  if [ $# = 3 ]; then use=(-addext "extendedKeyUsage=serverAuth,clientAuth" -addext "subjectAltName=$3"); fi
  make_certificate "$2" -CA "$1.pem" -CAkey "$1.key" "${use[@]}"
}

declare -gA LOAD_PID=()

# load_start TABLE [LAUNCHER]: reads and writes until load_stop, or until a request fails. LAUNCHER is like spawn.
load_start() {
  "${2:-spawn}" "$BATS_TEST_TMPDIR/$1.load" "$CANTLE_BIN/partc" bench mixed "$1" --connections 4 --records 1000000 \
    --rate 100 --duration 3600s --timeout 60s --json
  LOAD_PID[$1]=$SPAWN_PID
  wait_for 60 more_records_than "$1" 0
}

more_records_than() { [ "$(partc count "$1")" -gt "$2" ]; }

load_continues() {
  local table count
  for table in "${!LOAD_PID[@]}"; do
    count=$(partc count "$table" --timeout 60s)
    wait_for 60 more_records_than "$table" "$count" || { cat "$BATS_TEST_TMPDIR/$table.load" && return 1; }
  done
}

# load_stop TABLE: no request has failed, and the replicas are equal.
load_stop() {
  kill -INT "${LOAD_PID[$1]}" || { cat "$BATS_TEST_TMPDIR/$1.load" && return 1; }
  wait "${LOAD_PID[$1]}"
  unset "LOAD_PID[$1]"
  assert_equal "$(tail -n 1 "$BATS_TEST_TMPDIR/$1.load" | jq .failed)" 0
  verified "$1"
}

load_abort() { if [ "${#LOAD_PID[@]}" -gt 0 ]; then kill -KILL "${LOAD_PID[@]}" 2>/dev/null || true; fi; }
