# zoo.sh start|reload CONFIG-DIR ID HOST: runs a site's ZooKeeper server in its data directory.
# Written by zkctl setup for cantle-zookeeper.service.
# shellcheck shell=bash
set -euo pipefail
shopt -s nullglob
config=$2 id=$3 host=$4 run=${RUNTIME_DIRECTORY:-}

resolve() { getent ahosts "$1" | awk '$2 == "STREAM" { print $1 }' || true; }

# The host's own name may resolve to 127.0.1.1, or to the outside of a NAT. Then its route to a peer gives the address.
cluster_address() {
  local own peer ip
  read -ra own < <(hostname -I)
  for ip in $(resolve "$host"); do
    if [[ " ${own[*]} 127.0.0.1 " == *" $ip "* ]]; then echo "$ip" && return; fi
  done
  while read -r peer; do
    for ip in $(resolve "$peer"); do
      if ip route get "$ip" | grep -oP ' src \K\S+'; then return; fi
    done
  done < <(sed -E "/^server[.]$id=/d; s/^[^=]*=//; s/:[0-9]+:[0-9]+;.*//; s/[][]//g" "$config/zoo.members")
  echo "${own[0]:?this host has no network address}"
}

# write_hosts [ADDRESS]: the unit has a private copy of /etc/hosts, in which the host's name has its cluster address.
write_hosts() {
  {
    if [ $# = 1 ]; then echo "$1 $host"; fi
    echo 127.0.0.1 localhost
    sed -E '/^[[:space:]]*(127[.]|::1)/d' "$run/system/hosts"
  } >"$run/hosts"
  mv "$run/hosts" "$run/etc/hosts"
}

# ZooKeeper binds one address, but programs on this host connect to the loopback address of its name, if it has one.
forward_loopback() {
  local ip
  ip=$(awk -v host="$host" '$1 ~ /^127[.]/ { for (i = 2; i <= NF; i++) if (tolower($i) == host) { print $1; exit } }' \
    "$run/system/hosts")
  [[ -n $ip && $ip != "$1" ]] || return 0
  systemd-socket-activate -l "$ip:2181" /lib/systemd/systemd-socket-proxyd -c 1000 "$1:2181" &
}

# Each line of zk-peers.auth is NUMBER:SECRET. The server presents the first and accepts all. Number 0 means no secret.
peer_settings() {
  local lines line module=org.apache.zookeeper.server.auth.DigestLoginModule
  mapfile -t lines <"$config/zk-peers.auth"
  {
    echo "QuorumLearner { $module required username=\"peer${lines[0]%:*}\" password=\"${lines[0]#*:}\"; };"
    echo "QuorumServer { $module required"
    for line in "${lines[@]}"; do [ "$line" = 0: ] || echo "user_peer${line%:*}=\"${line#*:}\""; done
    echo '; };'
  } >"$jaas"
  echo quorum.auth.enableSasl=true
  [ "${lines[0]}" = 0: ] || echo quorum.auth.learnerRequireSasl=true
  [[ " ${lines[*]} " == *' 0: '* ]] || echo quorum.auth.serverRequireSasl=true
}

if [ "$1" = reload ]; then
  [ ! -e "$run/address" ] || write_hosts "$(<"$run/address")"
  exit
fi

if [ -n "$run" ]; then
  write_hosts
  address=$host
  [[ $host =~ :|^[0-9.]+$ ]] || address=$(cluster_address)
  write_hosts "$address"
  echo "$address" >"$run/address"
  forward_loopback "$address"
fi

# A log whose header never reached the disk holds no transaction, but ZooKeeper refuses to start with it.
for log in version-2/log.*; do
  size=$(stat -c %s "$log")
  if ((size < 16)) || cmp -s -n "$size" "$log" /dev/zero; then rm -v "$log"; fi
done

jaas=${run:-.}/jaas.conf options=()
echo "$id" >myid
{
  cat "$config/zoo.cfg"
  printf '\n%s\n' "dataDir=$PWD" quorumListenOnAllIPs=false
  # A leader of this version can leave committed writes out of an incremental sync (ZOOKEEPER-4925).
  [ ! -e /usr/share/java/zookeeper-3.9.3.jar ] || echo forceSnapshotSync=true
  if [ -e "$config/zk-peers.auth" ]; then
    peer_settings
    options=("-Djava.security.auth.login.config=$jaas")
  fi
  grep -s -e ^dynamicConfigFile= -e '^server[.]' zoo.cfg || cat "$config/zoo.members"
} >zoo.new
sync zoo.new
mv zoo.new zoo.cfg
exec java -XX:+ExitOnOutOfMemoryError -Dorg.slf4j.simpleLogger.defaultLogLevel=warn "${options[@]}" \
  -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar \
  org.apache.zookeeper.server.quorum.QuorumPeerMain "$PWD/zoo.cfg"
