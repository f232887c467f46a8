#!/bin/bash
# bundle.sh PATTERN LIBRARIES NOTICES FILE...: gives programs or shared libraries private copies of what they load.
# The libraries whose names match the glob PATTERN go to the directory LIBRARIES, where each FILE finds them by a relative
# path. Their licence notices, and those of the header-only and static libraries, go to the directory NOTICES.
set -euo pipefail
shopt -s extglob
pattern=$1 libraries=$2 notices=$3
shift 3
sources=(/usr/include/{CLI/CLI.hpp,msgpack.hpp,rapidjson/document.h,boost/crc.hpp,absl/base/config.h})
mkdir -p "$libraries" "$notices"

die() {
  echo "bundle: $*" >&2
  exit 1
}

for file; do
  [ "$(head -c 2 "$file")" != '#!' ] || continue
  [ "${file##*/}" != respgate ] || sources+=(/usr/include/lua5.1/lua.h)
  loaded=$(ldd "$file")
  while read -r name arrow path _; do
    # shellcheck disable=SC2053  # a glob
    [[ $arrow == '=>' && $name == $pattern && ! -e $libraries/$name ]] || continue
    [ -f "$path" ] || die "$file needs $name, which is not installed; run make deps"
    install --strip -m 644 "$path" "$libraries/$name"
    # shellcheck disable=SC2016  # the loader expands this
    patchelf --set-rpath '$ORIGIN' "$libraries/$name"
    [[ $name == lib@(stdc++|gcc_s).* ]] || sources+=("$(realpath "$path")")
  done <<<"$loaded"
  patchelf --set-rpath "\$ORIGIN/$(realpath --relative-to "${file%/*}" "$libraries")" "$file"
done

# dpkg knows some files by their path without /usr.
sources=("${sources[@]#/usr}")
owners=$(dpkg-query -S "${sources[@]/#/*}") ||
  die "cannot find every library's licence notice; build on Debian, with the libraries that make deps installs"
mapfile -t packages < <(grep -oP '^[^ ]+(?=: /)' <<<"$owners" | sort -u)
for package in "${packages[@]%:*}"; do install -m 644 "/usr/share/doc/$package/copyright" "$notices/$package"; done
# The Apache licence requires this file, which Debian's package lacks.
install -m 644 "$(dirname "$0")/NOTICE.zookeeper" "$notices"
# GCC is not a Debian package.
sed "s/@VERSION@/$(g++ -dumpfullversion)/" "$(dirname "$0")/NOTICE.gcc" >"$notices/NOTICE.gcc"
"$(dirname "$0")/pending_updates.sh" "${packages[@]}"
{
  echo "cantle includes code from these Debian packages. Each has its notice in this directory."
  echo "To get the source code, run apt-get source with the name and version in the second column."
  echo
  dpkg-query -W -f '${Package;-32}${source:Package}=${source:Version}\n' "${packages[@]}"
} >"$notices/README"
