#!/bin/bash
# Runs inside the container that run.sh boots: loses a ZooKeeper secret and log, the site directory, and at last all hosts.
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || show_journals' EXIT

dpkg -i cantle_*.deb
create_network 192.0.2. 24
power_on db1 db2 db3
zkctl setup site db1 db2 db3 --resp --backup db1 --app shop --writer resp
zkctl deploy site --package cantle_*.deb
export CANTLE_CONFIG=$PWD/site/admin.conf
cp -r site/apps/shop client
touch writes
./sentinel_writer.py client 26379 >writes &
writer=$!

on db3 'echo 0: >/etc/cantle/zk-peers.auth && systemctl restart cantle-zookeeper'
eventually 'ssh -n db1 journalctl -u cantle-zookeeper | grep "authentication is required"'
exits 2 zkctl status -x
zkctl deploy site
# shellcheck disable=SC2016  # the host expands this
on db2 'systemctl stop cantle-zookeeper; for f in /var/lib/cantle-zookeeper/2/version-2/*.*; do seq 100 >$f; done'
exits 75 zkctl deploy site --timeout 20s
grep -e '--reset-zookeeper db2' out
zkctl deploy site --reset-zookeeper db2
eventually 'zkctl status -x'
echo "ok: a ZooKeeper server with the wrong secret or damaged data is repaired"

follower=$(zkctl status --json | jq -r 'first(.zookeeper[] | select(.mode == "follower")).address[:3]')
ip -n "$follower" rule add ipproto 6 sport 2888 blackhole
eventually "zkctl status -x | grep 'cannot reach $follower:2888'"
exits 2 zkctl status -x
grep 'tolerates 0 host failures' out
ip -n "$follower" rule delete ipproto 6 sport 2888 blackhole
echo "ok: status reports a blocked port that is idle"

mv site lost
zkctl deploy site --recover-from db2
diff {lost,site}/hosts/db1/cantle.conf
cp site/apps/shop/* client
zkctl setup site --finish-rotation shop
zkctl deploy site
exits 77 partc get resp k0 --tls-cert lost/certs/admin.pem --tls-key lost/certs/admin.key
for token in admin.token apps/shop/token; do exits 77 partc get resp k0 --token-file lost/$token; done
for file in zk.auth zk-admin.auth; do exits 77 zkctl set tasks '' --coord-auth-file lost/$file; done
eventually 'zkctl status -x'
writes_work
kill "$writer"
has_acknowledged_writes resp
echo "ok: a lost directory is recreated, and its credentials stop working"

on db1 'systemctl start partc-backup@daily && systemctl start partc-backup@daily'
on db3 dpkg --purge cantle
[ -z "$(find /hosts/db3/root/etc -name '*cantle*' -o -name 'part[cd]*@*')" ]
on db3 test -s /var/lib/cantle/p3/id -a -d /var/lib/cantle-zookeeper/3/version-2
echo "ok: a purge removes the secrets and units, and keeps the data"

for host in db1 db2 db3; do power_cut $host; done
power_on db4
cp -a /hosts/db1/root/var/lib/cantle-backup /hosts/db4/root/var/lib
zkctl setup new db4 --resp --backup db4
zkctl deploy new --package cantle_*.deb
CANTLE_CONFIG=$PWD/new/admin.conf
partc restore /hosts/db4/root/var/lib/cantle-backup/daily --verify
has_acknowledged_writes resp
on db4 systemctl start partc-backup@daily2
eventually 'zkctl status -x'
for job in daily log; do diff -r /hosts/{db1,db4}/root/var/lib/cantle-backup/$job; done
echo "ok: after the loss of all hosts, the old backups are restored and stay intact"
touch passed
