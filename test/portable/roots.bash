# Clean Debian roots for the tests in this directory. ROOTS is the directory that caches them.
# shellcheck shell=bash

cd "${BASH_SOURCE[0]%/*}/../.." || exit
ROOTS=$(realpath -m "${ROOTS:-build/roots}")

die() {
  echo "${0##*/}: $*" >&2
  exit 1
}

[ "$EUID" = 0 ] || die "this test needs root"
mkdir -p "$ROOTS"
work=$(mktemp -d "$ROOTS/work.XXXXXX")
root=$work/root
# Everything is mounted in a private namespace, so nothing is mounted here.
trap 'rm -rf --one-file-system "$work"' EXIT

# new_root 12|13: makes $root a minimal system of that release, with the ordinary user "user".
new_root() {
  local codename
  case $1 in
    12) codename=bookworm ;;
    13) codename=trixie ;;
    *) die "the Debian release must be 12 or 13, not '$1'" ;;
  esac
  test/deb/root.sh "$ROOTS/$codename" "$codename" ''
  rm -rf --one-file-system "$root"
  cp -a "$ROOTS/$codename" "$root"
  chroot "$root" useradd --create-home --uid 1000 user
}

# in_root SECONDS COMMAND...: runs the command in $root; see enter.sh.
in_root() { timeout --foreground --signal KILL "$1" test/portable/enter.sh "$root" "${@:2}"; }

# install_packages ARGUMENT...: runs apt-get install in $root.
install_packages() {
  cp -L /etc/resolv.conf "$root/etc"
  in_root 1800 sh -c 'apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq install "$@"' sh "$@" >/dev/null
}

# as_user SECONDS SCRIPT [VARIABLE=VALUE...]: runs a script in the user's home directory, and stops at its first failure.
as_user() {
  in_root "$1" setpriv --reuid user --regid user --init-groups \
    env -C /home/user HOME=/home/user USER=user PATH=/usr/local/bin:/usr/bin:/bin "${@:3}" bash -euo pipefail -c "$2"$'\nexit'
}
