# Helpers for tests of httpgate. Load it after ../lib/cluster.
# shellcheck shell=bash

export no_proxy='*'

# gateway_up [FLAG...]: starts an extra gateway on a free port. Sets GATEWAY_PID, GATEWAY_PORT and GATEWAY_URL.
gateway_up() {
  local log=$BATS_TEST_TMPDIR/gateway.$SRANDOM.log
  spawn "$log" httpgate run --listen 127.0.0.1:0 "$@"
  GATEWAY_PID=$SPAWN_PID
  wait_for 30 grep -q 'listening' "$log" || { cat "$log" && return 1; }
  GATEWAY_PORT=$(grep -m1 -oP 'listening.*127\.0\.0\.1:\K\d+' "$log")
  export GATEWAY_URL=http://127.0.0.1:$GATEWAY_PORT
}

gateway_down() {
  [ -n "${GATEWAY_PID:-}" ] || return 0
  local pid=$GATEWAY_PID
  GATEWAY_PID=
  kill "$pid" && wait "$pid"
}

# request STATUS METHOD URL [CURL_ARG...]: asserts the status, and leaves the body in $output.
request() {
  local got
  : >"$BATS_TEST_TMPDIR/body"
  got=$(curl -sSg --max-time 60 -X "$2" -D "$BATS_TEST_TMPDIR/head" -o "$BATS_TEST_TMPDIR/body" -w '%{http_code}' "${@:3}") ||
    return
  output=$(tr -d '\0' <"$BATS_TEST_TMPDIR/body")
  [ "$got" = "$1" ] || fail "$2 $3: expected $1, got $got: $output"
}

# header NAME: its value in the last response.
header() { tr -d '\r' <"$BATS_TEST_TMPDIR/head" | sed -n "s/^$1: //p"; }

# assert_json FILTER EXPECTED: the filter's results over the last response, joined with spaces.
assert_json() { assert_equal "$(jq -rc "$1" "$BATS_TEST_TMPDIR/body" | paste -sd' ')" "$2"; }

# health_is URL FIELD VALUE
health_is() { [ "$(curl -sf "$1/v1/health" | jq ".$2")" = "$3" ]; }

partd_endpoints() { awk '/^p/ { print "127.0.0.1:" $2 }' "$CLUSTER_DIR/ports" | paste -sd,; }
