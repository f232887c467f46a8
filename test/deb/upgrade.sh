#!/bin/bash
# Runs inside the container that run.sh boots: upgrades a site that release 0.9.0 has deployed, and rolls it back, while
# a client writes. Then upgrades it from an older cluster format. db3 has Debian 13.
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || show_journals' EXIT

loses_no_write() {
  eventually 'zkctl status -x'
  writes_work
  kill -STOP "$writer"
  for table in orders resp; do has_acknowledged_writes $table; done
  kill -CONT "$writer"
  zkctl fsck
  echo "ok: $1, with $(grep -c ^ok writes) writes stored and $(grep -c ^failed writes || true) failed so far"
}

dpkg -i old.deb
create_network 192.0.2. 24
create_host db3 /image-trixie
power_on db1 db2 db3
zkctl setup site db1 db2 db3 --profile 1 --http --resp --name kv.example --backup db1 --app shop --writer orders,resp
zkctl deploy site --package old.deb
export CANTLE_CONFIG=$PWD/site/admin.conf
zkctl table create orders
start_proxy
touch writes
./writer.py site/apps/shop >writes &
writer=$!
writes_work
cp site/zk.auth exposed.auth
cp site/admin.conf old.conf

dpkg -i cantle_*.deb
follow cantle-upgrade.7 'A site of 0.9.0'
zkctl deploy site --package cantle_*.deb --dry-run
requires_tls db1 db2 db3
exits 77 zkctl set tasks '' --coord-auth-file exposed.auth
zkctl --config old.conf cat format
loses_no_write "one deploy upgrades the site and moves ZooKeeper to TLS"

exits 4 zkctl deploy site --package old.deb
grep -e --plaintext-zookeeper out
zkctl deploy site --plaintext-zookeeper
dpkg -i old.deb
zkctl deploy site --package old.deb
loses_no_write "the site returns to release 0.9.0"

# As if zkctl upgrade had not been run since 0.8.0.
zkctl set format "$(zkctl cat format | sed 's/^format: 9/format: 8/')" --force
dpkg -i cantle_*.deb
exits 4 zkctl deploy site --package cantle_*.deb
grep 'run systemctl stop cantle.target on every host' out
for host in db1 db2 db3; do on $host systemctl stop cantle.target; done
zkctl deploy site --package cantle_*.deb
zkctl cat format | grep -x 'format: 9'
loses_no_write "a site with an older format upgrades once its servers are stopped"
touch passed
