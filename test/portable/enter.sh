#!/bin/bash
# enter.sh ROOT COMMAND...: runs the command as PID 1 of ROOT, with a clean environment and a random host name.
# It shares the caller's network. BIND=OUTSIDE:INSIDE mounts a directory. Killing this script ends all its processes.
set -euo pipefail
if [ $$ != 1 ]; then exec unshare --mount --pid --ipc --uts --kill-child "$0" "$@"; fi

mount --bind "$1" "$1"
cd "$1"
mount -t proc proc proc
mount --rbind /sys sys
mount --rbind /dev dev
mount -t tmpfs tmpfs dev/shm
if grep -qs '^13' etc/debian_version; then mount -t tmpfs tmpfs tmp; fi # as its systemd does
[ -z "${BIND:-}" ] || mount --bind "${BIND%:*}" ".${BIND##*:}"
hostname "host-$RANDOM"
echo "127.0.0.1 localhost $(hostname)" >etc/hosts
# Without the move, the kernel would refuse to create user namespaces after chroot.
mount --no-mtab --move . /
exec chroot . env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin "${@:2}"
