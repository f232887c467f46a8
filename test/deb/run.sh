#!/bin/bash
# run.sh DIR: checks the packages in DIR with lintian, installs them into a copy of a clean Debian root, and boots that
# root without a network to run guest.sh. Needs root. DEB_ROOT names the cached clean root.
# DEB_LINT=0 skips lintian.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
packages=$(realpath "$1")
clean=${DEB_ROOT:-build/deb-root}
[ "$EUID" = 0 ] || { echo "run make test-deb as root" >&2; exit 1; }

[ "${DEB_LINT:-1}" = 0 ] || lintian --allow-root --fail-on error "$packages"/*.changes
"$here/root.sh" "$clean"
root=$(mktemp -d "$packages/root.XXXXXX")
trap 'rm -rf --one-file-system "$root"' EXIT
cp -a "$clean/." "$root"
mkdir "$root/test"
cp "$packages"/{cantle,libcantle0,libcantle-dev}_*.deb "$here"/{guest,secure_install}.sh "$here/../lib/example_config.sh" "$root/test"

container() { timeout 1200 systemd-nspawn --quiet --register=no --link-journal=no --directory "$root" "$@"; }
options=()
[ -d /run/systemd/system ] || options=(--keep-unit)

# Only the download uses the network.
unshare --mount chroot "$root" sh -c 'apt-get -qq update && apt-get -qq install --download-only --no-install-recommends /test/*.deb openssl rclone'

cat >"$root/etc/systemd/system/guest.service" <<'END'
[Unit]
SuccessAction=poweroff
FailureAction=poweroff
[Service]
ExecStart=/test/guest.sh
StandardOutput=file:/test/log
END
container "${options[@]}" --private-network --console=read-only --boot systemd.unit=guest.service >"$packages/boot.log" || true
cp "$root/test/log" "$packages/guest.log"
if [ ! -e "$root/test/passed" ]; then
  tail -n 100 "$packages/guest.log"
  echo "test-deb: failed; see $packages/guest.log" >&2
  exit 1
fi
grep '^ok' "$packages/guest.log"
echo "test-deb: ok"
