#!/bin/bash
# image.sh ARCHIVE IMAGE VERSION: builds a container image from the archive of `make dist`, and saves it as the file IMAGE.
# Its base is the essential part of this machine's Debian release, from the mirrors that apt uses.
set -euo pipefail
archive=$1 image=$2 version=$3

die() {
  echo "image: $*" >&2
  exit 1
}

builder=$(command -v buildah || command -v podman) || die "install buildah or podman"
context=$(mktemp -d)
trap 'rm -rf --one-file-system "$context"' EXIT

release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
# shellcheck disable=SC2016  # apt expands these
mirrors=$(apt-get indextargets --format 'deb $(REPO_URI) $(CODENAME) main' 'Origin: Debian' |
  grep -E " $release(-security|-updates)? " | sort -u) || die "apt knows no mirror of Debian $release; run apt-get update on Debian"
proxy=''
eval "$(apt-config shell proxy Acquire::http::Proxy)"
# cantle-local needs awk and, for --tls, openssl. A mirror's address can hold a password, so the image does not keep it.
# shellcheck disable=SC2016  # the hooks get the root as $1
http_proxy=${proxy:-${http_proxy:-}} mmdebstrap --quiet --variant=essential --include=mawk,openssl \
  --customize-hook='chroot "$1" sh -c "echo cantle:x:10001:10001::/var/lib/cantle:/bin/false >>/etc/passwd"' \
  --customize-hook='chroot "$1" sh -c "echo cantle:x:10001: >>/etc/group && install -d -o cantle -g cantle /var/lib/cantle"' \
  --customize-hook='cd "$1" && rm -rf etc/apt/sources.list* etc/hostname etc/resolv.conf usr/share/locale/* usr/share/man/*' \
  "$release" "$context/base.tar" - <<<"$mirrors"

mkdir "$context/cantle"
tar -xpzf "$archive" -C "$context/cantle" --strip-components 1
# Only Docker's variant of the image format has a field for the health check.
rm -f "$image"
"$builder" build --quiet --format docker --layers=false --file "${0%/*}/Containerfile" \
  --label "org.opencontainers.image.version=$version" --tag "docker-archive:$context/image.tar:localhost/cantle:$version" "$context" >/dev/null
mv "$context/image.tar" "$image"
realpath "$image"
