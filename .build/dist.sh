#!/bin/bash
# dist.sh STAGE ARCHIVE: writes the relocatable archive NAME.tar.gz from the files installed in STAGE with the prefix /usr/local.
set -euo pipefail
stage=$1 archive=$2 name=$(basename "$2" .tar.gz)
top=$stage/$name doc=$stage/$name/share/doc/cantle

# The systemd units are left out, because they need a fixed path.
mkdir -p "$top/lib"
mv "$stage"/usr/local/{bin,include,share} "$top"
mv "$stage"/usr/local/lib/{cantle,libcantle.so*,pkgconfig} "$top/lib"
# The run path lets a program find the library without LD_LIBRARY_PATH.
# shellcheck disable=SC2016  # pkg-config expands these
sed -i 's|=/usr/local|=${pcfiledir}/../..|; /^Libs:/s/$/ -Wl,-rpath,${libdir}/' "$top/lib/pkgconfig/cantle.pc"
install -D -m 644 -t "$doc" README.md .build/debian/copyright
install -D -m 644 -t "$doc/examples" "$stage"/etc/cantle/*
.build/bundle_library.sh "$top"/lib/libcantle.so.* "$top/lib/cantle" "$doc/licenses"
# The programs take only glibc from the host. They load or contain all of libcantle's dependencies, so their list of notices is complete.
.build/bundle.sh '!(libc|libm|libdl|libpthread|librt|libresolv).so*' "$top/lib/cantle" "$doc/licenses" "$top"/bin/*
# Debian's notices refer to these texts.
cp -rL /usr/share/common-licenses "$doc/licenses"

tar -C "$stage" --sort=name --owner=0 --group=0 --numeric-owner --mode=u+rw,go=rX \
  --mtime="@${SOURCE_DATE_EPOCH:-$EPOCHSECONDS}" -czf "$archive.new" "$name"
mv "$archive.new" "$archive"
glibc=$(grep -aohP 'GLIBC_\K2\.[0-9]+' "$top"/bin/* "$top"/lib/{cantle/*,libcantle.so} | sort -V | tail -n 1)
rm -r "$stage"
echo "$PWD/$archive (needs glibc $glibc or later)"
