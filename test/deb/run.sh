#!/bin/bash
# run.sh DIR [TEST...]: checks the packages in DIR with lintian, then boots a copy of a clean Debian root without a
# network for each test: guest (one host), and the others in the last lines (several). Needs root.
# DEB_ROOT names the cached clean root, and DEB_CODENAME its release. DEB_TRIXIE_ROOT is that of the Debian 13 host.
# Run one at a time: without systemd on this machine, the containers of two runs would share their cgroups.
# DEB_LINT=0 skips lintian. DEB_LAST and DEB_090 name the cantle packages of the last release and of 0.9.0, which are
# otherwise built from git.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
# shellcheck source=test/compat/releases.bash
source "$here/../compat/releases.bash"
packages=$(realpath "$1")
clean=$(realpath -m "${DEB_ROOT:-build/deb-root}")
trixie=$(realpath -m "${DEB_TRIXIE_ROOT:-build/roots/trixie-systemd}")
[ "$EUID" = 0 ] || { echo "run make test-deb as root" >&2; exit 1; }

[ "${DEB_LINT:-1}" = 0 ] || lintian --allow-root --fail-on error "$packages"/*.changes
"$here/root.sh" "$clean" "${DEB_CODENAME:-}"
root=$(mktemp -d "$packages/root.XXXXXX")
trap 'rm -rf --one-file-system "$root"' EXIT

# in_root DIR COMMAND...: only these commands use the network.
in_root() {
  # shellcheck disable=SC2016  # the inner shell expands this
  DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork sh -c 'mount -t proc proc "$1/proc" && chroot "$@"' sh "$@"
}

# prepare_image ROOT: the hosts' image, ROOT-hosts, has everything but cantle and ZooKeeper, which zkctl deploy installs.
prepare_image() {
  local needs image=$1-hosts
  [ -d "$image" ] || { cp -aT "$1" "$image.new"; mv "$image.new" "$image"; }
  needs="$(dpkg-deb -f "$packages"/cantle_*.deb Depends), default-jre-headless, libzookeeper-java, openssh-server, sudo"
  needs+=", iproute2, systemd-container, haproxy, python3-redis, tcpdump, curl, redis-tools"
  ! grep -qsxF "$needs" "$image/needs" || return 0
  in_root "$image" apt-get -qq update
  in_root "$image" apt-get -qq satisfy --no-install-recommends "$needs"
  in_root "$image" dpkg --purge libzookeeper-java
  in_root "$image" apt-get -qq install --download-only --no-install-recommends libzookeeper-java
  systemctl -q --root "$image" disable haproxy apt-daily.timer apt-daily-upgrade.timer
  : >"$image/etc/machine-id"
  echo "$needs" >"$image/needs"
}

# package_of COMMIT [VARIABLE=VALUE...]: builds that commit's package in this environment, and prints its path.
package_of() {
  local tree=build/compat/$1-deb
  if ! compgen -G "$tree/build/release/deb/cantle_*.deb" >/dev/null; then
    mkdir -p "$tree"
    git archive "$1" | tar -x -C "$tree"
    env -u MAKEFLAGS "${@:2}" make -C "$tree" deb DEB_COMPRESS='-Zgzip -z1' >&2
  fi
  echo "$tree"/build/release/deb/cantle_*.deb
}

# That release was written for Debian's compiler and runtime, and installs its own dependencies.
package_090() {
  package_of f05d089f PATH="/usr/bin:$PATH" LD_LIBRARY_PATH="/lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH)"
}

run_test() {
  local options=(--quiet --register=no --link-journal=no --private-network --console=read-only --directory "$root")
  [ -d /run/systemd/system ] || options+=(--keep-unit)
  rm -rf --one-file-system "$root"
  if [ "$1" = guest ]; then
    cp -a "$clean" "$root"
  else
    prepare_image "$clean" >"$packages/image.log"
    cp -a "$clean-hosts" "$root"
    options+=(--bind-ro "$clean-hosts:/image")
  fi
  if [[ $1 =~ ^(boot|encryption|upgrade)$ ]]; then
    "$here/root.sh" "$trixie" trixie
    prepare_image "$trixie" >>"$packages/image.log"
    options+=(--bind-ro "$trixie-hosts:/image-trixie")
  fi
  mkdir "$root/test"
  cp "$packages"/{cantle,libcantle1,libcantle-dev,python3-cantle}_*.deb "$here"/*.{sh,py,service} "$here/../lib/example_config.sh" "$root/test"
  cp -r "$here/../lib/man/examples.bash" "$here/../../man" "$root/test"
  [[ ! $1 =~ ^upgrade(_by_hand)?$ ]] || cp "${DEB_LAST:-$(package_of "$LAST_RELEASE")}" "$root/test/last.deb"
  [ "$1" != upgrade ] || cp "${DEB_090:-$(package_090)}" "$root/test/old.deb"
  [ "$1" != guest ] ||
    in_root "$root" sh -c 'apt-get -qq update &&
      apt-get -qq install --download-only --no-install-recommends /test/*.deb openssl rclone gcc libc6-dev pkgconf python3-pytest'

  cat >"$root/etc/systemd/system/guest.service" <<END
[Unit]
Wants=dbus.service
After=dbus.service
SuccessAction=poweroff
FailureAction=poweroff
[Service]
ExecStart=/test/$1.sh
StandardOutput=file:/test/log
END
  timeout 3600 systemd-nspawn "${options[@]}" --boot systemd.unit=guest.service >"$packages/console.log" || true
  cp "$root/test/log" "$packages/$1.log"
  if [ ! -e "$root/test/passed" ]; then
    tail -n 100 "$packages/$1.log"
    echo "test-deb: failed; see $packages/$1.log" >&2
    exit 1
  fi
  grep -a '^ok' "$packages/$1.log"
}

shift
[ $# -gt 0 ] || set -- guest manual deploy grow faults secrets boot encryption upgrade upgrade_by_hand upgrade_070
for name; do run_test "$name"; done
echo "test-deb: ok"
