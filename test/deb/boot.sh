#!/bin/bash
# Runs inside the container that run.sh boots: three hosts whose names have IPv4 and IPv6 addresses, and whose default
# route is a public network. db3 has Debian 13. They boot before their private addresses arrive, and db2 without disks.
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || show_journals' EXIT

# inside HOST COMMAND...: needs no network.
inside() { nsenter -a -t "$(pgrep -P "$(systemctl show --value -p MainPID "$1")" -x systemd)" "${@:2}"; }
export -f inside
listeners() { ip netns exec "$1" ss -Hltn | grep -oE '[0-9a-f.:*]+]?:(2181|3888)' | sed 's/::ffff://; s/]//' | sort | xargs; }
# addresses add|delete HOST: db3 keeps its IPv6 address, which its peers' ZooKeeper would not connect to.
addresses() {
  ip -n "$2" address "$1" "192.0.2.${2#db}/24" dev eth0
  [ "$2" = db3 ] || ip -n "$2" address "$1" "2001:db8::${2#db}/64" dev eth0 nodad
}

dpkg -i cantle_*.deb
create_network 192.0.2. 24
ip address add 2001:db8::100/64 dev lan nodad
printf '2001:db8::%s db%s\n' 1 1 2 2 3 3 >>/etc/hosts
create_host db1
create_host db2
create_host db3 /image-trixie
for n in 1 2 3; do
  ip -n db$n address add 2001:db8::$n/64 dev eth0 nodad
  ip -n db$n link add public type bridge
  ip -n db$n address add 203.0.113.$n/24 dev public
  ip -n db$n link set public up
  ip -n db$n route add default via 203.0.113.254
done
# On its own host, db1 has only a loopback address, db2 the right ones, and db3 a loopback and an IPv6 address.
cp /etc/hosts /hosts/db2/root/etc/hosts
echo '2001:db8::3 db3' >>/hosts/db3/root/etc/hosts
power_on db1 db2 db3
on db3 grep '^13' /etc/debian_version

zkctl setup site db1 db2 db3 --resp --disks /srv/a
sed -i 's/\[::\]:7410/192.0.2.3:7410/' site/hosts/db3/cantle.conf
on db1 'mkdir /srv/a && mount -t tmpfs -o size=64M small /srv/a'
add_disk db2 a /srv/a
add_disk db2 metadata /var/lib/cantle
add_disk db2 zookeeper /var/lib/cantle-zookeeper
on db3 mkdir /srv/a
exits 4 zkctl deploy site --package cantle_*.deb
grep 'db1: the file system on /srv/a has 64 MiB free' out
grep 'db3: /srv/a is on the root file system' out
on db2 test ! -e /etc/cantle
echo "ok: a small disk and one that is not mounted stop the deploy before any change"

on db1 umount /srv/a
for host in db1 db3; do add_disk $host a /srv/a; done
printf '%s\n' '[Service]' WatchdogSec=0 | install -D -m 644 /dev/stdin /hosts/db1/root/etc/systemd/system/partd@p1.service.d/test.conf
zkctl deploy site --package cantle_*.deb
zkctl deploy site --dry-run
export CANTLE_CONFIG=$PWD/site/admin.conf
zkctl table create orders
partc put orders k before
eventually 'zkctl status -x'
listeners_are_private() {
  [ "$(listeners db1)" = '127.0.1.1:2181 192.0.2.1:2181 192.0.2.1:3888' ]
  [ "$(listeners db2)" = '192.0.2.2:2181 192.0.2.2:3888' ]
  [ "$(listeners db3)" = '127.0.1.1:2181 192.0.2.3:2181 192.0.2.3:3888' ]
}
listeners_are_private
mapfile -t targets < <(grep -oP '^    - "\K[^"]+' site/prometheus/targets.yml)
[ ${#targets[@]} = 18 ]
for target in "${targets[@]}"; do
  printf 'GET /metrics HTTP/1.0\r\n\r\n' | env -C site/prometheus timeout 30 openssl s_client -quiet -connect "$target" \
    -verify_return_error -verify_hostname "${target%:*}" -CAfile ca.pem -cert client.pem -key client.key >metrics || true
  grep ^cantle_build_info metrics
done
echo "ok: dual-stack hosts with Debian 12 and 13 form a cluster, and every daemon serves metrics"

for host in db1 db2 db3; do
  power_cut $host
  addresses delete $host
done
# One of db2's disks fails to mount, and the others are no longer listed.
mv /hosts/db2/root/disks/a{,.away}
ln -s /nowhere /hosts/db2/root/disks/a
cp /hosts/db2/root/etc/fstab fstab
sed -i /cantle/d /hosts/db2/root/etc/fstab
for host in db1 db2 db3; do start_host $host; done
for host in db1 db2 db3; do eventually "inside $host systemctl is-active multi-user.target"; done
for n in 1 3; do eventually "inside db$n journalctl -b -u cantle-zookeeper | grep 'waiting for the address 192.0.2.$n '"; done
eventually 'inside db3 systemctl status partd@p3 | grep "waiting for 192.0.2.3:7410"'
eventually 'inside db2 journalctl -b -u cantle-zookeeper | grep "cantle-zookeeper is not a mountpoint"'
for host in db1 db2 db3; do [ -z "$(listeners $host)" ]; done
echo "ok: the hosts finish booting without their addresses, and ZooKeeper listens nowhere"

for host in db1 db2 db3; do addresses add $host; done
eventually 'partc put orders k after'
eventually 'inside db2 systemctl is-failed mdserver@m2'
[ -z "$(find /hosts/db2/root/{srv/a,var/lib/cantle,var/lib/cantle-zookeeper} -name id -o -name version-2)" ]
for host in db1 db3; do eventually "inside $host systemctl is-active respgate"; done
exits 4 zkctl deploy site
grep 'db2: /srv/a is in /etc/fstab, but is not mounted.* --skip db2' out
grep "db2: ZooKeeper's data is on /var/lib/cantle-zookeeper" out
zkctl deploy site --skip db2
echo "ok: the cluster returns with the addresses, and the host without disks creates no store"

cp fstab /hosts/db2/root/etc/fstab
on db2 'rm /disks/a && mv /disks/a.away /disks/a && systemctl daemon-reload && mount -a'
zkctl deploy site
eventually 'zkctl status -x'
listeners_are_private
[ "$(partc get orders k)" = after ]
echo "ok: the host rejoins once its disks are mounted"

on db1 systemctl kill -s STOP cantle-zookeeper partd@p1
zkctl wait node:p1:gone --timeout 2m
zkctl deploy site | tee out
grep '^done.*db1: stop-unready cantle-zookeeper' out
grep '^done.*db1: restart-unregistered.* partd@p1' out
eventually 'zkctl status -x'
echo "ok: deploy restarts the units that run but do not serve"

for host in db2 db3; do power_cut $host; done
for skip in '' db2,db3; do
  exits 4 zkctl deploy site ${skip:+--skip "$skip"}
  grep -e '--replace db2, .* --replace db3, .* --accept-loss' out
  [ "$(grep -c -e 'command again' -e 'pass --skip' out)" = 0 ]
done
echo "ok: directly after the loss of two hosts, deploy gives the recovery procedure"
touch passed
