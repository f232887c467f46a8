#!/bin/bash
# Runs a command beside a moderate CPU and fsync load, to expose races. Exits with the command's status.
#
#   test/lib/with_load.sh COMMAND...
#
#   LOAD_CPUS      busy loops (default: one per two cores)
#   LOAD_WRITERS   loops that sync 16 writes of 64 KiB to a file in TMPDIR, then pause for 0.1 s (default 1)
#   LOAD_SECONDS   time limit for the load (default 7200); it also ends if this script is killed
set -euo pipefail
[ $# -gt 0 ] || { echo "usage: $0 COMMAND..." >&2 && exit 64; }

dir=$(mktemp -d -t cantle-load.XXXXXX)
: >"$dir/running"
trap 'rm -f "$dir/running"; wait; rm -rf "$dir"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

repeat() {
  while [ -e "$dir/running" ] && ((SECONDS < ${LOAD_SECONDS:-7200})) && kill -0 $$ 2>/dev/null; do "$@"; done
}
spin() { for ((n = 0; n < 10000; n++)); do :; done; }
sync_writes() {
  dd if=/dev/zero of="$1" bs=64K count=16 oflag=sync status=none
  sleep 0.1
}

cpus=${LOAD_CPUS:-$((($(nproc) + 1) / 2))}
for ((i = 0; i < cpus; i++)); do repeat spin & done
for ((i = 0; i < ${LOAD_WRITERS:-1}; i++)); do repeat sync_writes "$dir/$i" & done
"$@"
