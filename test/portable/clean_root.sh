#!/bin/bash
# clean_root.sh 12|13: runs the README's two commands on a clone of HEAD, as a user with sudo in a clean Debian root.
# Only make, sudo and this machine's GCC are installed beforehand. The compiler cache is kept beside the cached roots.
set -euo pipefail
# shellcheck source=test/portable/roots.bash
source "${0%/*}/roots.bash"

new_root "${1:-}"
install_packages make sudo
gcc_prefix=$(realpath "$(dirname "$(g++ -print-libgcc-file-name)")/../../../..")
[ "$gcc_prefix" != /usr ] || die "cannot copy GCC from /usr; put one with its own directory, such as /opt/gcc, first on PATH"
cp -a --parents "$gcc_prefix" "$root"
for tool in gcc g++; do cp -a "$(command -v $tool)" "$root/usr/local/bin"; done
echo "$gcc_prefix/lib" >"$root/etc/ld.so.conf.d/00-gcc.conf"
in_root 60 ldconfig
echo 'user ALL=(ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/user"
git clone --quiet --no-hardlinks . "$root/home/user/cantle"
mkdir -p "$ROOTS/ccache-$1" "$root/home/user/.cache/ccache"
chown -R 1000:1000 "$ROOTS/ccache-$1" "$root/home/user"

for target in demo test; do
  BIND=$ROOTS/ccache-$1:/home/user/.cache/ccache as_user 14400 "cd cantle && make $target" \
    LANG=C.UTF-8 "WERROR=${WERROR:-}" && continue
  rm -rf "$ROOTS/log-$1"
  cp -r "$root/home/user/cantle/build/release/test/log" "$ROOTS/log-$1" 2>/dev/null && echo "The test logs are in $ROOTS/log-$1"
  die "make $target failed on Debian $1"
done
echo "test-clean-root: make demo and make test pass on Debian $1"
