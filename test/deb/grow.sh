#!/bin/bash
# Runs inside the container that run.sh boots: grows a one-host embedded cluster to three hosts, as in cantle-install(7).
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || show_journals' EXIT

admin() { on db1 CANTLE_CONFIG=/root/site/admin.conf "$@"; }
has_records() { for table in push quorum; do admin partc dump $table --format tsv | diff records.tsv -; done; }

create_network 192.0.2. 24
power_on db1 db2 db3
seq -f $'k%04.0f\tv' 1000 >records.tsv
cp cantle_*.deb records.tsv /hosts/db1/root/root
on db1 dpkg -i cantle_*.deb
on db1 zkctl setup site db1 --coord file:///var/lib/cantle/coord
admin zkctl deploy site
for table in push quorum; do
  admin zkctl table create $table --replication $table --replicas 1
  admin partc load $table records.tsv --format tsv
done
echo "ok: one host runs without ZooKeeper"

on db1 'echo no-such-setting = 1 >>site/hosts/db1/cantle.conf'
exits 1 admin zkctl deploy site --allow-downtime
grep no-such-setting out
on db1 partd config
on db1 sed -i /no-such-setting/d site/hosts/db1/cantle.conf
echo "ok: a file with an unknown setting is not installed"

admin zkctl setup site db2 db3 --zookeeper
exits 5 admin zkctl deploy site --package cantle_*.deb
admin zkctl deploy site --package cantle_*.deb --allow-downtime
for table in push quorum; do admin zkctl table set $table replicas 3; done
admin zkctl acl check
admin zkctl fsck
admin zkctl wait --can-stop db1
has_records
echo "ok: it grows to three hosts with a secured ZooKeeper tree"

power_cut db2
erase_host db2
power_on db2
exits 4 admin zkctl deploy site --package cantle_*.deb
grep 'the data of p2 is missing' out
admin zkctl wait node:p2:gone node:m2:gone
admin zkctl setup site db2 --replace db2
admin zkctl deploy site --package cantle_*.deb
echo "ok: a reinstalled host rejoins under new IDs"

for host in db1 db2 db3; do power_cut $host; done
power_on db1 db2 db3
eventually 'ssh -n db1 zkctl -c site/admin.conf status -x'
admin zkctl cat /zookeeper/config | grep '^server.4=db2'
has_records
echo "ok: the cluster returns by itself after all hosts lose power"
touch passed
