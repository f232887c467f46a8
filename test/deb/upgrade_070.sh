#!/bin/bash
# Runs inside the container that run.sh boots: secures the ZooKeeper ensemble of a site with the files of release 0.7.0.
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || show_journals' EXIT

listeners() { on "$1" ss -Hltn | grep -oE '[0-9.*]+]?:(2181|3888)' | tr -d ']' | sort | xargs; }

dpkg -i cantle_*.deb
create_network 192.0.2. 24
power_on db1 db2 db3
zkctl setup site db1 db2 db3 --resp --backup db1 --app shop --writer resp
# As release 0.7.0 wrote and installed it.
rm site/{revisions,zk-peers.auth} site/hosts/*/{zk-peers.auth,zoo.sh,zk.tls}
sed -i 's/;.*/;2181/' site/hosts/*/zoo.members
sed -i '/^zookeeper-tls/d; s|zks://|zk://|' site/{plan,admin.conf} site/hosts/*/cantle.conf
for host in db1 db2 db3; do
  echo quorumListenOnAllIPs=true >>site/hosts/$host/zoo.cfg
  sed "s/{id}/${host#db}/g" zookeeper_070.service >site/hosts/$host/cantle-zookeeper.service
done
deploy_until '^done.*roles status' --package cantle_*.deb
deploy=$!
[ "$(listeners db2)" = '*:2181 *:3888' ]
cp -a site copy
cp -r site/apps/shop client
touch writes
./sentinel_writer.py client 26379 >writes &
exits 4 zkctl deploy copy
grep 'another deploy is running.*/test/site' out
wait $deploy || { cat progress && false; }
export CANTLE_CONFIG=$PWD/site/admin.conf
[ "$(listeners db2)" = '127.0.1.1:2181 192.0.2.2:2181 192.0.2.2:3888' ]
zkctl acl check --ensemble
requires_tls db1 db2 db3
exits 77 zkctl set /visitor hello --create --coord-auth-file ''
exits 4 zkctl deploy copy --force
grep 'this copy of the directory is stale' out
exits 1 grep ^failed writes
echo "ok: a rolling deploy secures ZooKeeper, and another copy of the directory is refused"
touch passed
