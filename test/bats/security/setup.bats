#!/usr/bin/env bats
# zkctl cert and zkctl setup.
# shellcheck disable=SC2030,SC2031  # each test sets its own CANTLE_CONFIG
load ../../lib/cluster
load ../../lib/clock

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  unset CANTLE_COORD CANTLE_CLUSTER
  STARTED=()
}
teardown() {
  local pid
  for pid in "${STARTED[@]}"; do
    kill -KILL "$pid" || true
    wait "$pid" || true
  done 2>/dev/null
  [ "${BATS_TEST_COMPLETED:-}" = 1 ] || tail -n 15 ./*.log || true
  rm -rf data
  own_cluster_down
}

verify() { openssl verify -x509_strict -CAfile "$1" "${@:2}"; }
valid_for_days() { openssl x509 -noout -in "$1" -checkend $(($2 * 86400)); }
setting() { "$1" config -c "$2" --json | jq -r --arg name "$3" 'select(.setting == $name) | .value'; }

@test "cert creates a CA and certificates that OpenSSL accepts, and never replaces a key" {
  zkctl cert ca --dir pki
  zkctl cert issue db1 --host db1.example.com,192.0.2.1 --host 2001:db8::1 --dir pki
  zkctl cert issue shop --dir pki --valid 10d
  verify pki/ca.pem -purpose sslserver -verify_hostname db1.example.com pki/db1.pem
  verify pki/ca.pem -purpose sslclient -verify_ip 2001:db8::1 pki/db1.pem
  verify pki/ca.pem -purpose sslclient pki/shop.pem
  run ! verify pki/ca.pem -purpose sslserver pki/shop.pem
  assert_equal "$(stat -c %a pki pki/*.key | xargs)" "700 600 600 600"
  assert_equal "$(zkctl cert list --dir pki --json | jq -r '.name, .kind, .hosts' | xargs)" \
    "ca ca null db1 server db1.example.com,192.0.2.1,2001:db8::1 shop client null"

  sha256sum pki/* >before
  run -4 zkctl cert ca --dir pki
  run -4 zkctl cert issue db1 --dir pki
  run -4 zkctl cert issue ca --dir pki
  run -3 zkctl cert issue db2
  run -3 zkctl cert renew
  run -3 zkctl cert renew db2 --dir pki
  run -64 zkctl cert issue ../db2 --dir pki
  run -64 zkctl cert issue db2 --dir pki --host db2:7410
  run -64 zkctl cert issue db2 --dir pki --valid 365
  sha256sum pki/* | diff before -
}

# bats test_tags=full
@test "two CAs of a cluster have different names, so that ZooKeeper can trust both" {
  for dir in one two; do zkctl cert ca --dir "$dir"; done
  [ "$(openssl x509 -noout -subject -in one/ca.pem)" != "$(openssl x509 -noout -subject -in two/ca.pem)" ]
}

@test "renew extends the certificates that are due, also expired ones and the CA" {
  with_clock -20d zkctl cert ca --valid 40d
  with_clock -20d zkctl cert issue expired --host db1 --valid 1d
  run -0 zkctl cert issue capped
  assert_output --partial 'expires together with the CA'
  run ! valid_for_days capped.pem 21
  cp capped.pem old.crt
  sha256sum ./*.key >keys
  # The expired certificate in the settings does not get in the way.
  run -0 zkctl cert renew -o name --tls-ca ca.pem --tls-cert expired.pem --tls-key expired.key
  assert_output $'ca\ncapped\nexpired'
  valid_for_days ca.pem 3600
  valid_for_days expired.pem 360
  verify ca.pem -purpose sslserver -verify_hostname db1 expired.pem
  verify ca.pem old.crt
  sha256sum -c keys
  assert_equal "$(zkctl cert renew)" ""

  zkctl cert ca --dir other
  zkctl cert issue stranger --dir other
  cp other/stranger.pem .
  run -1 zkctl cert renew stranger
  assert_output --partial 'another CA'
  cat other/ca.pem >>ca.pem
  run -1 zkctl cert renew ca
  assert_output --partial 'more than one'
}

@test "setup can be repeated to add hosts, and keeps secrets, edits and server IDs" {
  zkctl setup site db1=r1 DB2 2001:db8::3 --coord zk://db1,db2 --user "$UID"
  assert_equal "$(setting partd site/hosts/db1/cantle.conf rack)" r1
  assert_equal "$(setting mdserver site/hosts/db2/cantle.conf advertise)" db2:7400
  assert_equal "$(setting partd site/hosts/ip6-2001-db8--3/cantle.conf advertise)" '[2001:db8::3]:7410'
  assert_equal "$(setting partd site/hosts/db1/cantle.conf tls-key)" /etc/cantle/host.key
  assert_equal "$(find site/hosts -perm /077)" ""
  run -1 grep -rqFf <(sed -n 2p site/certs/ca.key) site/hosts

  sed -i '/^\[partd\]/a weight = 50' site/hosts/db1/cantle.conf
  zkctl -c site/admin.conf token create shop --writer orders
  sha256sum site/certs/* site/zk.auth >secrets
  run -0 zkctl setup site db4 db2 -o tsv
  assert_line $'db4\tsite/hosts/db4\tpartd@p4 replpush@p4'
  assert_line --regexp '^db2.*mdserver@m2 partd@p2 '
  sha256sum -c secrets
  assert_equal "$(setting partd site/hosts/db1/cantle.conf weight)" 50
  assert_equal "$(zkctl roles check --roles-file site/hosts/db1/roles.conf --json | jq -c '[.tokens, .certificates]')" '[2,5]'

  run -4 zkctl setup site db5 --coord zk://elsewhere
  run -64 zkctl setup site db5:7410
  run -64 zkctl setup site admin
  run -64 zkctl setup new db1 db2 --coord file:///var/lib/cantle/coord
  run -64 zkctl setup new
  [ ! -e new ]
  sed -i /^host2/d site/plan
  run -64 zkctl setup site db5
}

@test "setup writes an ensemble, and a replacement takes over a host's servers under new IDs" {
  zkctl setup site db1 db2=r2 db3 db4 --resp --backup db2
  sed -i '/^\[partd\]/a weight = 50' site/hosts/db1/cantle.conf
  zkctl setup site db5 --replace db2
  run -0 zkctl -c site/admin.conf setup site db5 --replace db2 -o tsv
  assert_line --regexp '^db5.*cantle-zookeeper mdserver@m5 partd@p5 .*respgate partc-backup@daily.timer'
  assert_equal "$(setting partd site/hosts/db5/cantle.conf rack)" r2
  assert_equal "$(setting partd site/hosts/db1/cantle.conf weight)" 50
  assert_equal "$(setting zkctl site/admin.conf coord)" zks://db1:2181,db3:2181,db5:2181
  run -1 grep -w db2 site/*.conf site/hosts/*/{*.conf,zoo.members}
  [ ! -e site/certs/db2.key ]

  run -64 zkctl setup site --remove db5
  assert_output --partial 'name another with --backup'
  run -3 zkctl setup site --remove db9
  run -64 zkctl setup site --replace db1
  zkctl setup site --remove db3
  assert_equal "$(setting mdserver site/hosts/db4/cantle.conf advertise)" db4:7400
  cp site/hosts/db1/host.key old.key
  zkctl setup site db1 --replace db1
  run -1 cmp old.key site/hosts/db1/host.key
  assert_equal "$(cut -d: -f1 site/hosts/db1/zoo.members | xargs)" 'server.4=db4 server.5=db5 server.6=db1'
}

@test "replacing a host can change the list of an external ensemble, but not the ensemble" {
  zkctl setup site db1 db2 db3 --coord zk://db1:2181,db2:2181,db3:2181
  run -4 zkctl setup site db4 --replace db2 --coord zk://elsewhere
  run -4 zkctl setup site --zookeeper
  zkctl setup site db4 --replace db2 --coord zk://db1:2181,db4:2181,db3:2181
  assert_equal "$(setting mdserver site/hosts/db4/cantle.conf advertise)" db4:7400
  run -1 grep -w db2 site/*.conf site/hosts/*/*.conf
  [ ! -e site/hosts/db4/zoo.cfg ]
  printf '[edited]\ncertificate = other, db3\n' >>site/roles.conf
  run -4 zkctl setup site --remove db3
  assert_output --partial 'still lists the certificate db3'
}

@test "setup adds names and applications once, and keeps their identities apart from the hosts'" {
  zkctl setup site db1
  zkctl setup site --name kv.example,2001:DB8::1 --app shop --writer orders
  verify site/apps/shop/ca.pem -verify_hostname kv.example -verify_ip 2001:db8::1 site/hosts/db1/host.pem
  verify site/apps/shop/ca.pem -verify_hostname db1 site/hosts/db1/host.pem
  cp -a site before
  zkctl setup site --name kv.example --app shop --writer orders
  run -64 zkctl setup site --app servers --reader orders
  run -64 zkctl setup site --app db1 --reader orders
  run -64 zkctl setup site --app idle
  run -64 zkctl setup site --app bad --writer 'a"b'
  run -64 zkctl setup site --name 'a b'
  run -4 zkctl setup site shop
  run -4 zkctl setup site db2 --replace db1
  diff -r before site
}

@test "setup spreads servers over disks, and metadata servers over racks" {
  run -0 zkctl setup site a1=a a2=a b1=b b2=b c1=c --resp --servers 3 --disks /srv/a,/srv/b/ --gateways 2 --memory-mib 3000
  assert_line --regexp '^a2 .* partd@p2 replpush@p2 partd@p2-2 .* partd@p2-3 replpush@p2-3 respgate respgate@2'
  assert_equal "$(setting zkctl site/admin.conf coord)" zks://a1:2181,b1:2181,c1:2181
  assert_equal "$(grep -ohE 'data-dir \S+|ADVERTISE=[^"]+|MIB=[0-9]+' site/hosts/a2/partd@p2-2.dropin | xargs)" \
    'ADVERTISE=a2:7411 MIB=1000 data-dir /srv/b/%i'
  grep -F 'CLUSTER_LISTEN=[::]:7380' site/hosts/a2/respgate@2.dropin
  partds() { zkctl setup site "$@" | grep "^$1 " | grep -oP 'partd@\K\S+' | xargs; }
  assert_equal "$(partds a2 --replace-disk /srv/b)" 'p2 p2-3 p2-4'
  assert_equal "$(partds a2 --servers 2)" 'p2 p2-4'
  assert_equal "$(partds b2 --remove b1)" 'p4 p4-2 p4-3'
  assert_equal "$(setting zkctl site/admin.conf coord)" zks://a1:2181,b2:2181,c1:2181
  run -3 zkctl setup site a2 --replace-disk /srv/c
  run -64 zkctl setup site --replace-disk /srv/a
  run -64 zkctl setup site --servers 1
  run -64 zkctl setup site --disks /dev/sdb
  run -64 zkctl setup site --disks '/srv/a b'
  run -64 zkctl setup site --memory-mib 200
}

@test "setup rotates and revokes tokens, and a reinstalled host's old certificate gets no role" {
  listed() { grep -q "$(tr -d '\n' <"$1" | sha256sum | cut -c-64)" site/hosts/db1/roles.conf; }
  zkctl setup site db1 db2 --user "$UID" --mirror --app shop --writer orders
  zkctl setup site --app blog --reader orders
  cp site/apps/shop/token old
  zkctl setup site --rotate shop
  listed old
  listed site/apps/shop/token
  zkctl setup site --finish-rotation shop
  run -1 listed old
  listed site/apps/shop/token
  zkctl setup site --revoke shop
  run -1 grep shop site/hosts/db1/roles.conf
  [ ! -e site/apps/shop ]
  listed site/apps/blog/token
  run -3 zkctl setup site --revoke shop
  run -3 zkctl setup site --rotate ../blog
  run -64 zkctl setup site --revoke admin
  zkctl setup site db2 --replace db2 --revoke site-mirror --mirror
  assert_equal "$(grep -oP '^certificate = \K.*' site/roles.conf | xargs)" 'admin db1 3_db2'
  openssl x509 -noout -subject -in site/hosts/db2/host.pem | grep 3_db2
  listed site/mirror/token
  zkctl roles check --roles-file site/roles.conf
}

@test "changes can be undone, also at another path and in a shell that is set up for another cluster" {
  zkctl setup first db1 db2 db3
  export CANTLE_CONFIG=$PWD/first/admin.conf
  zkctl setup other db7
  assert_equal "$(setting zkctl other/admin.conf coord)" zks://db7:2181
  echo 'cache-mib = 512' >>first/hosts/db3/cantle.conf
  cp -a first before
  zkctl setup first db4 --replace db3
  mv first second
  CANTLE_COORD=file:///elsewhere zkctl setup second --rotate admin
  run -64 zkctl setup second db5 --undo
  zkctl setup second --undo
  zkctl setup second --undo
  run -3 zkctl setup second --undo
  sed -i s,/first/,/second/, before/admin.conf
  diff -r -x undo -x revisions before second
}

start() { # NAME COMMAND...
  spawn "$1.log" "${@:2}"
  STARTED+=("$SPAWN_PID")
}

# start_host NUMBER ADDRESS: runs the servers from the host's files, with other paths and ports than the units use.
start_host() {
  local files=$PWD/site/hosts/$2 program id address
  sed -i "s|/etc/cantle|$files|" "$files/cantle.conf"
  for program in mdserver partd; do
    id=${program:0:1}$1 address=$2:$(free_port)
    start "$id" "$program" run -c "$files/cantle.conf" --id "$id" --data-dir "$PWD/data/$id" --tcp-only \
      --socket "$PWD/$id.sock" --listen "$address" --advertise "$address"
    wait_for 120 zkctl wait "node:$id:active" --timeout 1s
  done
}

# serves COORD ADDRESS...
serves() {
  local address n=0
  zkctl setup site "${@:2}" --coord "$1" --user "$UID"
  export CANTLE_CONFIG=$PWD/site/admin.conf
  mkdir data
  zkctl init
  for address in "${@:2}"; do start_host $((++n)) "$address"; done
  zkctl table create orders --replication quorum --replicas "$n" --timeout 2m
  partc put orders k v --timeout 2m
  zkctl roles status --timeout 1m
  zkctl -c "site/hosts/$2/cantle.conf" jobs --expect backup:daily
  partc -c "site/hosts/$2/cantle.conf" backup --all daily --job daily
  zkctl jobs --json | jq -e '.state == "ok"'
  zkctl cert issue stranger --dir site/certs
  run -77 partc get orders k --tls-cert site/certs/stranger.pem --tls-key site/certs/stranger.key

  zkctl cert renew --dir site/certs --within 3650d
  zkctl setup site
  cmp "site/certs/$2.pem" "site/hosts/$2/host.pem"
  assert_equal "$(partc get orders k --timeout 2m)" v
}

@test "a host serves with the files from setup, and only to the principals in them" {
  serves "file://$PWD/coord" 127.0.0.1
  start r1 replpush run -c site/hosts/127.0.0.1/cantle.conf --id p1 --data-dir data/p1 --socket "$PWD/r1.sock" \
    --partd "$PWD/p1.sock"
  wait_for 60 replpush list --socket "$PWD/r1.sock"
  replpush hold --socket "$PWD/r1.sock"
  run -77 replpush release --socket "$PWD/r1.sock" -c site/hosts/127.0.0.1/cantle.conf
}

# bats test_tags=slow
@test "three hosts from setup form a cluster in a secured ZooKeeper tree" {
  command -v java || skip "needs java and libzookeeper-java"
  CLUSTER_DIR=$PWD/c COORD=zk cluster_up --servers 1 --mdservers 1
  export CLUSTER_DIR=$PWD/c
  local coord=$CANTLE_COORD
  unset CANTLE_COORD
  export CANTLE_CLUSTER=secured
  serves "$coord" 127.0.0.1 127.0.0.2 127.0.0.3
  zkctl acl check
}
