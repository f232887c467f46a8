# zoo.sh start|reload CONFIG-DIR ID HOST: runs a site's ZooKeeper server in its data directory.
# Written by zkctl setup for cantle-zookeeper.service.
# shellcheck shell=bash
set -euo pipefail
shopt -s nullglob
config=$2 id=$3 host=$4 run=${RUNTIME_DIRECTORY:-}

# Prints the addresses of the host's name that Java connects to, which are the IPv4 ones if it has any.
# getent would hide them until the host has an IPv4 address.
resolve() {
  local all
  all=$(perl -MSocket=:all -le '(undef, @found) = getaddrinfo(shift, "", {socktype => SOCK_STREAM});
    print((getnameinfo($_->{addr}, NI_NUMERICHOST))[1]) for @found' -- "$host" | sed -E '/^(127[.]|::1$)/d')
  grep -v : <<<"$all" || echo "$all"
}

loopback_address() {
  awk -v host="$host" '$1 ~ /^127[.]/ { for (i = 2; i <= NF; i++) if (tolower($i) == host) { print $1; exit } }' \
    "$run/system/hosts"
}

# The address is never guessed: before a private network is up, every route is a public one.
configured_addresses() {
  if [[ $host =~ :|^[0-9.]+$ ]]; then
    echo "$host"
  elif [ -e "$config/zoo.address" ]; then
    cat "$config/zoo.address"
  else
    resolve | grep . || [ "$(wc -l <"$config/zoo.members")" != 1 ] || loopback_address
  fi
}

# Sets `address`. There is no time limit, because nobody could restart the unit on a host without its address.
await_address() {
  local addresses reason reported=''
  while true; do
    write_hosts
    addresses=$(configured_addresses)
    for address in $addresses; do
      if [[ $(ip route get "$address" 2>/dev/null) == local* ]]; then return; fi
    done
    reason="waiting for the address ${addresses//$'\n'/ or } to appear on this host"
    [ -n "$addresses" ] || reason="waiting for $host to resolve to an address other than loopback"
    [ "$reason" = "$reported" ] || echo "$reason; to use another address, write it to $config/zoo.address" >&2
    reported=$reason
    sleep 1
  done
}

# write_hosts [ADDRESS]: the unit has a private copy of /etc/hosts, in which the host's name has only this address.
write_hosts() {
  {
    if [ $# = 1 ]; then echo "$1 $host"; fi
    echo 127.0.0.1 localhost
    awk -v host="${1:+$host}" '{ sub(/#.*/, ""); for (i = 2; i <= NF; i++) if (tolower($i) == host) $i = "" }
      $1 !~ /^(127[.]|::1$)/' "$run/system/hosts"
  } >"$run/hosts"
  mv "$run/hosts" "$run/etc/hosts"
}

# ZooKeeper binds one address, but programs on this host connect to the loopback address of its name, if it has one.
forward_loopback() {
  local ip
  ip=$(loopback_address)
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
  # From version 3.9.4, FIPS mode is on by default and refuses these passwords, because they use DIGEST-MD5.
  echo fips-mode=false
  [ "${lines[0]}" = 0: ] || echo quorum.auth.learnerRequireSasl=true
  [[ " ${lines[*]} " == *' 0: '* ]] || echo quorum.auth.serverRequireSasl=true
}

# ZooKeeper rewrites these lines when its members change, so zoo.members applies only to the first start.
member_settings() { grep -s -e ^dynamicConfigFile= -e '^server[.]' zoo.cfg || cat "$config/zoo.members"; }

# write_key_store FILE: ZooKeeper's PEM reader takes only RSA and EC keys in PKCS#8, so OpenSSL converts the key.
# Java also needs the name of a curve instead of its parameters. The file's mode protects it, not its password.
write_key_store() {
  { openssl pkey -in "$config/host.key" -passin pass: -ec_param_enc named_curve 2>/dev/null || cat "$config/host.key"; } |
    openssl pkcs12 -export -inkey /dev/stdin -passin pass: -in "$config/host.pem" -passout pass:cantle -out "$1"
}

# zk.tls is accept, use or require; see cantle-security(7). ZooKeeper cannot reload all of its certificates, so it runs
# from copies, by which zkctl deploy tells whether it needs a restart.
tls_settings() {
  local stage prefix members copies=${run:-$PWD}
  stage=$(<"$config/zk.tls")
  (umask 077 && cat "$config"/host.{key,pem} >"$copies/keys.pem" && cat "$config/ca.pem" >"$copies/ca.pem")
  (umask 077 && write_key_store "$copies/keys.p12")
  # Checking a peer's name would need reverse DNS. Peers prove their membership with zk-peers.auth instead.
  for prefix in ssl ssl.quorum; do
    printf "$prefix.%s\n" keyStore.{"location=$copies/keys.p12",type=PKCS12,password=cantle} \
      trustStore.{"location=$copies/ca.pem",type=PEM} \
      {protocol,enabledProtocols}=TLSv1.3 hostnameVerification=false clientAuth=need \
      ciphersuites=TLS_AES_128_GCM_SHA256,TLS_AES_256_GCM_SHA384
  done
  echo serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
  echo authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider
  # Otherwise the handshakes of waiting clients would slow an election down.
  echo netty.server.earlyDropSecureConnectionHandshakes=true
  # Without a limit, a slow server falls ever further behind with handshakes that their clients have given up.
  echo netty.server.outstandingHandshake.limit=16
  # ZooKeeper applies that limit only with this setting, which lets no plaintext into secureClientPort.
  echo client.portUnification=true
  # Closing a TLS connection to a silent peer blocks, and would delay the election.
  printf '%s.closeSocketAsync=true\n' leader learner
  [ "$stage" = accept ] || echo sslQuorum=true
  [ "$stage" = require ] || echo portUnification=true
  # The client port in a member's line always accepts plaintext. Once it has moved to loopback, where it answers only
  # srvr, port 2181 is free for TLS alone.
  members=$(member_settings)
  [[ $members != dynamicConfigFile=* ]] || members=$(<"${members#*=}")
  if grep -q "^server[.]$id=.*:2182\$" <<<"$members"; then
    printf '%s\n' secureClientPort=2181 "secureClientPortAddress=$host" enforce.auth.{enabled=true,schemes=x509}
  fi
}

if [ "$1" = reload ]; then
  [ ! -e "$run/address" ] || write_hosts "$(<"$run/address")"
  exit
fi

if [ -n "$run" ]; then
  await_address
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
  # An incremental sync can lose committed writes (ZOOKEEPER-4785 in Debian 12, ZOOKEEPER-4925 in Debian 13).
  echo forceSnapshotSync=true
  [ ! -e "$config/zk.tls" ] || tls_settings
  if [ -e "$config/zk-peers.auth" ]; then
    peer_settings
    options=("-Djava.security.auth.login.config=$jaas")
  fi
  member_settings
} >zoo.new
sync zoo.new
mv zoo.new zoo.cfg
# Debian's zookeeper.jar does not name all the parts of Netty that TLS needs.
jars=$(printf '/usr/share/java/%s.jar:' zookeeper slf4j-simple netty-{codec,resolver,transport-native-unix-common})
exec java -XX:+ExitOnOutOfMemoryError -Dorg.slf4j.simpleLogger.defaultLogLevel=warn "${options[@]}" \
  -cp "${jars%:}" org.apache.zookeeper.server.quorum.QuorumPeerMain "$PWD/zoo.cfg"
