#!/bin/bash
# Runs inside the container that run.sh boots: upgrades a stopped site of release 0.9.0 with an older cluster format.
# Then rolls it back to the last release and upgrades it again, while a client writes. db3 has Debian 13.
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

# As if zkctl upgrade had not been run since 0.8.0.
zkctl set format "$(zkctl cat format | sed 's/^format: 9/format: 8/')" --force
dpkg -i cantle_*.deb
zkctl setup site
exits 4 zkctl deploy site --package cantle_*.deb
grep 'run systemctl stop cantle.target on every host' out
for host in db1 db2 db3; do on $host systemctl stop cantle.target; done
follow cantle-upgrade.7 'Older releases'
zkctl cat format | grep -x 'format: 9'
zkctl deploy site --package cantle_*.deb --dry-run
requires_tls db1 db2 db3
exits 77 zkctl set tasks '' --coord-auth-file exposed.auth
zkctl --config old.conf cat format
loses_no_write "one deploy upgrades the stopped site and moves ZooKeeper to TLS"

exits 4 zkctl deploy site --package old.deb
grep 'cannot reach ZooKeeper with TLS' out
dpkg -i last.deb
zkctl deploy site --package last.deb
loses_no_write "the site rolls back to the last release"

dpkg -i cantle_*.deb
follow cantle-upgrade.7 'From 1.0'
requires_tls db1 db2 db3
loses_no_write "the site upgrades from the last release one host at a time"
touch passed
