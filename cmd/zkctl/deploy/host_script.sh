# The functions that zkctl deploy runs on a host, as root; see host_script.h.
# shellcheck shell=bash
set -euo pipefail
shopt -s nullglob
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
umask 022
cd /
# A marker in $state/pending is written before a change and removed once the change is in effect.
state=/var/lib/cantle-deploy
zookeeper=/var/lib/cantle-zookeeper/${number:?}
servers=('mdserver@*' 'partd@*' 'replpush@*')
clients=({httpgate,respgate,routegen-watch,splitter-auto}.service 'partc-archive@*' 'partc-mirror@*')
others=(cantle-zookeeper.service 'partc-backup@*.timer')

units_in() { systemctl list-units --plain --no-legend --full --state "$@" | sed 's/ .*//; s/\.service$//'; }
running() { units_in active,activating,reloading,deactivating "$@"; }
each() { xargs -r -d '\n' systemctl "$@"; }
version() { dpkg-query -W -f '${db:Status-Status} ${Version}' "$1" 2>/dev/null || true; }
is_embedded() { grep -qsE '^\s*coord\s*=\s*"?file://' /etc/cantle/cantle.conf; }
mark() { mkdir -p $state/pending && touch "${@/#/$state/pending/}" && sync $state/pending; }
unmark() { rm -f "${@/#/$state/pending/}"; }

# probe UNIT...: prints one fact a line, as KIND VALUE.
probe() {
  local item found
  echo
  echo "hostname $HOSTNAME"
  echo "architecture $(dpkg --print-architecture)"
  if [ -d /run/systemd/system ]; then
    echo installed systemd
    running "${servers[@]}" "${clients[@]}" "${others[@]}" | sed 's/^/running /'
    units_in active,reloading "${servers[@]}" "${clients[@]}" "${others[@]}" | sed 's/^/active /'
    for item in "$@" partc-backup@daily.timer partc-archive@log; do
      echo "$(systemctl is-enabled "$item" 2>/dev/null) $item"
    done
  fi
  if command -v partd >/dev/null; then echo installed cantle; fi
  if command -v java >/dev/null && [[ $(version libzookeeper-java) == installed* ]]; then echo installed zookeeper; fi
  if compgen -G "$zookeeper/version-2/snapshot.*" >/dev/null; then echo installed zookeeper-data; fi
  if [ -e /etc/cantle/host.key ]; then echo installed key; fi
  if [ -s $state/package ] && read -r item found <$state/package && [ "$found" = "$(version cantle)" ]; then
    echo "package $item"
  fi
  for item in "$state"/pending/*; do echo "pending ${item##*/}"; done
  if is_embedded; then echo pending embedded; fi
  grep -s ^cluster= "/var/lib/cantle/p$number/id" | tr '=' ' ' || true
  for item in /etc/cantle/* /etc/systemd/system/cantle-zookeeper.service; do
    if [ -f "$item" ]; then echo "file $(sha256sum <"$item" | cut -c-64) ${item##*/}"; fi
  done
  awk '$4 == "0A" { sub(/.*:/, "0x", $2); print $2 }' /proc/net/tcp* | xargs -r printf 'listening %d\n'
  for item in "${peers[@]:?}"; do
    found=$(getent ahosts "$item") || echo "unresolved $item"
    if [[ $found == 127.* || $found == '::1 '* ]]; then echo "loopback $item"; fi
  done
  echo "clock $(date +%s%3N)"
}

# The output goes to a file, so that a broken connection does not interrupt dpkg.
apt_install() {
  local apt=(apt-get -qq -o DPkg::Lock::Timeout=300 -o DPkg::Options::=--force-confold)
  local install=("${apt[@]}" install --no-install-recommends --no-remove "$@")
  mkdir -p $state
  {
    "${install[@]}" || { dpkg --force-confold --configure -a; "${apt[@]}" update; "${install[@]}"; }
  } </dev/null >$state/apt.log 2>&1 || { tail -n 10 $state/apt.log >&2; return 1; }
}

install-zookeeper() { apt_install default-jre-headless libzookeeper-java; }

# The package is on standard input.
install-package() {
  mkdir -p $state
  cat >$state/cantle.deb
  sha256sum --quiet --check <<<"${package_hash:?}  $state/cantle.deb"
  if [ -n "$(running "${servers[@]}" "${clients[@]}")" ]; then mark cantle; fi
  rm -f $state/package
  apt_install --reinstall --allow-downgrades $state/cantle.deb
  echo "$package_hash $(version cantle)" >$state/package
  rm $state/cantle.deb
}

schedule-restart() { mark "$@"; }

# An unusable file would stop every host at its next boot.
check_file() {
  local program
  case $1 in
    */roles.conf.new) zkctl roles check --config /dev/null --roles-file "$1" ;;
    */cantle.conf.new)
      for program in mdserver partd replpush routegen splitter httpgate respgate partc; do
        $program config --config "$1"
      done
      ;;
  esac
}

# install-files NAME...: their contents are in the array `contents`, in base64.
install-files() {
  local path mode paths=()
  mark reload
  if is_embedded && [ -e "/var/lib/cantle/p$number/id" ]; then mark embedded; fi
  for path in "${@/#//etc/cantle/}"; do
    mode=640
    if [[ $path == */cantle-zookeeper.service ]]; then path=/etc/systemd/system/${path##*/} mode=644; fi
    printf %s "${contents[${#paths[@]}]?}" | base64 -d | install -D -m $mode -g cantle /dev/stdin "$path.new"
    check_file "$path.new"
    sync "$path.new"
    paths+=("$path")
  done
  for path in "${paths[@]}"; do
    if [[ $path == *.conf && -e $path ]]; then cp -p "$path" "$path.previous"; fi
    mv "$path.new" "$path"
  done
  sync /etc/cantle /etc/systemd/system
  systemctl daemon-reload
  units_in active "${servers[@]}" "${clients[@]}" cantle-zookeeper.service | each reload
  # systemd cannot reload a unit that is still starting, and a server may need the new files to become ready.
  units_in start "${servers[@]}" | each kill --kill-who main --signal HUP
  unmark reload
}

revoke-roles() { install-files roles.conf; }

# Starts units without waiting for them.
launch() {
  systemctl -q enable cantle.target "$@"
  systemctl reset-failed "$@" 2>/dev/null || true
  systemctl start --no-block cantle.target "$@"
}

start_or_explain() {
  systemctl start "$@" || { journalctl --no-pager -q -o cat -n 10 "${@/#/--unit=}" >&2; return 1; }
}

start() {
  systemctl -q enable "$@"
  start_or_explain "$@"
  # The job counts as overdue until its first backup.
  if [[ $* == *partc-backup@daily.timer* ]]; then systemctl start --no-block partc-backup@daily; fi
}

disable() { systemctl -q disable --now "$@"; }

# Gateways drain while the servers still run.
stop_cantle() {
  running "${clients[@]}" | each stop
  running "${servers[@]}" | each stop
}

# restart [cantle] [zookeeper]
restart() {
  local first=() last=()
  if [[ $* == *cantle* ]]; then
    mapfile -t first < <(running "${servers[@]}")
    mapfile -t last < <(running "${clients[@]}")
    stop_cantle
  fi
  if [[ $* == *zookeeper* ]]; then
    systemctl restart cantle-zookeeper
    await_zookeeper
  fi
  unmark "$@"
  [ ${#first[@]} = 0 ] || start_or_explain "${first[@]}"
  [ ${#last[@]} = 0 ] || start_or_explain "${last[@]}"
}

retire() {
  stop_cantle
  running "${others[@]}" | each stop
  rm -f /etc/systemd/system/{cantle.target.wants/*,*.wants/cantle-zookeeper.service,*.wants/partc-backup@*.timer}
  rm -rf /etc/cantle/{host.key,zk.auth} $state/pending
  systemctl daemon-reload
}

# The message explains a timeout. cat takes the SIGPIPE if zkctl has gone.
await_zookeeper() {
  echo "waiting for ZooKeeper; see journalctl -u cantle-zookeeper" | cat >&2 || true
  until [[ $(exec 2>/dev/null 3<>"/dev/tcp/${address:?}/2181" && printf srvr >&3 && timeout 5 cat <&3) == *Mode:* ]]; do
    sleep 0.5
  done
}

# The password goes through a pipe, so that no process has it as an argument.
reconfigure() {
  for _ in 1 2 3 4 5; do
    if printf 'addauth digest %s\nreconfig %s\n' "${credentials:?}" "$*" |
      java -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
        -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar:/usr/share/java/commons-cli.jar \
        org.apache.zookeeper.ZooKeeperMain -server "${ensemble:?}" | grep 'Committed new configuration'; then return; fi
    sleep 2
  done
  echo "ZooKeeper did not confirm reconfig $*; check that its other members run" >&2
  return 1
}

# The server starts with the current members and itself, so that it cannot form a majority with another new one.
join-zookeeper() {
  systemctl stop cantle-zookeeper
  install -d -m 750 -o cantle -g cantle "$zookeeper"
  printf '%s\n' "${members[@]:?}" "${member:?}" | install -m 640 -o cantle -g cantle /dev/stdin "$zookeeper/zoo.cfg"
  start cantle-zookeeper
  # A member with a higher ID answers only the servers in its configuration.
  if printf '%s\n' "${members[@]}" | awk -F '[.=]' -v own="$number" '$2 > own { exit 1 }'; then await_zookeeper; fi
  reconfigure -add "$member"
  await_zookeeper
}

remove-zookeeper-member() { reconfigure -remove "$1"; }

migrate-to-zookeeper() {
  local index
  await_zookeeper
  stop_cantle
  if ! zkctl cat "nodes/info/p$number" >/dev/null 2>&1 || ! zkctl cat format >/dev/null 2>&1; then
    index=$(systemd-run -q --pipe -p "EnvironmentFile=-/etc/cantle/partd-p$number.env" partd config -o tsv </dev/null |
      awk -F '\t' '$1 == "index-dir" { print $2 }')
    (umask 077 && zkctl inventory "/var/lib/cantle/p$number" $state/inventory ${index:+--index-dir "$index"})
    zkctl rebuild "/var/lib/cantle/m$number" $state/inventory
  fi
  zkctl acl secure
  rm -f $state/inventory
  unmark embedded cantle
  systemctl stop cantle.target
}
