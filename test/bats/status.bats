#!/usr/bin/env bats
# zkctl status reports each kind of problem with a fix that works, and nothing while the cluster is healthy.
# zkctl wait table:NAME:writable uses the same answers.
# Broken links, full disks and wrong clocks are in faults/half_working.bats.
load ../lib/cluster
load ../lib/tls

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c CANTLE_METRICS_LISTEN=127.0.0.1:0
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  kill_jobs TERM
  own_cluster_down
}

kinds() { zkctl status --json | jq -r '[.findings[].kind] | unique | join(" ")'; }
kinds_are() { [ "$(kinds)" = "$1" ]; }
fix_of() { zkctl status --json | jq -r --arg kind "$1" 'first(.findings[] | select(.kind == $kind)).fix'; }
scrape() {
  local address
  address=$(grep -oP 'metrics address=\K\S+' "$CLUSTER_DIR/run/$1.log" | tail -n 1)
  curl -sSf --noproxy '*' ${CANTLE_TLS_CA:+--cacert "$CANTLE_TLS_CA" --cert "$CANTLE_TLS_CERT" --key "$CANTLE_TLS_KEY"} \
    "http${CANTLE_TLS_CA:+s}://$address/metrics"
}
metric() { scrape "$1" | awk -v series="$2" '$1 == series { printf "%.0f\n", $2 }'; }
metric_is() { [ "$(metric "$1" "$2")" = "$3" ]; }

@test "text, JSON and HTML list the same problems, each with a fix" {
  quorum_up
  server kill p2 p3
  wait_for 30 kinds_are 'down missing-replica no-majority'
  lists_agree() {
    zkctl status --json | jq -r '.findings[] | .text, "fix: " + .fix' >json
    zkctl status -x | sed 's/^ *//' | diff json - &&
      zkctl status --html | "$BATS_TEST_DIRNAME/../lib/page_text.py" | grep . |
      sed -n '/^Problems$/,/^Servers$/{//!p}' | diff json -
  }
  wait_for 30 lists_agree
  zkctl status --json | jq -e '.problems == [.findings[].text] and all(.findings[]; .fix != "")'
  assert_regex "$(fix_of no-majority)" '^start p2, p3; .*zkctl recover .*zkctl recover --accept-loss$'
}

@test "one dead server is one problem, and its fix repairs every table" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create q --replication quorum
  zkctl table create t --replication push
  server kill p2 r2
  wait_for 30 kinds_are 'down missing-replica'
  run -2 zkctl status -x
  assert_output 'p2 is down
  tables missing a replica: q, t
  fix: start p2; if it is permanently lost, start a new server and run zkctl node replace p2 NEW'
  zkctl status --json | jq -e '[.causes[] | [.kind, .server, .tables]] == [["down", "p2", ["q", "t"]]] and
    [.findings[].kind] == ["down", "missing-replica", "missing-replica"] and ([.findings[].fix] | unique | length) == 1'
  run -0 "$TEST_LIB/page_text.py" < <(zkctl status --html)
  assert_line 'cantle: 1 problem'

  server add server
  zkctl wait node:p4:ready
  assert_regex "$(fix_of down)" 'lost, run zkctl node dead p2$'
  zkctl node dead p2
  wait_for 30 zkctl status -x
}

@test "status shows the gateways, replication modes and a removed server" {
  cluster_up --servers 2 --mdservers 1
  zkctl table create q --replication quorum --replicas 1 --servers p1
  zkctl table create t --replication push --replicas 1 --servers p1
  zkctl node remove p2
  run -0 zkctl status
  assert_line --regexp '^  p2 +partd +removed'
  spawn resp.log respgate run --listen "unix:$PWD/<i>resp"
  spawn http.log httpgate run --listen 127.0.0.1:0 --endpoints "$(zkctl cat nodes/active/p1 | grep -oP '^tcp: \K.*')"
  both_listed() { zkctl status --json | jq -e '[.gateways[].program] == ["httpgate", "respgate"]'; }
  wait_for 20 both_listed
  zkctl status --json | jq -e '[.tables[].replication] == ["quorum", "push"]'
  run -0 zkctl status
  assert_line --regexp "^  httpgate +$HOSTNAME +127.0.0.1:0\$"
  assert_line --regexp '^  t .* push +healthy$'
  run -0 "$TEST_LIB/page_text.py" < <(zkctl status --html)
  assert_line --partial "respgate|$HOSTNAME|unix:$PWD/<i>resp"
}

@test "a table is available and writable only while enough of its servers answer" {
  cluster_up --servers 3 --mdservers 1 --partd-arg --session-ms=30000 --mdserver-arg --session-ms=30000
  zkctl table create q --replication quorum
  zkctl table create t --replication push
  zkctl wait table:{q,t}:{writable,available}
  server kill p2 p3 --signal STOP
  run zkctl wait table:t:writable --timeout 100ms
  server kill p2 p3 --signal CONT
  assert_failure 75
  assert_output --regexp 'table t takes no writes in 1 of 1 partitions; region 1 .*p2 is not responding'
  zkctl wait table:q:writable table:t:writable
  server kill p1 p2 p3
  run -75 zkctl wait table:q:writable --timeout 100ms
  assert_output --partial 'it has no leader'
  for condition in table:{q,t}:{available,settled}; do
    run -75 zkctl wait "$condition" --timeout 100ms
    assert_output --partial 'answers no reads in region 1'
  done
  run -2 zkctl status
  server kill m1
  run -75 zkctl wait node:m1:ready --timeout 100ms
}

# bats test_tags=full
@test "writable follows the write level, the size limit and a restore" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create t --replication push
  server kill p3 r3
  zkctl wait table:t:writable
  zkctl table set t write_level all
  run -75 zkctl wait table:t:writable --timeout 100ms
  assert_output --regexp 'p3 is .*, and write_level is all'
  server start p3 r3
  zkctl wait table:t:writable
  records input 100 100
  partc load t input --format tsv
  zkctl table set t max_bytes 1K
  is_full() { { zkctl wait table:t:writable --timeout 100ms 2>&1 || true; } | grep 'table t is full'; }
  wait_for 30 is_full
  zkctl table create r --replication quorum --option restoring=1-1-0
  run -75 zkctl wait table:r:writable --timeout 100ms
  assert_output --partial 'its restore has not finished'
}

# bats test_tags=full
@test "a lost metadata server is one problem, and its fix repairs every map" {
  cluster_up --servers 1 --mdservers 3
  for table in a b; do zkctl table create $table --replication quorum --replicas 1; done
  server kill m3
  zkctl wait node:m3:gone
  run -2 zkctl status -x
  assert_output 'm3 is down
  partition maps missing a copy: a, b
  fix: start m3; if it is permanently lost, start a new mdserver and run zkctl recover --lost m3 --accept-loss'
  server add mdserver
  zkctl wait node:m4:active
  zkctl recover --lost m3 --accept-loss
  wait_for 30 zkctl status -x
}

# bats test_tags=full
@test "a partition that works after a recovery is only short of replicas" {
  quorum_up
  partc put q k v
  server kill p2 r2 p3 r3
  zkctl wait node:p2:gone node:p3:gone
  plan() { zkctl quorum recover plan q '#1' --stay p1 >plan.txt; [ -s plan.txt ]; }
  wait_for 30 plan
  zkctl quorum recover apply --accept-loss plan.txt
  partc put q k w
  wait_for 30 kinds_are 'down missing-replica'
  zkctl explain q k --json | jq -e .writable
  metric_is p1 'cantle_leaderless_replicas{table="q"}' 0
}

# bats test_tags=full
@test "planned moves and added replicas are not problems" {
  cluster_up --servers 4 --mdservers 1
  zkctl table create q --replication quorum --servers p1,p2,p3 --option move_rate=20K
  zkctl table create t --replication push --servers p1,p2,p3 --option move_rate=20K
  zkctl table create grows --replication quorum --replicas 1 --servers p1 --option move_rate=20K
  records input 3000 1000
  for table in q t grows; do partc load $table input --format tsv; done
  zkctl node replace p2 p4 --detach
  zkctl table set grows replicas 3 --no-wait
  wait_for 30 metric_is p4 'cantle_leaders{table="q"}' 0
  for _ in $(seq 10); do
    partc put q k v
    run -0 zkctl status -x
    for name in p1 p2 p3 p4; do
      assert_equal "$(scrape $name | grep -E '^cantle_(leaderless_replicas|conditions).* [1-9]')" ''
    done
  done
  zkctl status --json | jq -e '.operations | length >= 3'
  metric_is "$(await_leader)" 'cantle_lagging_followers{table="q"}' 0
}

# bats test_tags=full
@test "a server that timed out and is back is not to be discarded" {
  cluster_up --mdservers 1 --routegen-arg=--dead-timeout=1s
  zkctl table create q --replication quorum
  server kill p1 r1
  wait_for 30 grep -q marked-dead "$CLUSTER_DIR/run/routegen.log"
  server start p1 r1
  wait_for 30 kinds_are rejoining
  assert_regex "$(fix_of rejoining)" '^keep it running: .*zkctl node undrain p1$'
  zkctl node undrain p1
  wait_for 30 zkctl status -x
}

# bats test_tags=full
@test "a partition map that has lost copies is reported until it has others" {
  cluster_up --servers 1 --mdservers 3 --mdserver-arg --map-copies=0
  zkctl table create q --replication quorum --replicas 1
  server stop m3
  zkctl node dead m3
  run -2 zkctl status -x
  assert_line 'm3 is down and marked dead'
  assert_line '  partition maps missing a copy: q'
  zkctl status --json | jq -e '.problems == ["table q: its partition map has 2 of 3 copies"]'
  wait_for 30 metric_is m1 'cantle_map_copies_missing{table="q"}' 1
  zkctl md leave q m3
  run -0 zkctl status -x
  zkctl md leave q m2
  run -2 zkctl status -x
  assert_line 'table q: its partition map has only one copy left, on m1'
  wait_for 30 metric_is m1 'cantle_map_copies_missing{table="q"}' 1
  zkctl md join q m2
  run -0 zkctl status -x
  wait_for 30 metric_is m1 'cantle_map_copies_missing{table="q"}' 0
}

# bats test_tags=full
@test "different roles files and an expiring intermediate certificate are reported" {
  cluster_up --servers 1 --mdservers 1 --roles --tls
  wait_for 30 zkctl status -x
  echo '# edited' >>c/roles.conf
  server kill p1 --signal HUP
  wait_for 30 kinds_are roles-differ
  assert_not_equal "$(metric p1 cantle_roles_checksum)" "$(metric m1 cantle_roles_checksum)"
  server reload
  wait_for 30 zkctl status -x
  assert_equal "$(metric p1 cantle_roles_checksum)" "$(metric m1 cantle_roles_checksum)"

  cp -a c/tls original
  make_certificate "$PWD/issuer" -CA c/tls/ca.pem -CAkey c/tls/ca.key -addext keyUsage=keyCertSign \
    -addext basicConstraints=critical,CA:TRUE
  make_certificate "$PWD/p1" -days 365 -CA issuer.pem -CAkey issuer.key \
    -addext extendedKeyUsage=serverAuth,clientAuth -addext subjectAltName=IP:127.0.0.1
  cat p1.pem issuer.pem >c/tls/p1.pem
  cp p1.key c/tls
  server reload
  wait_for 30 kinds_are certificate
  run -2 zkctl status -x
  assert_line 'p1: a certificate in --tls-cert expires within 2 days'
  metric_is p1 'cantle_certificate_expiry_timestamp_seconds{certificate="own"}' \
    "$(date -d "$(openssl x509 -in issuer.pem -noout -enddate | cut -d= -f2)" +%s)"
  cp original/p1.* c/tls
  server reload
  wait_for 30 zkctl status -x
}

# bats test_tags=full
@test "a stopped routegen watch is reported until it is started or retired" {
  cluster_up --servers 1 --mdservers 1 --auto
  wait_for 30 zkctl status -x
  server kill routegen
  wait_for 30 kinds_are routegen-stopped
  server start routegen
  wait_for 30 zkctl status -x
  server stop routegen
  wait_for 30 kinds_are routegen-stopped
  assert_regex "$(fix_of routegen-stopped)" "zkctl set tasks ''$"
  zkctl set tasks ''
  run -0 zkctl status -x
}

# bats test_tags=full
@test "a hung metadata server is reported" {
  cluster_up --servers 1 --mdservers 1 --mdserver-arg --session-ms=30000
  server kill m1 --signal STOP
  reported() {
    zkctl status -x --timeout 1s >problems
    [ $? = 2 ] && grep '^m1 does not answer' problems
  }
  run wait_for 20 reported
  server kill m1 --signal CONT
  assert_success
}

# bats test_tags=full
@test "a gateway's expiring certificate is reported until it is renewed or the gateway stops" {
  cluster_up --servers 1 --mdservers 1 --roles --tls
  zkctl cert ca --dir certs
  zkctl cert issue gate --host 127.0.0.1 --dir certs --valid 60h
  spawn resp.log respgate run --listen 127.0.0.1:0 --resp-cert certs/gate.pem --resp-key certs/gate.key
  resp=$SPAWN_PID
  spawn http.log httpgate run --listen 127.0.0.1:0 --https-cert certs/gate.pem --https-key certs/gate.key \
    --endpoints "$(zkctl cat nodes/active/p1 | grep -oP '^tcp: \K.*')"
  http=$SPAWN_PID
  wait_for 30 grep expiry_not_reported resp.log
  printf '[gateways]\ncertificate = admin\nreader = t\n' >>c/roles.conf
  server reload
  problems_are() { zkctl status --json | jq -e ".problems | length == $1"; }
  wait_for 30 problems_are 2
  run -2 zkctl status -x
  assert_line "respgate 127.0.0.1:0 on $HOSTNAME: a certificate in --resp-cert expires within 3 days"
  assert_line "httpgate 127.0.0.1:0 on $HOSTNAME: a certificate in --https-cert expires within 3 days"
  zkctl cert renew gate --dir certs --valid 90d
  kill -HUP "$resp"
  kill "$http"
  wait_for 60 problems_are 0
}
