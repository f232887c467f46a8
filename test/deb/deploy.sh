#!/bin/bash
# Runs inside the container that run.sh boots: operates a cluster with zkctl setup and zkctl deploy while a client writes.
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || { show_journals; cat progress; }' EXIT

members() { zkctl cat /zookeeper/config | grep -oP '^server\.\K\d+' | sort | xargs; }
no_new_failures() {
  writes_work
  sed -n /^failed/p writes | diff failures -
}

dpkg -i cantle_*.deb
create_network 192.0.2. 24
power_on db1 db2 db3
for host in db1 db3; do on $host sed -i /db4/d /etc/hosts; done

zkctl setup site db1 db2 db3 --resp --name kv.example --backup db1
zkctl setup site --http
on db2 systemd-run --unit squatter python3 -m http.server 2181 --directory /var/empty
eventually 'ssh -n db2 ss -ltn | grep :2181'
exits 4 zkctl deploy site
grep 'db3: cantle is not installed' out
grep 'db2: cantle-zookeeper needs TCP port 2181' out
on db2 systemctl stop squatter
exits 2 zkctl deploy site --package cantle_*.deb --dry-run --json
jq -es 'any(.host == "db3" and .action == "install-package")' out
on db1 test ! -e /etc/cantle
echo "ok: failed checks and a dry run change nothing"

deploy_until '^done.*db1: start cantle-zookeeper' --package cantle_*.deb
kill -KILL $!
wait $! || true
zkctl deploy site --package cantle_*.deb
zkctl deploy site --package cantle_*.deb --dry-run
export CANTLE_CONFIG=$PWD/site/admin.conf
zkctl acl check
zkctl table create orders
zkctl table create events --replication push
partc put events k v
eventually 'zkctl status -x'
echo "ok: a killed install finishes when repeated"

pids db1 db2 db3 >before
zkctl setup site --app shop --writer orders,resp
zkctl deploy site
start_proxy
touch writes failures
SSL_CERT_FILE=/dev/null ./writer.py site/apps/shop >writes &
writer=$!
zkctl cert renew --dir site/certs --within 400d
zkctl setup site
zkctl deploy site
openssl s_client -connect db2:7480 </dev/null | openssl x509 | diff site/certs/db2.pem -
zookeeper_certificate db2 | diff site/certs/db2.pem -
pids db1 db2 db3 | diff before -
no_new_failures
echo "ok: a new application and renewed certificates restart only ZooKeeper"

power_cut db2
exits 4 zkctl deploy site
grep 'db2: ssh: ' out
writes_work
sed -n /^failed/p writes | tee failures
power_on db4
for host in db1 db3; do on $host "sed -i '1a 192.0.2.4 db4' /etc/hosts"; done
zkctl setup site db4 --replace db2
deploy_until '^done.*db4: install-zookeeper' --package cantle_*.deb
on db4 systemctl stop ssh
exits 69 wait $!
grep 'db4: .*steps 1 to [0-9]* are done' progress
power_cut db4
power_on db4
zkctl deploy site
[ "$(members)" = '1 3 4' ]
[ "$(zkctl table list -o tsv | cut -f7 | sort -u)" = m1,m3,m4 ]
eventually 'zkctl status -x'
no_new_failures
echo "ok: a host is replaced after a power cut, although its successor was unreachable for a while"

dpkg-deb -R cantle_*.deb next
sed -i '/^Version/s/$/+1/' next/DEBIAN/control
dpkg-deb -Znone -b next next.deb
for host in db1 db3 db4; do echo snapCount=50000 >>site/hosts/$host/zoo.cfg; done
deploy_until '^done.*can-stop db3' --package next.deb
eventually '! ssh -n db3 systemctl is-active respgate'
kill -KILL $!
wait $! || true
zkctl deploy site --package next.deb
for host in db1 db3 db4; do
  on $host dpkg-query -W cantle | grep '+1$'
  on $host 'grep snapCount /var/lib/cantle-zookeeper/*/zoo.cfg'
  [ "$(on $host 'ls -l /proc/*/exe' | grep -c deleted)" = 0 ]
done
no_new_failures
echo "ok: a killed rolling upgrade finishes when repeated, and fails no request"

power_on db5
zkctl setup site db5
zkctl deploy site --package next.deb
zkctl setup site --remove db1 --backup db5
zkctl deploy site
[ "$(members)" = '3 4 5' ]
exits 1 on db1 pgrep -u cantle
exits 1 on db3 grep -w db1 /etc/cantle/roles.conf
eventually 'zkctl status -x'
no_new_failures
echo "ok: a host is added and a running one removed, and no request fails"

kill "$writer"
for table in orders resp; do has_acknowledged_writes $table; done
[ "$(partc get events k)" = v ]
zkctl fsck
for host in db3 db4 db5; do on $host journalctl --no-pager; done >journals
exits 1 grep 'a server with our own ID' journals
exits 1 grep -Ff <(cut -d: -f2 site/*.auth && sed -n 2p site/certs/db3.key) journals progress
echo "ok: all $(grep -c ^ok writes) acknowledged writes are stored, and $(wc -l <failures) failed during the power cut"
touch passed
