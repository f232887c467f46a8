#!/usr/bin/env bats
# An HTTP caller has the rights of its own token, whatever credentials the gateway has.
load ../../lib/cluster
load ../../lib/http

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  export CURL_CA_BUNDLE=$CLUSTER_DIR/tls/ca.pem
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  if [ -n "${WATCHER:-}" ]; then kill "$WATCHER" 2>/dev/null || true; fi
  gateway_down
  own_cluster_down
}

small_cluster() {
  cluster_up --servers 1 --mdservers 1 "$@"
  wait_for 30 zkctl table create t --keyspace range --replication quorum --replicas 1
  wait_for 30 partc put t k secret
}
bearer() { echo "Authorization: Bearer $(<"$1")"; }

# The gateway's certificate and Unix user are given every role.
check_roles() {
  small_cluster --http --tls "$@"
  zkctl token create reader --reader t >reader.token
  zkctl token create writer --writer t >writer.token
  zkctl token create stranger --writer other >stranger.token
  printf '[servers]\ncertificate = httpgate, admin\nuser = %s\n' "$(id -u)" >>"$CANTLE_ROLES_FILE"
  server reload
  env -u CANTLE_TOKEN_FILE partc get t k
  gateway_up --endpoints "$(partd_endpoints)" --https-cert c/tls/httpgate.pem --https-key c/tls/httpgate.key

  local url path
  for url in {"$CANTLE_HTTP","https://127.0.0.1:$GATEWAY_PORT"}/v1/tables/t; do
    request 200 PUT "$url/records/k" -d new -H "$(bearer writer.token)"
    for path in records/k scan count watch; do
      request 401 GET "$url/$path"
      request 401 GET "$url/$path" -H 'Authorization: Bearer wrong'
      request 403 GET "$url/$path" -H "$(bearer stranger.token)"
    done
    request 403 DELETE "$url/records/k" -H "$(bearer reader.token)"
    request 403 POST "$url/batch" -d '{"key":"k","value":"x"}' -H "$(bearer reader.token)"
    request 403 DELETE "$url/records?prefix=k" -H "$(bearer reader.token)"
    request 403 POST "$url/touch/k?ttl=1h" -H "$(bearer reader.token)"
    request 403 POST "$url/get" -d '["k"]' -H "$(bearer stranger.token)"
    request 401 GET "${url%/t}"
    request 200 GET "${url%/t}" -H "$(bearer reader.token)"
    assert_json '.tables[].name' t
    request 200 GET "${url%/t}" -H "$(bearer stranger.token)"
    assert_json .tables '[]'
    # A connection does not keep the rights of its previous request.
    run -0 curl -s -H "$(bearer reader.token)" "$url/records/k" --next -s "$url/records/k"
    assert_output --partial 'new{"code":"DENIED"'
  done
}

# bats test_tags=full
@test "the gateway's certificate grants nothing" {
  check_roles --tcp-only
}

# bats test_tags=full
@test "the gateway's Unix user grants nothing, and a revoked token stops working" {
  check_roles
  T=$CANTLE_HTTP/v1/tables/t
  spawn events curl -sN -H "$(bearer reader.token)" "$T/watch"
  WATCHER=$SPAWN_PID
  wait_for 30 grep -q synced events
  sed -i "/$(tr -d '\n' <reader.token | sha256sum | cut -c1-64)/s/[0-9a-f]\{64\}/$(printf '%064d' 0)/" "$CANTLE_ROLES_FILE"
  server reload
  request 401 GET "$T/records/k" -H "$(bearer reader.token)"
  partc put t k later
  wait_for 30 grep -q DENIED events
}

@test "the gateway does not lend the cluster's shared token" {
  echo shared-secret >token
  echo "token-file = \"$PWD/token\"" >conf
  small_cluster --http --config conf
  T=$CANTLE_HTTP/v1/tables/t
  request 200 GET "$T/records/k" -H "$(bearer token)"
  assert_equal "$(curl -s --parallel --parallel-max 4 "$T/records/[1-40]" | jq -r .code | sort -u)" DENIED
  request 401 GET "$T/records/k"
  assert_equal "$(header WWW-Authenticate)" 'Bearer realm="cantle"'
  request 401 GET "$T/records/k" -u user:shared-secret
  request 200 GET "$T/records/k" -H 'Host: cantle' -H "$(bearer token)"
  request 403 GET "$T/records/k" -H 'Host: cantle' -H 'Authorization: Bearer wrong'
  run -64 httpgate run --token-file token
}

@test "any host name is accepted with a valid token, and only with one" {
  small_cluster --http --roles
  zkctl token create reader --reader t >reader.token
  server reload
  T=$CANTLE_HTTP/v1/tables
  request 200 GET "$T" -H 'Host: cantle:7450' -H "$(bearer reader.token)"
  request 200 GET "$T/t/records/k" -H 'Host: cantle' -H "$(bearer reader.token)"
  request 403 GET "$T" -H 'Host: cantle' -H "$(bearer reader.token)" -H 'Origin: http://cantle'
  request 403 GET "$T" -H 'Host: cantle'
  request 403 GET "$CANTLE_HTTP/v1/health" -H 'Host: cantle' -H 'Authorization: Bearer wrong'

  # The servers now accept any token, so a web page could invent one.
  printf '[anonymous]\npermissive = true\n' >>"$CANTLE_ROLES_FILE"
  server reload
  request 200 GET "$T/t/records/k" -H 'Authorization: Bearer invented'
  request 403 GET "$T/t/records/k" -H 'Host: cantle' -H 'Authorization: Bearer invented'
  request 200 GET "$T/t/records/k" -H 'Host: cantle' -H "$(bearer c/admin.token)"

  server kill p1
  request 503 GET "$T" -H 'Host: cantle' -H 'Authorization: Bearer unchecked'
}

# bats test_tags=full
@test "a cluster that admits clients only by certificate refuses HTTP callers" {
  small_cluster --tls
  server up --http
  cluster_env
  request 401 GET "$CANTLE_HTTP/v1/tables/t/records/k"
  request 401 GET "$CANTLE_HTTP/v1/tables/t/records/k" -H 'Authorization: Bearer anything'
  assert_output --partial 'needs roles or a cluster token'
}

@test "HTTPS refuses plaintext and reloads its certificate on SIGHUP" {
  new_certificate() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj "/CN=$1" \
      -addext subjectAltName=IP:127.0.0.1 -keyout https.key -out https.pem 2>/dev/null
  }
  new_certificate first
  gateway_up --endpoints "unix:$PWD/unused.sock" --https-cert https.pem --https-key https.key
  health=(curl -sf --cacert https.pem "https://127.0.0.1:$GATEWAY_PORT/v1/health")
  "${health[@]}"
  run ! curl -sf "$GATEWAY_URL/v1/health"
  new_certificate second
  run -60 "${health[@]}"
  kill -HUP "$GATEWAY_PID"
  wait_for 30 "${health[@]}"
}
