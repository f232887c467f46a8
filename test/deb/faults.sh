#!/bin/bash
# Runs inside the container that run.sh boots: three hosts with two servers, disks and gateways each, whose names have
# only IPv6 addresses. Disks and hosts are lost and the operator makes mistakes, while a Sentinel client writes.
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || show_journals' EXIT

new_hosts() {
  local host
  power_on "$@"
  for host; do
    add_disk "$host" a /srv/a
    add_disk "$host" b /srv/b
  done
}
as_shop() { partc --token-file "$1" get resp k0; }

dpkg -i cantle_*.deb
create_network 2001:db8:: 64
new_hosts db1 db2 db3
zkctl setup site db1=r1 db2=r2 db3=r3 --resp --servers 2 --gateways 2 --disks /srv/a,/srv/b --memory-mib 512
zkctl setup site --app shop --writer resp
zkctl deploy site --package cantle_*.deb
export CANTLE_CONFIG=$PWD/site/admin.conf
on db1 test -s /srv/a/p1/id -a -s /srv/b/p1-2/id
# shellcheck disable=SC2016  # the host expands this
on db1 'grep -z MEMORY_MIB=256 "/proc/$(pgrep -nx partd)/environ"'
[ "$(on db1 ss -Hltn | grep -cE ':(6379|6380|7379|7380|8379|8380|9379|9380|26379|26380|7410|7411) ')" = 12 ]
eventually 'zkctl status -x && zkctl status | grep "tolerates the loss of any one rack"'
cp -r site/apps/shop client
touch writes
./sentinel_writer.py client 26380 26379 >writes &
writer=$!
writes_work
echo "ok: each host runs two servers and two gateways"

on db2 'systemctl kill -s STOP partd@p2-2 replpush@p2-2; rm -r /srv/b/*; systemctl kill -s KILL partd@p2-2 replpush@p2-2'
exits 4 zkctl deploy site
grep 'the data of p2-2 is missing.* --replace-disk /srv/b' out
zkctl setup site db2 --replace-disk /srv/b
zkctl deploy site
on db2 test -s /srv/b/p2-3/id
eventually 'zkctl status -x'
writes_work
echo "ok: one disk is replaced"

pids db2 db3 >before
sed -i 's/:2181/:2189/g' site/hosts/*/cantle.conf
exits 75 zkctl deploy site --timeout 60s
grep 'the previous files are back' out
pids db2 db3 | diff before -
exits 1 grep 2189 /hosts/*/root/etc/cantle/cantle.conf
eventually 'zkctl status -x'
zkctl setup site --undo
zkctl deploy site
writes_work
echo "ok: a bad file reaches one host, which gets its previous files back"

cp client/token old.token
zkctl setup site --rotate shop
zkctl deploy site
as_shop old.token
cp site/apps/shop/token client
writes_work
power_cut db3
zkctl setup site --finish-rotation shop
zkctl deploy site --skip db3
exits 77 as_shop old.token
exits 2 zkctl status -x
grep 'skipped host db3' out
writes_work
echo "ok: a token is rotated while a host is down"

cp -r site/hosts/db3 stolen
erase_host db3
new_hosts db3
zkctl setup site db3 --replace db3
zkctl deploy site --package cantle_*.deb
exits 77 partc get resp k0 --tls-cert stolen/host.pem --tls-key stolen/host.key
exits 77 zkctl set tasks '' --coord-auth-file stolen/zk.auth
exits 77 zkctl set /visitor hello --create --coord-auth-file stolen/zk.auth
exits 1 grep -Ff stolen/zk-peers.auth /hosts/*/root/etc/cantle/zk-peers.auth
eventually 'zkctl status -x'
writes_work
kill "$writer"
has_acknowledged_writes resp
echo "ok: a replaced host keeps no access, and all $(grep -c ^ok writes) acknowledged writes are stored"

# As in cantle-install(7).
for host in db2 db3; do power_cut $host; done
new_hosts db4 db5
zkctl setup site db4 --replace db2
zkctl setup site db5 --replace db3
exits 5 zkctl deploy site --package cantle_*.deb
grep 'lost its majority' out
zkctl deploy site --package cantle_*.deb --accept-loss
partc verify resp --deep
zkctl fsck
eventually 'zkctl status -x'
has_acknowledged_writes resp
./sentinel_writer.py client 26380 26379 >>writes &
writes_work
echo "ok: the cluster is rebuilt from one host"
touch passed
