#!/bin/bash
# pending_updates.sh PACKAGE...: warns on stderr of each installed package for which apt knows a later version.
# Users get no update of a bundled library from their system, so it must be current when it is bundled.
# With REFUSE_OUTDATED=1, it fails if one of them is a security update.
set -euo pipefail
insecure=()

for package; do
  installed=$(dpkg-query -W -f '${Version}' "$package")
  newest=$installed kind=update
  # Lines are "package | version | source". A point release takes in the earlier security updates.
  while IFS='| ' read -r _ version source; do
    dpkg --compare-versions "$version" gt "$installed" || continue
    [[ $source != *-backports* ]] || continue
    if [[ $source == *security* ]]; then kind='security update'; fi
    if dpkg --compare-versions "$version" gt "$newest"; then newest=$version; fi
  done < <(apt-cache madison "$package" | grep 'Packages$')
  [ "$newest" = "$installed" ] ||
    echo "warning: bundling $package $installed, which has a pending $kind ($newest);" \
      "run apt-get install --only-upgrade $package and build again" >&2
  [ "$kind" = update ] || insecure+=("$package")
done

apt-cache policy | grep security >/dev/null ||
  echo "warning: apt has no list of security updates, so the bundled libraries were not checked; run apt-get update" >&2

if [[ ${REFUSE_OUTDATED:-0} == 1 && ${#insecure[@]} != 0 ]]; then
  echo "cannot bundle ${insecure[*]} without the security update; install it, or set REFUSE_OUTDATED=0" >&2
  exit 1
fi
