#!/usr/bin/env bats
# A caller that has lost its rights gets nothing from any interface, whatever is cached. See test/lib/rights/denials.py.
load ../../lib/cluster
load ../../lib/resp

token() { zkctl token create "$@" >"$1.token"; }
# keep NAME ROLE: prints a section that gives the token only this role.
keep() { printf '[%s]\ntoken-sha256 = %s\n%s\n' "$1" "$(tr -d '\n' <"$1.token" | sha256sum | cut -c1-64)" "$2"; }
answers() { [[ $(cli auth "$(<"$1.token")") = "$2"* ]]; }

setup_file() {
  cd "$BATS_FILE_TMPDIR" || return
  cluster_up --servers 2 --mdservers 1 --roles --resp --http --respgate-arg --metrics-listen=127.0.0.1:0 \
    --respgate-arg --timeout=30s
  zkctl table create plain --replication quorum --replicas 1
  partc put plain k v
  cp "$CANTLE_TOKEN_FILE" admin.token
  token owner --writer resp,plain
  cp "$CANTLE_ROLES_FILE" roles.base
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_FILE_TMPDIR" || return
  cp roles.base "$CANTLE_ROLES_FILE"
  for who in revoked moved operator; do token "$who" --writer resp,plain; done
  cp roles.base roles.after
  keep moved 'writer = other' >>roles.after
  keep operator 'operator = true' >>roles.after
  server reload
}
teardown() { cluster_diagnose; }

@test "every RPC method refuses denied and revoked callers" {
  resp_python rights/denials.py rpc "$CLUSTER_DIR"/run/{p1,m1,r1}.sock
}

@test "every HTTP route refuses denied and revoked callers" {
  resp_python rights/denials.py http "$CANTLE_HTTP"
}

@test "every Redis command refuses denied and revoked callers" {
  resp_python rights/denials.py redis "$CANTLE_RESP" "$CANTLE_RESP_SENTINEL" \
    "http://$(grep -oP 'metrics address=\K\S+' "$CLUSTER_DIR/run/respgate.log")"
}

# bats test_tags=full
@test "a silent server does not hide a revocation, and a restored token works again" {
  cp "$CANTLE_ROLES_FILE" roles.before
  for pair in p1:p2 p2:p1 p1:p2; do
    wait_for 60 answers revoked OK
    server kill "${pair%:*}" --signal STOP
    cp roles.after "$CANTLE_ROLES_FILE"
    kill -HUP "$(awk '{ print $1; exit }' "$CLUSTER_DIR/run/${pair#*:}.pid")"
    run wait_for 60 answers revoked WRONGPASS
    server kill "${pair%:*}" --signal CONT
    assert_success
    cp roles.before "$CANTLE_ROLES_FILE"
    server reload
  done
}
