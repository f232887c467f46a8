#!/bin/bash
# root.sh DIR [CODENAME [PACKAGES]]: creates a minimal Debian root in DIR, unless it is there already.
# PACKAGES are added to it: a list with commas, by default systemd,dbus,jq.
# The mirror, the proxy and the default release are those of this machine's apt.
set -euo pipefail
root=$1 packages=${3-systemd,dbus,jq}
[ ! -d "$root" ] || exit 0

release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
# shellcheck disable=SC2016  # apt expands this
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' "Codename: $release" | sed -n 1p)
: "${mirror:?apt knows no Debian mirror; run apt-get update}"
proxy=''
eval "$(apt-config shell proxy Acquire::http::Proxy)"

rm -rf --one-file-system "$root.new"
mkdir -p "$root.new"
echo "Creating $root; the log is $root.log"
http_proxy=${proxy:-${http_proxy:-}} unshare --mount \
  debootstrap --variant=minbase ${packages:+"--include=$packages"} "${2:-$release}" "$root.new" "$mirror" >"$root.log"
apt-config dump | sed -n '/^Acquire::http.*Proxy/p' >"$root.new/etc/apt/apt.conf.d/proxy"
mv "$root.new" "$root"
