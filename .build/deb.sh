#!/bin/bash
# deb.sh DIR VERSION: builds Debian packages in DIR from the files installed in DIR/source/stage.
# DEBFULLNAME and DEBEMAIL name the maintainer. The default address is a placeholder.
set -euo pipefail
umask 022
maintainer="${DEBFULLNAME:-cantle maintainers} <${DEBEMAIL:-cantle@example.org}>"
cp -r "$(dirname "$0")/debian" "$1/source"
cp "$(dirname "$0")"/{bundle.sh,pending_updates.sh,NOTICE.*} "$1/source"
cd "$1/source"
control=$(<debian/control)
printf '%s\n' "${control/@MAINTAINER@/"$maintainer"}" >debian/control
cat >debian/changelog <<END
cantle ($2) unstable; urgency=medium

  * Package cantle $2. See cantle-upgrade(7) before upgrading a cluster.

 -- $maintainer  $(date -R -d "@${SOURCE_DATE_EPOCH:-$EPOCHSECONDS}")
END
env -u MAKEFLAGS -u MAKELEVEL dpkg-buildpackage --build=binary --no-sign --no-pre-clean >../build.log
cd ..
rm -r source
ls "$PWD"/*.deb
