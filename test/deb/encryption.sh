#!/bin/bash
# Runs inside the container that run.sh boots: captures all packets of a site's network, from its deployment through a
# change of ZooKeeper's members and a restart, and looks for secrets in them. db3 has Debian 13.
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e passed ] || show_journals' EXIT

table=canary_table key=canary_key value=canary_value
scrape() { printf 'GET /metrics HTTP/1.0\r\n\r\n' | timeout 30 "$@" || true; }

dpkg -i cantle_*.deb
create_network 192.0.2. 24
tcpdump -i lan -B 65536 -Z root -w capture 2>tcpdump.log &
capture=$!
eventually 'grep listening tcpdump.log'
create_host db3 /image-trixie
power_on db1 db2 db3
zkctl setup site db1 db2 db3 --http --resp --name kv.example --backup db1 --app shop --writer "orders,resp,$table"
zkctl deploy site --package cantle_*.deb
export CANTLE_CONFIG=$PWD/site/admin.conf
zkctl table create orders
zkctl table create $table --keyspace range
partc put $table $key $value
splitter split $table 1 --at $key
start_proxy
touch writes
./writer.py site/apps/shop >writes &
writer=$!
writes_work
on db1 systemctl start partc-backup@daily
requires_tls db1 db2 db3

mapfile -t targets < <(grep -oP '^    - "\K[^"]+' site/prometheus/targets.yml)
for target in "${targets[@]}"; do
  scrape openssl s_client -quiet -connect "$target" "${as_admin[@]}" >>metrics
  # shellcheck disable=SC2016  # the inner shell expands this
  scrape bash -c 'exec 3<>"/dev/tcp/$0" && cat >&3 && cat <&3' "${target/://}" | grep 'requires TLS'
done
grep -m 1 $table metrics

# The member leaves and joins again, for which the deploy sends the password of ZooKeeper's administrator.
on db3 systemctl stop cantle-zookeeper
zkctl deploy site --reset-zookeeper db3
kill "$writer"
for host in db1 db2 db3; do power_cut $host; done
power_on db1 db2 db3
eventually 'zkctl status -x'
[ "$(partc get $table $key)" = $value ]

# The capture must show what one host sends to another in clear text.
on db1 "bash -c 'echo control_word >/dev/udp/db2/9'"
sleep 2
kill "$capture"
wait "$capture"
grep -x '0 packets dropped by kernel' tcpdump.log
grep -aq control_word capture
for port in 2181 2888 3888 7400 7410 7480 6379; do
  [ -n "$(tcpdump -nr capture -c 1 "tcp port $port and greater 200")" ]
done
{
  cut -d: -f2 site/zk{,-admin,-peers}.auth
  cat site/admin.token site/apps/shop/token
  printf '%s\n' canary_ /cantle/ /zookeeper/config /v1/tables 'username="peer'
} >secrets
exits 1 grep -aoFf secrets capture
echo "ok: $(grep -oP '^\d+(?= packets captured)' tcpdump.log) packets hold no password, token, table name, key or value"
touch passed
