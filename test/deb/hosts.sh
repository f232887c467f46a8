# Hosts for the tests of zkctl deploy. Each is a nested container with systemd, sshd and its own network namespace.
# shellcheck shell=bash

# shellcheck source=test/lib/man/examples.bash
source ./examples.bash
MANUAL=/test/man
fail() { echo "$1" >&2 && false; }
# follow PAGE HEADING[:N]: runs an example of the manual in this shell.
follow() {
  example "$@" >/test/example.sh
  # shellcheck source=/dev/null
  source /test/example.sh
}

eventually() { timeout 180 bash -c "until $1; do sleep 1; done"; }
# exits STATUS COMMAND...: the command's output is in the file out.
exits() {
  local status=0
  "${@:2}" >out 2>&1 || status=$?
  cat out
  [ "$status" = "$1" ]
}
on() { ssh -n -l root -o ConnectTimeout=10 "$@"; }
pids() { for host; do on "$host" pgrep -x partd; done; }
# Waits for 20 writes in a row.
writes_work() { eventually "[ \$(tail -n +$(($(wc -l <writes) + 1)) writes | tail -n 20 | grep -c ^ok) = 20 ]"; }
# deploy_until PATTERN ARGUMENT...: starts a deploy in the background, and waits for that line of its output.
deploy_until() {
  : >progress
  zkctl deploy site "${@:2}" >progress 2>&1 &
  timeout 300 bash -c "until grep '$1' progress; do kill -0 $! || { cat progress; exit 1; }; sleep 0.1; done"
}
has_acknowledged_writes() {
  awk -v table="$1" '$1 == "ok" && $2 == table { print $3 "\t" $3 }' writes | sort >acknowledged
  partc dump "$1" --format tsv | cut -f1,2 | sort >stored
  [ -s acknowledged ]
  [ -z "$(comm -23 acknowledged stored)" ]
}

as_admin=(-CAfile site/certs/ca.pem -cert site/certs/admin.pem -key site/certs/admin.key)
zookeeper_certificate() { openssl s_client -connect "$1:2181" "${as_admin[@]}" </dev/null | openssl x509; }
# requires_tls HOST...: their ZooKeeper servers refuse clients without TLS, and clients without a certificate.
requires_tls() {
  local host
  for host; do
    zkctl cat format --coord "zks://$host:2181"
    exits 69 zkctl --config /dev/null cat format --coord "zk://$host:2181"
    exits 77 zkctl --config /dev/null cat format --coord "zks://$host:2181" --tls-ca site/certs/ca.pem
    on "$host" cat '/var/lib/cantle-zookeeper/*/zoo.cfg' >zoo.cfg
    [ "$(grep -cxE '(sslQuorum|forceSnapshotSync|portUnification)=true' zoo.cfg)" = 2 ]
  done
}

# HAProxy serves kv.example for writer.py.
start_proxy() {
  sed -E '/default-server resolvers/d; /server db3/ { p; s/db3/db4/gp; s/db4/db5/g; }' /usr/share/cantle/haproxy/haproxy.cfg >/etc/haproxy/haproxy.cfg
  install -m 644 site/certs/ca.pem /etc/haproxy/cantle-ca.pem
  systemctl start haproxy
}

show_journals() {
  local host
  for host in /hosts/*; do on "${host##*/}" journalctl --no-pager -p notice -n 15 || true; done
}

# create_network [PREFIX BITS]: db3 is managed through sudo, and the others as root.
create_network() {
  local n
  network=${1:-192.0.2.} network_bits=${2:-24}
  ip link add lan type bridge
  ip address add "${network}100/$network_bits" dev lan
  ip link set lan up
  echo '127.0.0.1 localhost kv.example' >/etc/hosts
  for n in 1 2 3 4 5; do echo "$network$n db$n"; done >>/etc/hosts
  mkdir -p /root/.ssh
  ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
  cp /root/.ssh/{id_ed25519.pub,authorized_keys}
  sed 's/^/db* /' /image*/etc/ssh/ssh_host_ed25519_key.pub >/root/.ssh/known_hosts
  printf '%s\n' 'KexAlgorithms curve25519-sha256' 'Host db3' 'User deployer' >/root/.ssh/config
}

# create_host NAME [IMAGE]
create_host() {
  local host=/hosts/$1 root=/hosts/$1/root
  mkdir -p "$host"/{root,upper,work}
  mount -t overlay overlay -o "lowerdir=${2:-/image},upperdir=$host/upper,workdir=$host/work" "$root"
  echo "$1" >"$root/etc/hostname"
  sed "s/.* $1\$/127.0.1.1 $1/" /etc/hosts >"$root/etc/hosts" # as Debian's installer writes it
  chroot "$root" useradd -m deployer
  echo 'deployer ALL=NOPASSWD: ALL' >"$root/etc/sudoers.d/deployer"
  cp -a /root/.ssh "$root/root"
  install -D -m 644 -t "$root/home/deployer/.ssh" /root/.ssh/authorized_keys
  printf '%s\n' '[Manager]' 'DefaultEnvironment="JAVA_TOOL_OPTIONS=-Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"' \
    >>"$root/etc/systemd/system.conf"
  ip netns add "$1"
  ip link add "$1" master lan type veth peer eth0 address "02:00:00:00:00:0${1#db}" netns "$1"
  ip -n "$1" address add "$network${1#db}/$network_bits" dev eth0
  ip -n "$1" link set eth0 up
  ip -n "$1" link set lo up
}

start_host() {
  ip link set "$1" up
  systemd-run --collect --unit "$1" -p Delegate=yes -p KillSignal=SIGKILL \
    systemd-nspawn --quiet --keep-unit --register=no --link-journal=no --console=read-only --machine "$1" \
    --directory "/hosts/$1/root" --network-namespace-path "/run/netns/$1" --boot
}

power_on() {
  local host
  for host; do
    [ -d "/hosts/$host" ] || create_host "$host"
    start_host "$host"
  done
  for host; do eventually "ssh -n root@$host true"; done
}

# add_disk HOST NAME MOUNT-POINT: a disk is a directory in the host's /disks.
add_disk() {
  on "$1" "mkdir -p /disks/$2 $3 && echo '/disks/$2 $3 none bind,nofail' >>/etc/fstab && systemctl daemon-reload && mount $3"
}

# The link goes first, so that peers see silence and no reset. The page cache survives.
power_cut() {
  ip link set "$1" down
  systemctl stop "$1"
  # Debian 13's systemd-nspawn leaves this mount when it is killed, and then refuses to start.
  if mountpoint -q "/run/systemd/nspawn/unix-export/$1"; then umount "/run/systemd/nspawn/unix-export/$1"; fi
}

erase_host() {
  ip link delete "$1"
  ip netns delete "$1"
  umount "/hosts/$1/root"
  rm -rf --one-file-system "/hosts/${1:?}"
}
