# Part of guest.sh: follows cantle-install(7) and cantle-recovery(7) on one host, and stops what it started.
# shellcheck shell=bash

job_is() { eventually "zkctl jobs -o tsv | grep -P '^$1\t\w+\t$2\t'"; }
install_host() { install -m 640 -g cantle site/hosts/127.0.0.1/* /etc/cantle/; }
# restores SOURCE TABLE: the source's newest instant has the current records of orders.
restores() {
  partc restore "$1" --table orders --as "$2"
  diff <(partc dump orders --format tsv) <(partc dump "$2" --format tsv)
}
# fails_visibly KIND NAME
fails_visibly() {
  systemctl start "partc-$1@$2" || true
  job_is "$2" failing
  [ "$(property "partc-$1@$2" SubState)" != running ]
  jq -e '.healthy | not' <(zkctl status --json)
  eventually "! systemctl is-active partc-job-expected@$1:$2"
  zkctl jobs --remove "$2"
}

zkctl setup site 127.0.0.1 --coord file:///var/lib/cantle/coord
export CANTLE_CONFIG=$PWD/site/admin.conf
zkctl init
install_host
servers=(mdserver@m1 partd@p1 replpush@p1 routegen-watch splitter-auto)
systemctl enable --now cantle.target "${servers[@]}"
zkctl table create orders --replication quorum --replicas 1
partc put orders k v
zkctl cert issue shop --dir site/certs
(umask 077 && zkctl token create shop --writer orders >shop.token)
zkctl setup site --mirror
install_host
systemctl reload "${servers[@]}"
eventually 'zkctl roles status'
partc -c shipped/cantle.conf --endpoints 127.0.0.1:7410 --token-file shop.token \
  --tls-ca site/certs/ca.pem --tls-cert site/certs/shop.pem --tls-key site/certs/shop.key put orders shop v
[ -z "$(find shop.token /etc/cantle -type f -perm /007)" ]
echo "ok: the secure install serves an application"

echo 'tmpfs /var/lib/cantle-backup/daily tmpfs uid=cantle,mode=750,noauto' >>/etc/fstab
echo '/missing /var/lib/cantle-backup/unmounted ext4 noauto' >>/etc/fstab
systemctl daemon-reload
systemctl enable --now partc-backup@daily.timer partc-archive@log
job_is daily '\w+'
systemctl start partc-backup@daily
mountpoint /var/lib/cantle-backup/daily
job_is daily ok
job_is log ok
restores /var/lib/cantle-backup/daily from_backup
pid=$(property partc-archive@log MainPID)
systemctl reload partc-archive@log
partc put orders later v
eventually 'partc restore /var/lib/cantle-backup/log --table orders --check --json | jq -e ".records == 3" | grep true'
restores /var/lib/cantle-backup/log from_archive
[ "$(property partc-archive@log MainPID)" = "$pid" ]
echo "ok: the backup and archive units store what a restore needs"

mkdir /srv/bucket
systemd-run --unit store rclone serve webdav /srv/bucket --addr 127.0.0.1:8099 --user backup --pass secret
export RCLONE_CONFIG=/etc/cantle/rclone.conf
install -m 640 -g cantle /dev/null "$RCLONE_CONFIG"
rclone config create store webdav url http://127.0.0.1:8099 user backup pass secret
eventually 'rclone lsf store:'
# shellcheck disable=SC2016  # systemd expands this
override partc-backup@offsite.service ExecStart= 'ExecStart=partc backup --all rclone:store:daily --job %i $PARTC_ARGS'
systemctl daemon-reload
systemctl start partc-backup@offsite
restores rclone:store:daily from_store
echo "ok: the backup unit writes to an object store"

zkctl -c shipped/cantle.conf setup east 127.0.0.2 --coord file:///var/lib/cantle/east --config-dir /etc/cantle/east-host --mirror
zkctl -c east/admin.conf init
install -D -m 640 -g cantle -t /etc/cantle/east-host east/hosts/127.0.0.2/*
printf '%s\n' CANTLE_CONFIG=/etc/cantle/east-host/cantle.conf CANTLE_TCP_ONLY=true | tee /etc/cantle/{mdserver-em,partd-ep}.env
systemctl start mdserver@em partd@ep
zkctl -c east/admin.conf table create carts --replication quorum --replicas 1
partc -c east/admin.conf put carts k east
install -D -m 640 -g cantle -t /etc/cantle/east east/mirror/*
install -m 640 -g cantle site/mirror/token /etc/cantle/mirror.token
cat >/etc/cantle/partc-mirror-east.env <<'END'
PARTC_ARGS=--token-file /etc/cantle/mirror.token \
  --from file:///var/lib/cantle/east \
  --from-token-file /etc/cantle/east/token \
  --from-tls-ca /etc/cantle/east/ca.pem \
  --from-tls-cert /etc/cantle/east/mirror.pem \
  --from-tls-key /etc/cantle/east/mirror.key
END
systemctl enable --now partc-mirror@east
job_is east ok
systemctl reload partc-mirror@east
eventually 'zkctl status | grep "carts.*standby"'
CANTLE_CONFIG=/etc/cantle/cantle.conf partc mirror switchover /var/lib/cantle-backup/east
partc put carts k west
eventually 'partc -c east/admin.conf get carts k | grep west'
eventually 'zkctl status -x'
echo "ok: the mirror unit connects two secure sites, in both directions"

fails_visibly backup unmounted
[ -z "$(ls -A /var/lib/cantle-backup/unmounted)" ]
echo PARTC_ARGS=--no-such-flag >/etc/cantle/partc-archive-typo.env
fails_visibly archive typo
install -m 640 -g cantle shop.token /etc/cantle/
echo PARTC_ARGS=orders --token-file /etc/cantle/shop.token >/etc/cantle/partc-archive-denied.env
fails_visibly archive denied
echo "ok: a missing mount, a bad argument and a missing role show in status"

[ "$(journalctl -o cat | grep '"event":"denied"' | grep -cE '"principal":"(servers|site-mirror)"')" = 0 ]
echo "ok: no unit lacks a role"
systemctl disable --now partc-backup@daily.timer partc-archive@log partc-mirror@east
systemctl disable --now "${servers[@]}" mdserver@em partd@ep
systemctl stop cantle.target store
unset CANTLE_CONFIG RCLONE_CONFIG
