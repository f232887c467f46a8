#!/bin/bash
# Runs inside the container that run.sh boots: follows DEPLOY THREE HOSTS in cantle-install(7) as printed, and runs the
# example service as in PRODUCTION in cantle-guide(7).
set -euxo pipefail
cd /test
# shellcheck source=test/deb/hosts.sh
source ./hosts.sh
trap '[ -e /test/passed ] || show_journals' EXIT

dpkg -i {cantle,libcantle1,python3-cantle}_*.deb
create_network 192.0.2. 24
power_on db1 db2 db3
add_disk db1 backup /var/lib/cantle-backup

follow cantle-install.7 Deploy:2
follow cantle-install.7 Deploy:3
follow cantle-install.7 'Connect an application:1'
cp -r site/apps/shop application
(
  cd application
  unset CANTLE_CONFIG
  follow cantle-install.7 'Connect an application:2' >answers
  follow cantle-install.7 'Connect an application:3' >>answers
  [ "$(grep -o '3 apples' answers | wc -l)" = 2 ]
)
echo "ok: three hosts are deployed, and HTTP, Redis and native clients connect"

tables=(tickets ticket_index ticket_jobs ticket_state)
for table in "${tables[@]}"; do zkctl table create "$table"; done
zkctl setup site --app shop --writer "$(IFS=, && echo "${tables[*]}")"
zkctl deploy site
(
  cd application
  follow cantle-guide.7 PRODUCTION
  exec python3 /usr/share/doc/cantle/examples/tickets.py 8000
) &
service=$!
eventually 'curl -sf localhost:8000/acme/new'
curl -f -d 'No paper' localhost:8000/acme
power_cut db2
curl -f -d 'No ink' localhost:8000/acme
eventually "curl -sf localhost:8000/acme/assigned | jq -e '.tickets == [[1, \"No paper\"], [2, \"No ink\"]]'"
kill "$service"
wait "$service"
power_on db2
eventually 'zkctl status -x'
echo "ok: the example service runs with an application's credentials, and survives the loss of a host"

follow cantle-install.7 'Back up and restore a table'
zkctl table drop orders --accept-loss
partc restore ./orders-backup
for table in orders orders_copy; do [ "$(partc get $table 1001)" = '3 apples' ]; done
echo "ok: a backup restores a copy and a dropped table"
touch passed
