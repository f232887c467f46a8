#!/bin/bash
# Runs inside the container that run.sh boots: installs the packages and operates a cluster through systemd.
set -euxo pipefail
cd /test
trap '[ -e passed ] || journalctl --no-pager -n 60' EXIT
export DEBIAN_FRONTEND=noninteractive

as_service() { runuser -u cantle -- "$@"; }
property() { systemctl show --value -p "$2" "$1"; }
eventually() { timeout 90 bash -c "until $1; do sleep 0.2; done"; }
# override UNIT LINE...: what systemctl edit would write.
override() { printf '%s\n' '[Service]' "${@:2}" | install -D -m 644 /dev/stdin "/etc/systemd/system/$1.d/override.conf"; }

apt-get -qq install --no-install-recommends ./*.deb openssl rclone
ldconfig -p | grep libcantle.so.1
ldd -r /usr/lib/*/libcantle.so /usr/bin/{partd,partc-backup,respgate,respgate-transfer,zkctl,zkctl-site} >libraries
[ "$(grep -cE 'not found|undefined' libraries)" = 0 ]
python3 -c 'import cantle, ssl'
echo "ok: the packages install"

apt-get -qq install --no-install-recommends gcc libc6-dev pkgconf python3-pytest
examples=/usr/share/doc/cantle/examples
# shellcheck disable=SC2046  # a list of flags
cc $examples/orders.c -o orders $(pkg-config --cflags --libs cantle)
# shellcheck disable=SC2016  # the inner shell expands this
cantle-local run -- sh -c './orders "$CANTLE_LOCAL_ENDPOINTS"' >output
grep -x 'watch: order/2 pear' output
cantle-local run -- timeout --preserve-status 10 python3 $examples/tickets.py 0 >output
grep '^listening on port' output
echo 'def test_plugin(cantle_client): assert cantle_client.tables() == []' >test_plugin.py
python3 -m pytest test_plugin.py
echo "ok: the C and Python examples run, and pytest finds the plugin"

cp -a /etc/cantle shipped
# shellcheck source=test/deb/secure_install.sh
source ./secure_install.sh
rm -r /etc/cantle /var/lib/cantle/*
cp -a shipped /etc/cantle

# From here on, a system call outside the filter ends the process, so that a silent fallback fails the test.
for unit in $(dpkg -L cantle | grep -oP '[a-z@-]+\.service$'); do override "$unit" SystemCallErrorNumber=kill; done
systemctl daemon-reload
./example_config.sh /etc/cantle 127.0.0.1
chgrp cantle /etc/cantle/*
# The examples describe one server per host, so the other two need their own addresses and index.
for i in 2 3; do
  printf '%s\n' CANTLE_{LISTEN,ADVERTISE}=127.0.0.1:741$i CANTLE_RACK=r$i >/etc/cantle/partd-p$i.env
  printf '%s\n' CANTLE_INDEX_DIR=/var/lib/cantle-index/p$i CANTLE_METRICS_LISTEN=127.0.0.1:0 |
    tee -a /etc/cantle/{partd,replpush}-p$i.env
done
zkctl init
mapfile -t units < <(dpkg -L cantle | grep -oP '[a-z-]+\.service$')
units+=(mdserver@m1 {partd,replpush}@p{1,2,3})
systemctl enable "${units[@]}"
systemctl start cantle.target
as_service zkctl wait node:m1:active node:p{1,2,3}:ready
systemctl reload "${units[@]}"
echo "ok: the units start with every example setting, after root's zkctl init"

seq -f $'k%04.0f\tbefore' 2000 >before.tsv
sed s/before/after/ before.tsv >after.tsv
for table in push quorum; do
  as_service zkctl table create $table --replication $table --replicas 3
  as_service partc load $table before.tsv --format tsv
  as_service splitter split $table 1 --at k1000
  [ "$(as_service partc route $table -o name | wc -l)" = 2 ]
done
for unit in "${units[@]}"; do
  [ "$(property "$unit" NRestarts)" = 0 ]
  [ "$(ps -o user= -p "$(property "$unit" MainPID)")" = cantle ]
done
echo "ok: push and quorum tables split"

systemctl kill --signal KILL partd@p2
systemctl stop partd@p2
for table in push quorum; do as_service partc load $table after.tsv --format tsv; done
systemctl start partd@p2
for table in push quorum; do as_service partc verify $table --against after.tsv --format tsv; done
as_service zkctl fsck
echo "ok: a killed server rejoins"

install -d -o cantle /srv/index
printf '%s\n' CANTLE_{LISTEN,ADVERTISE}=127.0.0.1:7414 CANTLE_METRICS_LISTEN=127.0.0.1:0 CANTLE_INDEX_DIR=/srv/index >/etc/cantle/partd-p4.env
systemctl start --no-block partd@p4
eventually 'journalctl -u partd@p4 | grep ReadWritePaths'
systemctl stop partd@p4
override partd@p4.service ReadWritePaths=/srv/index
systemctl daemon-reload
systemctl start partd@p4
echo "ok: an index outside the sandbox fails with advice that works"

pid=$(property partd@p1 MainPID)
dpkg -i cantle_*.deb
[ "$(property partd@p1 MainPID)" = "$pid" ]
systemctl start partc-backup@daily.timer
dpkg --purge cantle libcantle-dev libcantle1 python3-cantle
[ ! -e /usr/lib/python3/dist-packages/cantle ]
[ "$(property partc-backup@daily.timer ActiveState)" = inactive ]
eventually '! pgrep -u cantle'
[ -s /var/lib/cantle-index/p1/data.mdb ]
echo "ok: an upgrade restarts nothing; a purge stops the servers and keeps their data"
touch passed
