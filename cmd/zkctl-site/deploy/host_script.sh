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
lease=/run/cantle-deploy.lease
servers=('mdserver@*' 'partd@*' 'replpush@*')
clients=({httpgate,respgate,routegen-watch,splitter-auto}.service 'httpgate@*' 'respgate@*' 'partc-archive@*' 'partc-mirror@*')
others=(cantle-zookeeper.service 'partc-backup@*.timer')

units_in() { systemctl list-units --plain --no-legend --full --state "$@" | sed 's/ .*//; s/\.service$//'; }
running() { units_in active,activating,reloading,deactivating "$@"; }
each() { xargs -r -d '\n' systemctl "$@"; }
version() { dpkg-query -W -f '${db:Status-Status} ${Version}' "$1" 2>/dev/null || true; }
is_embedded() { grep -qsE '^\s*coord\s*=\s*"?file://' /etc/cantle/cantle.conf; }
mark() { mkdir -p $state/pending && touch "${@/#/$state/pending/}" && sync $state/pending; }
unmark() { rm -f "${@/#/$state/pending/}"; }

# The host's own name may lead to another address than ZooKeeper's.
zookeeper_address() { xargs 2>/dev/null </etc/cantle/zoo.address || echo "${address:?}"; }
zookeeper_members() { grep -soP '^dynamicConfigFile=\K.*' "$zookeeper/zoo.cfg" || echo "$zookeeper/zoo.cfg"; }
accepts() { (: <>"/dev/tcp/$1/2181") 2>/dev/null; }

# A server that requires TLS answers srvr in plaintext only on loopback.
zookeeper_serves() {
  # shellcheck disable=SC2016  # the inner shell expands this
  [[ $(timeout 5 bash -c 'exec 3<>/dev/tcp/127.0.0.1/2182 || exec 3<>"/dev/tcp/$0/2181" && printf srvr >&3 && cat <&3' \
    "$(zookeeper_address)" 2>/dev/null) == *Mode:* ]]
}

path_of() {
  case $1 in
    cantle-zookeeper.service) echo "/etc/systemd/system/$1" ;;
    *.dropin) echo "/etc/systemd/system/${1%.dropin}.service.d/50-site.conf" ;;
    *) echo "/etc/cantle/$1" ;;
  esac
}

# One copy of the site directory holds the lease. Its end is in seconds of uptime, so a wrong clock does not matter.
uptime_seconds() { cut -d. -f1 /proc/uptime; }
write_lease() { echo "$(($(uptime_seconds) + $1)) ${owner:?}" >$lease; }
# Sets `holder` and `ends`.
is_leased_to_other() { [ -s $lease ] && read -r ends holder <$lease && [ "$holder" != "$owner" ]; }
release() { is_leased_to_other || write_lease 0; }

claim_lease() {
  if is_leased_to_other && [ "$1" != force ] && ((ends > $(uptime_seconds))); then
    echo "leased ${holder#* } for up to $((ends - $(uptime_seconds))) more seconds"
  else
    write_lease "${lease_seconds:?}"
    echo claimed lease
  fi
}

# Precedes every change.
begin_change() {
  if is_leased_to_other; then
    echo "the deploy of ${holder#* } has taken over" >&2
    return 1
  fi
  write_lease "$lease_seconds"
  grep -qsxF "$1" $state/revision || {
    mkdir -p $state && echo "$1" >$state/revision.new && sync $state/revision.new && mv $state/revision{.new,}
  }
}

probe_zookeeper() {
  local mount
  if command -v java >/dev/null && [[ $(version libzookeeper-java) == installed* ]]; then echo installed zookeeper; fi
  if compgen -G "$zookeeper/version-2/snapshot.*" >/dev/null; then echo installed zookeeper-data; fi
  grep -soP '^server[.]\K\d+' "$(zookeeper_members)" | sed 's/^/member /' || true
  if [ -e /run/cantle-zookeeper/keys.pem ]; then
    cat /etc/cantle/{host.key,host.pem,ca.pem} | cmp -s - <(cat /run/cantle-zookeeper/{keys,ca}.pem) &&
      echo certificates current || echo certificates old
  fi
  sed -n '1s/^/zookeeper-address /p' /etc/cantle/zoo.address 2>/dev/null || true
  sed -n '1s/^/zookeeper-bound /p' /run/cantle-zookeeper/address 2>/dev/null || true
  if read -r mount 2>/dev/null </etc/cantle/zoo.mount && ! mountpoint -q "$mount"; then echo "zookeeper-unmounted $mount"; fi
  # An election is no failure.
  for _ in 1 2 3 4 5; do
    systemctl -q is-active cantle-zookeeper 2>/dev/null || break
    if zookeeper_serves; then
      echo serving zookeeper
      # A member that has lost only its client port or zoo.sh's loopback proxy still votes, so it must restart in turn.
      accepts "$(zookeeper_address)" || printf '%s zookeeper\n' closed pending
      [[ $(getent ahosts "$address") != 127.* ]] || accepts "$address" || echo pending zookeeper
      break
    fi
    sleep 1
  done
}

probe_files() {
  local item
  for item in "$state"/files/*; do echo "managed ${item##*/}"; done
  for item in /etc/cantle/* /etc/systemd/system/{cantle-zookeeper.service,*@*.service.d/50-site.conf}; do
    [ ! -f "$item" ] || printf '%s\0' "$item"
  done | xargs -0r sha256sum -z | tr '\0' '\n' | sed 's|[.]service[.]d/50-site[.]conf$|.dropin|; s|  .*/| |; s/^/file /'
  for item in "${directories[@]:?}"; do grep -s ^cluster= "$item/id" | tr '=' ' ' || echo "missing ${item##*/}"; done
  # shellcheck disable=SC2154  # the caller sets these arrays, which may be empty
  for item in "${needed_paths[@]}"; do [ ! -e "$item" ] || echo "found $item"; done
  # shellcheck disable=SC2154
  for item in "${backup_jobs[@]}"; do
    [ -z "$(find "/var/lib/cantle-backup/$item/" -type f -print -quit 2>/dev/null)" ] || echo installed backups
  done
}

probe_storage() {
  local item path mount listed
  mapfile -t listed < <(findmnt --fstab -nlo TARGET 2>/dev/null)
  for item in "${storage_paths[@]:?}"; do
    path=$(realpath -m "$item")
    for mount in "${listed[@]}"; do
      if [[ $mount == /?* && $path/ == "${mount%/}"/* ]] && ! mountpoint -q "$mount"; then echo "unmounted ${mount%/}"; fi
    done
    until [ -e "$path" ]; do path=$(dirname "$path"); done
    mount=$(findmnt -nlo TARGET -T "$path" | tail -n 1)
    echo "storage $item $(stat -f -c '%a %S' "$path" | awk '{ printf "%d", $1 * $2 / 1048576 }') $mount"
    [ -w "$path" ] || echo "read-only $mount"
    [[ $mount == / || " ${listed[*]%/} " == *" $mount "* || -n $(systemctl show --value -p FragmentPath "$mount" 2>/dev/null) ]] ||
      echo "unlisted $mount"
  done
}

# getent would hide a name's IPv4 addresses from a host that has none.
probe_names() {
  local item found
  hostname -I | xargs -r printf 'address %s\n'
  for item in "${peers[@]:?}"; do
    mapfile -t found < <(perl -MSocket=:all -le '(undef, @found) = getaddrinfo(shift, "", {socktype => SOCK_STREAM});
      print((getnameinfo($_->{addr}, NI_NUMERICHOST))[1]) for @found' -- "$item")
    if [ ${#found[@]} = 0 ]; then echo "unresolved $item" && continue; fi
    printf 'resolves %s\n' "${found[@]/#/$item }"
    if [[ ${found[0]} == 127.* || ${found[0]} == ::1 ]]; then echo "loopback $item"; fi
  done
}

# Simulates the installation of an empty package with the same control file. Like apt_install, it updates the package
# lists if that fails, but in a temporary directory.
probe_package() (
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  chmod 755 "$work"
  mkdir -p "$work"/{package/DEBIAN,lists/partial}
  printf %s "$package_control" >"$work/package/DEBIAN/control"
  apt=(apt-get -q -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache=)
  simulate=(install --simulate --no-install-recommends --no-remove --reinstall --allow-downgrades "$work/cantle.deb")
  {
    dpkg-deb --root-owner-group --build "$work/package" "$work/cantle.deb" >/dev/null && {
      "${apt[@]}" "${simulate[@]}" >/dev/null 2>&1 || {
        apt+=(-o "Dir::State::lists=$work/lists")
        "${apt[@]}" update >/dev/null || true
        "${apt[@]}" "${simulate[@]}"
      }
    }
  } </dev/null >"$work/log" 2>&1 ||
    echo "uninstallable $(grep -E '^ |^E: |^W: Failed|^dpkg-deb|not found' "$work/log" | tail -n 20 | tr -s ' \n' ' ' |
      sed 's/^ //; s/ $//' | grep . || echo 'no reason given')"
)

# probe UNIT...: prints one fact a line, as KIND VALUE.
probe() {
  local item found
  echo
  [ -z "${claim:-}" ] || claim_lease "$claim"
  [ ! -e $state/revision ] || echo "revision $(<$state/revision)"
  echo "hostname $HOSTNAME"
  echo "cores $(nproc)"
  echo "architecture $(dpkg --print-architecture)"
  if [ -d /run/systemd/system ]; then
    echo installed systemd
    running "${servers[@]}" "${clients[@]}" "${others[@]}" | sed 's/^/running /'
    units_in active,reloading "${servers[@]}" "${clients[@]}" "${others[@]}" | sed 's/^/active /'
    printf '%s\n' "$@" /etc/systemd/system/cantle.target.wants/* | sed 's|.*/||; s/[.]service$//' | sort -u | while read -r item; do
      echo "$(systemctl is-enabled "$item" 2>/dev/null) $item"
    done
  fi
  if command -v partd >/dev/null; then
    echo installed cantle
    [[ $(zkctl deploy --help 2>&1) == *--plaintext-zookeeper* ]] || echo lacks zookeeper-tls
  fi
  probe_zookeeper
  if [ -e /etc/cantle/host.key ]; then echo installed key; fi
  if [ -s $state/package ] && read -r item found <$state/package && [ "$found" = "$(version cantle)" ]; then
    echo "package $item"
  else
    item=''
  fi
  if [ -n "${package_control:-}" ] && [ "$item" != "${package_hash:?}" ]; then probe_package; fi
  for item in "$state"/pending/*; do echo "pending ${item##*/}"; done
  if is_embedded; then echo pending embedded; fi
  probe_files
  awk '$4 == "0A" { sub(/.*:/, "0x", $2); print $2 }' /proc/net/tcp* | xargs -r printf 'listening %d\n'
  probe_storage
  probe_names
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

install-zookeeper() { apt_install default-jre-headless libzookeeper-java iproute2 openssl; }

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
    *.env.new)
      program=${1##*/} program=${program%%[-.]*}
      [[ ! $program =~ ^(mdserver|partd|replpush|routegen|splitter|httpgate|respgate|partc)$ ]] ||
        systemd-run -q --pipe --collect -p "EnvironmentFile=$1" -E CANTLE_TRUSTED_NETWORK=true \
          "$program" config --config /dev/null </dev/null
      ;;
  esac
}

reload_units() {
  sync /etc/cantle /etc/systemd/system
  systemctl daemon-reload
  units_in active "${servers[@]}" "${clients[@]}" | each reload
  # A unit that was started from other files may not be able to.
  units_in active cantle-zookeeper.service | each reload || true
  # systemd cannot reload a unit that is still starting, and a server may need the new files to become ready.
  units_in start "${servers[@]}" | each kill --kill-whom main --signal HUP || true
  unmark reload
}

# Until confirm-files or restore-files, $state/trial holds the replaced files, and the names of new files and units.
save-files() {
  [ ! -e $state/pending/trial ] || return 0
  rm -rf $state/trial
  install -d -m 700 $state/trial{,/replaced,/added,/enabled,/started}
  mark trial
}

note_in_trial() {
  local name
  [ -e $state/pending/trial ] || return 0
  for name in "${@:2}"; do touch "$state/trial/$1/$name"; done
}

save_file() {
  [[ -e $state/pending/trial && ! -e $state/trial/replaced/$1 && ! -e $state/trial/added/$1 ]] || return 0
  if [ -e "$2" ]; then
    cp -p "$2" $state/trial/copy
    sync $state/trial/copy
    mv $state/trial/copy "$state/trial/replaced/$1"
  else
    note_in_trial added "$1"
  fi
  sync $state/trial/{replaced,added}
}

confirm-files() {
  unmark trial
  rm -rf $state/trial
}

restore-files() {
  local item path
  mark reload
  for item in "$state"/trial/started/*; do mark "${item##*/}"; done
  # A new server keeps its unit and its own files, because it may already hold data.
  for item in "$state"/trial/enabled/*gate*; do disable "${item##*/}"; done
  for item in "$state"/trial/added/*; do
    set -- "${item##*/}"
    [[ $1 == zoo.* || $1 == *.service || -e $state/trial/enabled/${1%.dropin} ]] ||
      [[ ($1 == zk-peers.auth || $1 == zk.tls) && -e $state/trial/enabled/cantle-zookeeper ]] ||
      rm -f "$(path_of "$1")" "$state/files/$1"
  done
  for item in "$state"/trial/replaced/*; do
    path=$(path_of "${item##*/}")
    touch "$state/files/${item##*/}"
    cp -p "$item" "$path.new"
    sync "$path.new"
    mv "$path.new" "$path"
  done
  reload_units
  confirm-files
}

# install-files NAME...: their contents are in the array `contents`, in base64. "-" deletes a file.
install-files() {
  local name path mode next=0
  mkdir -p $state/files
  for name; do
    path=$(path_of "$name") mode=640
    [[ $path == /etc/cantle/* ]] || mode=644
    rm -f "$path.new"
    if [ "${contents[next]?}" != - ]; then
      printf %s "${contents[next]}" | base64 -d | install -D -m $mode -g cantle /dev/stdin "$path.new"
      check_file "$path.new"
      sync "$path.new"
    fi
    next=$((next + 1))
  done
  mark reload
  if is_embedded && [ -e "/var/lib/cantle/m$number/id" ]; then mark embedded; fi
  for name; do
    path=$(path_of "$name")
    save_file "$name" "$path"
    if [[ $name == *.conf && -e $path ]]; then cp -p "$path" "$path.previous"; fi
    touch "$state/files/$name"
    if [ -e "$path.new" ]; then mv "$path.new" "$path"; else rm -f "$path" "$state/files/$name"; fi
  done
  reload_units
}

revoke-roles() { install-files roles.conf; }

enable_units() {
  local unit directory
  for unit; do
    if [ "$unit" = cantle-zookeeper ]; then note_in_trial started zookeeper; else note_in_trial started cantle; fi
    ! systemctl -q is-enabled "$unit" || continue
    note_in_trial enabled "$unit"
    for directory in "${directories[@]}"; do
      [ "$unit" != "partd@${directory##*/}" ] || install -d -m 750 -o cantle -g cantle "$directory"
    done
  done
  systemctl -q enable "$@"
  systemctl reset-failed "$@" 2>/dev/null || true
}

# Starts units without waiting for them.
launch() {
  enable_units cantle.target "$@"
  systemctl start --no-block cantle.target "$@"
}

status_of() { systemctl show --value -p StatusText "$1"; }

# A unit can wait without a limit, so the deploy's timeout reports what for.
start_or_explain() {
  starting=("$@")
  trap 'for unit in "${starting[@]}"; do status_of "$unit" | sed "/^waiting/!d; s/^/$unit is /"; done >&2; exit 1' TERM
  systemctl start "$@" || { journalctl --no-pager -q -o cat -n 10 "${@/#/--unit=}" >&2; return 1; }
  trap - TERM
}

start() {
  local unit
  enable_units "$@"
  # One that waits for an address has done no work yet, and may have been started with a wrong setting.
  for unit; do
    if [[ $(status_of "$unit") =~ ^waiting\ for\ [^\ ]+:[0-9]+: ]]; then systemctl stop "$unit"; fi
  done
  start_or_explain "$@"
  # The job counts as overdue until its first backup.
  if [[ $* =~ (partc-backup@[a-z0-9]+)[.]timer ]]; then systemctl start --no-block "${BASH_REMATCH[1]}"; fi
}

disable() { systemctl -q disable --now "$@"; }

# They may have become ready since the probe.
stop-unready() {
  local unit
  for unit; do
    if [ "$unit" = cantle-zookeeper ]; then zookeeper_serves; else systemctl -q is-active "$unit"; fi || systemctl stop "$unit"
  done
}

restart-unregistered() { [ $# = 0 ] || systemctl restart --no-block "$@"; }

# Gateways drain while the servers still run.
stop_cantle() {
  running "${clients[@]}" | each stop
  running "${servers[@]}" | each stop
}

# restart [cantle] [zookeeper]
restart() {
  local first=() last=()
  note_in_trial started "$@"
  if [[ $* == *cantle* ]]; then
    mapfile -t first < <(running "${servers[@]}")
    mapfile -t last < <(running "${clients[@]}")
    stop_cantle
  fi
  if [[ $* == *zookeeper* ]]; then
    systemctl restart cantle-zookeeper
    await-zookeeper
  fi
  unmark "$@"
  [ ${#first[@]} = 0 ] || systemctl reset-failed "${first[@]}" 2>/dev/null || true
  [ ${#first[@]} = 0 ] || start_or_explain "${first[@]}"
  [ ${#last[@]} = 0 ] || start_or_explain "${last[@]}"
}

retire() {
  stop_cantle
  running "${others[@]}" | each stop
  rm -f /etc/systemd/system/{cantle.target.wants/*,*.wants/cantle-zookeeper.service,*.wants/partc-backup@*.timer}
  rm -rf /etc/cantle/{host.key,zk.auth,zk-peers.auth,zoo.address,zoo.mount} $state/{pending,trial,revision}
  systemctl daemon-reload
}

# The message explains a timeout. cat takes the SIGPIPE if zkctl has gone.
await-zookeeper() {
  echo "waiting for ZooKeeper; check ports 2888 and 3888, and journalctl -u cantle-zookeeper;" \
    "if its data is damaged, pass --reset-zookeeper $address" | cat >&2 || true
  until zookeeper_serves; do sleep 0.5; done
}

# The last data that was set aside is kept for inspection.
empty_zookeeper() {
  [ ! -e /etc/systemd/system/cantle-zookeeper.service ] || disable cantle-zookeeper
  [ -d "$zookeeper" ] || return 0
  rm -rf "$zookeeper.old"
  mv "$zookeeper" "$zookeeper.old"
}

# The password goes through a pipe, so that no process has it as an argument.
reconfigure() (
  keys=$(mktemp -p /run)
  trap 'rm "$keys"' EXIT
  cat /etc/cantle/host.{key,pem} >"$keys"
  options=(-Dorg.slf4j.simpleLogger.defaultLogLevel=off)
  [[ ${ensemble:?} != zks://* ]] ||
    options+=(-Dzookeeper.{client.secure=true,clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty}
      -Dzookeeper.ssl.{keyStore.location="$keys",trustStore.location=/etc/cantle/ca.pem,{key,trust}Store.type=PEM}
      -Dzookeeper.ssl.{protocol=TLSv1.3,ciphersuites=TLS_AES_128_GCM_SHA256})
  jars=$(printf '/usr/share/java/%s.jar:' zookeeper slf4j-simple commons-cli \
    netty-{codec,resolver,transport-native-unix-common})
  for _ in 1 2 3 4 5; do
    if printf 'addauth digest %s\nreconfig %s\n' "${credentials:?}" "$*" |
      java "${options[@]}" -cp "${jars%:}" org.apache.zookeeper.ZooKeeperMain -server "${ensemble#*//}" \
        -waitforconnection | grep 'Committed new configuration'; then return; fi
    sleep 2
  done
  echo "ZooKeeper did not confirm reconfig $*; check that its other members run" >&2
  return 1
)

# The server starts with the current members and itself, so that it cannot form a majority with another new one.
join-zookeeper() {
  empty_zookeeper
  install -d -m 750 -o cantle -g cantle "$zookeeper"
  printf '%s\n' "${members[@]:?}" "${member:?}" | install -m 640 -o cantle -g cantle /dev/stdin "$zookeeper/zoo.cfg"
  start cantle-zookeeper
  # A member with a higher ID answers only the servers in its configuration.
  if printf '%s\n' "${members[@]}" | awk -F '[.=]' -v own="$number" '$2 > own { exit 1 }'; then await-zookeeper; fi
  reconfigure -add "$member"
  await-zookeeper
}

remove-zookeeper-member() { reconfigure -remove "$1"; }

# zoo.sh decides from the member's own line whether port 2181 requires TLS.
bind-zookeeper() {
  reconfigure -add "$member"
  until grep -qs "^server[.]$number=.*:${member##*:}\$" "$(zookeeper_members)"; do sleep 0.2; done
  restart zookeeper
}

# It cannot serve while its peers have expired certificates, and their turn comes next.
load-zookeeper-certificates() {
  systemctl restart cantle-zookeeper
  local deadline=$((SECONDS + 60))
  until zookeeper_serves || ((SECONDS > deadline)); do sleep 0.5; done
}

# take_inventory DIRECTORY FILE
take_inventory() {
  local id=${1##*/} index=''
  if [[ $id == p* ]]; then
    index=$(systemd-run -q --pipe -p "$(systemctl show -p Environment "partd@$id")" -p "EnvironmentFile=-/etc/cantle/partd-$id.env" \
      partd config -o tsv </dev/null | awk -F '\t' '$1 == "index-dir" { print $2 }')
  fi
  rm -f "$2"
  (umask 077 && zkctl inventory "$1" "$2" ${index:+--index-dir "$index"})
}

migrate-to-zookeeper() {
  local directory
  await-zookeeper
  stop_cantle
  if ! zkctl cat "nodes/info/m$number" >/dev/null 2>&1 || ! zkctl cat format >/dev/null 2>&1; then
    for directory in "${directories[@]}"; do
      [ ! -e "$directory/id" ] || take_inventory "$directory" "$state/inventory.${directory##*/}"
    done
    zkctl rebuild "$state"/inventory.*
  fi
  zkctl acl secure
  rm -f "$state"/inventory.*
  unmark embedded cantle
  systemctl stop cantle.target
}

begin-rebuild() {
  stop_cantle
  empty_zookeeper
  unmark cantle zookeeper trial
  mark rebuild
}

# A reboot may have started the servers again.
print-inventory() {
  stop_cantle >&2
  take_inventory "$1" $state/inventory
  printf '\ninventory %s\n' "$(base64 -w0 $state/inventory)"
  rm $state/inventory
}

end-rebuild() { unmark rebuild; }

print-files() {
  local item
  echo
  [ ! -e $state/revision ] || echo "revision $(base64 -w0 $state/revision)"
  for item in "$state"/files/* /etc/cantle/{cantle.conf,roles.conf,ca.pem,host.pem,host.key,zk.auth,zoo.cfg}; do
    set -- "${item##*/}" "$(path_of "${item##*/}")"
    [ ! -f "$2" ] || echo "$1 $(base64 -w0 "$2")"
  done
}

[ -z "${revision:-}" ] || begin_change "$revision"
