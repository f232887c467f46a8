#!/bin/bash
# Runs inside the container that run.sh boots: follows cantle-upgrade(7) for three hosts of the last release that were
# configured by hand, without TLS, while a client of that release writes. Then rolls them back.
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || show_journals' EXIT

units_of() { echo "partd@p${1#db}" "mdserver@m${1#db}" "replpush@p${1#db}"; }
install_on() { ssh "root@$1" 'cat >/var/tmp/cantle.deb && dpkg -i --force-confold /var/tmp/cantle.deb' <"$2"; }
restart_units() {
  local unit
  for unit in $(units_of "$1"); do
    on "$1" systemctl restart "$unit"
    eventually 'zkctl status -x'
    writes_work
  done
}
loses_no_write() {
  kill -STOP "$writer"
  for table in events orders; do has_acknowledged_writes $table; done
  kill -CONT "$writer"
  zkctl fsck
  exits 1 grep ^failed writes
  echo "ok: $1, with $(grep -c ^ok writes) writes stored"
}

dpkg -i last.deb
dpkg-deb -x last.deb last
apt-get -qq install --no-install-recommends libzookeeper-java
create_network 192.0.2. 24
power_on db1 db2 db3
systemd-run --unit zookeeper java -Xmx128m -Dzookeeper.admin.enableServer=false -cp /usr/share/java/zookeeper.jar \
  org.apache.zookeeper.server.ZooKeeperServerMain 2181 /var/tmp/zookeeper
export CANTLE_COORD=zk://192.0.2.100:2181
eventually 'zkctl init'
for host in db1 db2 db3; do
  install_on $host last.deb
  example cantle-install.7 'Install without security' zk://db1:2181,db2:2181,db3:2181 $CANTLE_COORD \
    'trusted-network = true' '' db1 $host | ssh root@$host 'cat >/etc/cantle/cantle.conf'
  for unit in $(units_of $host); do on $host "echo CANTLE_TRUSTED_NETWORK=true >>/etc/cantle/${unit/@/-}.env"; done
  on $host "systemctl enable cantle.target $(units_of $host) && systemctl start cantle.target"
done
zkctl wait node:m{1,2,3}:active node:p{1,2,3}:ready --timeout 120s
zkctl table create events --replication push
zkctl table create orders --replication quorum
zkctl cat format | grep -x 'format: 9'
touch writes
(
  set +x
  for ((n = 0; ; n++)); do
    for table in events orders; do
      last/usr/bin/partc put $table k$n k$n --timeout 60s >/dev/null && echo ok $table k$n || echo failed $table k$n
    done
    sleep 0.1
  done
) >writes &
writer=$!

dpkg -i cantle_*.deb
install_on db1 cantle_*.deb
on db1 mv /etc/cantle/partd-p1.env /var/tmp
exits 1 on db1 systemctl restart partd@p1
on db1 journalctl -u partd@p1 | grep trusted-network
on db1 mv /var/tmp/partd-p1.env /etc/cantle
for host in db1 db2 db3; do
  install_on $host cantle_*.deb
  restart_units $host
done
zkctl table create new
[ "$(for table in events orders new; do zkctl table show $table --json | jq -r .replication; done | xargs)" = \
  'push quorum quorum' ]
loses_no_write "a hand-configured cluster upgrades one daemon at a time"

for host in db1 db2 db3; do
  install_on $host last.deb
  restart_units $host
done
loses_no_write "it returns to the last release"
touch passed
