#!/bin/bash
# archive.sh ARCHIVE: in minimal roots of Debian 12 and 13, an ordinary user unpacks it and runs the README's first example.
# Then the user builds the C example with the archive's libcantle, and runs it.
# shellcheck disable=SC2016  # the scripts expand their variables inside the root
set -euo pipefail
shopt -s extglob
archive=$(realpath "$1")
# shellcheck source=test/portable/roots.bash
source "${0%/*}/roots.bash"

for release in 12 13; do
  new_root $release
  cp "$archive" "$root/home/user/cantle.tar.gz"
  awk '/^## / { section = $2 } /^```/ { code = !code; next } code && section == "Example"' README.md >"$root/home/user/example.sh"
  as_user 300 'tar -xzf cantle.tar.gz && mv cantle-* "any place" && PATH="$PWD/any place/bin:$PATH" && source example.sh' |
    tee "$work/output"
  for record in '2024-001.*3 apples' '2025-001.*5 pears'; do
    grep -q "$record" "$work/output" || die "Debian $release: the example did not print $record"
  done
  echo "ok: Debian $release runs the README's example"

  # Debian's base system has some of the libraries, which would hide a missing copy.
  as_user 60 'for program in "any place"/bin/*; do "$program" --version; ldd "$program" || true; done 2>&1' >"$work/output"
  ! grep '=>' "$work/output" | grep -vE '/any place/|/lib(c|m|dl|pthread)\.so' || die "these libraries come from the host"
  echo "ok: on Debian $release, every program starts and takes only glibc from the host"

  # The shell splits pkg-config's output at spaces, so this copy has none in its path.
  install_packages --no-install-recommends gcc libc6-dev pkgconf libssl3
  as_user 300 'cp -a "any place" moved
    cc moved/share/doc/cantle/examples/orders.c -o orders $(pkg-config --cflags --libs cantle)
    moved/bin/cantle-local run -- sh -c "./orders \$CANTLE_LOCAL_ENDPOINTS"' \
    PKG_CONFIG_PATH=/home/user/moved/lib/pkgconfig >"$work/output"
  grep -qx 'watch: order/2 pear' "$work/output" || die "Debian $release: the C example printed: $(<"$work/output")"
  echo "ok: Debian $release builds and runs the C example"
done

top="$root/home/user/any place"
! objdump -p "$top"/lib/{cantle/*,libcantle.so} "$top"/bin/!(cantle-local) | grep -E 'GLIBC_2\.(3[7-9]|[4-9][0-9])' ||
  die "the archive needs a glibc after 2.36; build it on Debian 12"
for file in include/cantle/client.h share/{man/man7/cantle.7,cantle/bats/cantle.bash,doc/cantle/{interface.md,examples/orders.cc}} \
  share/doc/cantle/licenses/{README,NOTICE.zookeeper,libssl3,libcli11-dev,libaio1,common-licenses/LGPL-2.1}; do
  [ -s "$top/$file" ] || die "the archive lacks $file"
done
echo "test-dist: ok"
