#!/usr/bin/env bats
# Roles and the audit log of cantle-security(7), on one cluster with TLS.
load ../../lib/cluster

reload() { server reload && zkctl roles status; }
as() { CANTLE_TOKEN_FILE=$1.token "${@:2}"; }
tcp() { awk -v name="$1" '$1 == name { print "127.0.0.1:" $2 }' c/ports; }
check() { /usr/bin/python3 -B "$BATS_TEST_DIRNAME/../../lib/role_checks.py" "$@"; }
audited() { jq -es "any(.[]; $1)" "$CANTLE_AUDIT_LOG"; }

setup_file() {
  cd "$BATS_FILE_TMPDIR" || return
  cluster_up --mdservers 1 --roles --tls
  zkctl token create reader --reader orders >reader.token
  zkctl token create writer --writer 'ord*' >writer.token
  zkctl token create other --writer secret >other.token
  zkctl token create operator --operator >operator.token
  cp c/server.token .
  cp c/roles.conf roles.original
  reload
  zkctl table create orders --replication quorum
  zkctl table create secret --replicas 1
  partc put orders k v
  partc put secret k v
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_FILE_TMPDIR" || return; }
teardown() {
  cluster_diagnose
  if ! cmp -s roles.original c/roles.conf; then cp roles.original c/roles.conf && reload; fi
}

@test "every registered method and notification is checked against every role" {
  check walk "$(tcp p1)" "$(tcp m1)" "$PWD/c/run/r1.sock"
}

# bats test_tags=full
@test "the list of tables shows only the tables of the caller's roles" {
  check tables "$(tcp p1)"
}

# bats test_tags=full
@test "forwarding does not lend a server's role" {
  check forwarding "$(tcp p1)" "$(tcp p2)" "$(tcp p3)"
}

# bats test_tags=full
@test "repeated fields, cursors, partition IDs and hashes do not reach another table" {
  check other_tables "$(tcp m1)" "$(tcp p1)" "$(tcp p2)" "$(tcp p3)"
}

# bats test_tags=full
@test "tools work with the least role and name the role that is missing" {
  run -0 as reader partc get orders k
  run -0 as reader partc --endpoints "$(tcp p1)" scan orders
  run -0 as reader partc backup orders "$BATS_TEST_TMPDIR/backup"
  run -0 as reader partc archive "$BATS_TEST_TMPDIR/archive" orders --once
  run -77 as reader partc backup --all "$BATS_TEST_TMPDIR/all"
  run -77 as writer partc mirror open orders --accept-loss
  run -77 as reader partc put orders k w
  assert_output --partial "put requires the writer role on table 'orders'"
  run -77 as reader partc get secret k
  run -77 as reader timeout 60 partc repair orders --timeout 1h
  run -77 as reader timeout 60 partc verify orders --deep --timeout 1h
  run -77 as reader partc verify orders
  assert_output --partial 'pass --quick'
  as reader partc verify orders --quick
  run -77 as reader timeout 60 zkctl table show secret --timeout 1h
  run -77 as operator partc get orders k
  run -77 as writer zkctl table drop orders --accept-loss
  assert_output --partial "requires the operator role"
  run -77 as writer replpush hold --socket "$PWD/c/run/r1.sock"
  run -77 env -u CANTLE_TOKEN_FILE partc get orders k
  assert_output --partial "not authenticated"
  echo wrong >wrong.token
  run -77 as wrong partc get orders k
  assert_output --partial "the token is unknown"

  run -77 as reader zkctl status
  run -77 as reader zkctl table create parts
  as operator zkctl table create parts
  partc put parts a 1
  partc put parts z 1
  as operator splitter split parts key:k --at m
  as operator partc verify parts --deep --timeout 60s
  wait_for 30 as operator zkctl fsck
}

# bats test_tags=full
@test "a certificate or Unix user identifies a caller, except behind a token or a gateway" {
  run -77 env -u CANTLE_TOKEN_FILE partc status --at "$(tcp p1)"
  assert_output --partial "certificate 'admin' is not in the roles file"
  printf '[by-certificate]\ncertificate = admin\noperator = true\n' >>c/roles.conf
  reload
  check token_only "$(tcp p1)"
  run -77 env -u CANTLE_TOKEN_FILE partc status --at "unix:$PWD/c/run/p1.sock"
  printf '[by-user]\nuser = %s\noperator = true\n' "$(id -u)" >>c/roles.conf
  reload
  check token_only "$PWD/c/run/p1.sock"
}

# bats test_tags=full
@test "a reload grants and revokes on open connections" {
  zkctl token create promoted --reader orders >promoted.token
  cat c/roles.conf - >roles.next <<<'writer = orders'
  zkctl token create temporary --writer orders >temporary.token
  run -2 zkctl roles status
  reload
  check reload "$(tcp p1)" 'cp roles.next c/roles.conf && cantle-local reload'
}

# bats test_tags=full
@test "revoking a token ends its watch" {
  zkctl token create watcher --reader orders >watcher.token
  reload
  spawn watch.log timeout 60 partc watch orders --token-file watcher.token
  seen() { partc put orders watched before && grep before watch.log; }
  wait_for 30 seen
  cp roles.original c/roles.conf
  reload
  partc put orders watched classified
  status=0
  wait "$SPAWN_PID" || status=$?
  assert_equal "$status" 77
  run -1 grep classified watch.log
}

# bats test_tags=full
@test "an invalid roles file stops a start and changes nothing on reload" {
  printf '[shop]\nwritter = orders\n' >c/roles.conf
  run -78 zkctl roles check
  assert_output --partial "roles.conf: line 2: unknown setting 'writter'"
  run -78 partd run --id p9 --data-dir "$BATS_TEST_TMPDIR/p9" --listen 127.0.0.1:0 --socket "$PWD/p9.sock"
  run ! server reload
  assert_line --regexp 'reload-refused.*partd p1.*line 2'
  run -0 as reader partc get orders k
  run -77 as reader partc status --at "$(tcp p1)"
}

# bats test_tags=full
@test "token create keeps concurrent additions and stores no token" {
  export CANTLE_ROLES_FILE=$BATS_TEST_TMPDIR/roles.conf
  seq 6 | xargs -P6 -I{} zkctl token create app{} --reader t >tokens
  zkctl token create app1 >>tokens
  run -64 zkctl token create nobody
  run -64 zkctl token create app1 --reader $'t"\noperator = "true'
  assert_equal "$(zkctl roles check --json | jq .tokens)" 7
  run -1 grep -Ff tokens "$CANTLE_ROLES_FILE" "$CANTLE_AUDIT_LOG"
}

# bats test_tags=full
@test "token create accepts repeated roles" {
  local file=$BATS_TEST_TMPDIR/roles.conf
  zkctl token create app --roles-file "$file" --reader a,b --reader c --writer d --writer e
  assert_equal "$(grep -c '^reader = "[abc]"$' "$file")" 3
  assert_equal "$(grep -c '^writer = "[de]"$' "$file")" 2
}

# bats test_tags=full
@test "the audit log has operator requests, direct changes, results and denials" {
  mv "$CANTLE_AUDIT_LOG" audit.rotated
  as operator zkctl table create doomed
  as operator zkctl table drop doomed --accept-loss
  audited '.principal == "operator" and .method == "md.change" and (.arguments | test("doomed.*DROP_TABLE"))'
  audited '.source == "mdserver m1" and .result == "OK"'
  zkctl node set p2 weight 50
  audited '.source == "zkctl" and .path == "/cantle/nodes/info/p2" and (.value | test("weight: 50"))'
  run -77 as reader partc get doomed2 k --endpoints "$(tcp p1)"
  audited '.event == "denied" and .principal == "reader" and (.reason | test("doomed2"))'

  run ! zkctl node set p2 weight 60 --audit-log "$PWD/missing/audit.log"
  assert_output --partial "cannot open the audit log"
  run -0 zkctl cat nodes/info/p2
  assert_line "weight: 50"
}
