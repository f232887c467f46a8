#!/bin/bash
# Measures a backup to an rclone remote, and the delay of instants while a large archive is listed and pruned.
#
#   [MIB=1024] [SEGMENTS=60000] [KINDS='local remote'] test/bench/remote_storage.sh
#
# The remote is an rclone server on loopback. To use another, set RCLONE_CONFIG and REMOTE=NAME:PATH, an empty folder.
#
# It backs up 1 GiB of random data to rclone's WebDAV server on loopback; memory is the sum for partc and rclone. It
# then archives an instant every 2 s while 60,000 generated segments are listed and pruned, locally and on rclone's SFTP
# server, and reports the longest time between two instants.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
. "$(dirname "$0")/lib.bash"
# shellcheck source=test/lib/rclone.bash
. "$here/../lib/rclone.bash"
mib=${MIB:-1024} segments=${SEGMENTS:-60000} interval_ms=2000
export TMPDIR=$work

# measure COMMAND...: prints the milliseconds, and the highest sum of peak KiB of the process and its children.
measure() {
  /usr/bin/python3 - "$@" <<'END'
import pathlib, re, subprocess, sys, time
def peak(pid):
    try:
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        own = re.findall(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())
    except OSError:
        return 0
    return sum(map(int, own)) + sum(map(peak, children))
began, highest = time.monotonic(), 0
process = subprocess.Popen(sys.argv[1:], stdout=subprocess.DEVNULL)
while process.poll() is None:
    highest = max(highest, peak(process.pid))
    time.sleep(0.02)
print(round((time.monotonic() - began) * 1000), highest)
sys.exit(process.returncode or highest == 0)
END
}

compare_backups() {
  local here_ms copy_ms there
  zkctl table create big --replication quorum --replicas 1 >/dev/null
  # Base64 compresses back to the size of its input.
  head -c "${mib}M" /dev/urandom | base64 -w 8000 | awk '{ printf "k%015d\t%s\n", NR, $0 }' |
    partc load big - --format tsv --timeout 60s >/dev/null
  partc backup big "$work/warm" >/dev/null
  rm -r "$work/warm"
  here_ms=$(measure partc backup big "$work/big")
  copy_ms=$(measure rclone copy "$work/big" "$remote/copied")
  rm -r "$work/big"
  rclone purge "$remote/copied"
  there=$(measure partc backup big "rclone:$remote/big")
  partc backup --verify "rclone:$remote/big" >/dev/null
  rclone purge "$remote/big"
  report "$mib MiB: remote ms / (local + copy)" "${there% *}" $((${here_ms% *} + ${copy_ms% *})) max 1.5
  report "with rclone: peak KiB / 200 MiB" "${there#* }" 204800 max 1
  zkctl table drop big --accept-loss >/dev/null
}

# await_segment FOLDER NUMBER yes|no
await_segment() {
  local found deadline=$((SECONDS + 3600))
  while kill -0 "$archiver" && ((SECONDS < deadline)); do
    found=$(printf '%06d.segment\n' "$2" | rclone lsf "$1" --files-from-raw - --no-traverse)
    [ "${found:+yes}" != "${3#no}" ] || return 0
    sleep 2
  done
  return 1
}
stop() { kill "$1" && { wait "$1" || true; }; }

# longest_gaps KIND
longest_gaps() {
  local seed=$work/$1 folder=$work/$1 dir=$work/$1 archiver writer listed pin
  partc archive "$seed" log --once >/dev/null
  "$here/../lib/segments.py" extend "$seed" "$segments"
  partc archive "$seed" log --once --backup-every 0s --keep 1000d >/dev/null
  if [ "$1" = remote ]; then
    folder=$remote/log dir=rclone:$remote/log
    if [ -z "${REMOTE:-}" ]; then
      mv "$seed" "$work/objects/bench/log"
      stop "$REMOTE_PID"
      serve_remote "$work" sftp # rclone limits the rate of WebDAV requests
    else
      rclone move "$seed" "$folder" --transfers 16
    fi
  fi
  while sleep 0.5; do partc incr log n >/dev/null; done &
  writer=$!
  # A pin holds off the pruning until the listing is done.
  pin=$folder/.restore-1-$((EPOCHSECONDS * 1000))-0
  rclone touch "$pin"
  partc archive "$dir" log --interval "${interval_ms}ms" --keep 20s &
  archiver=$!
  await_segment "$folder" $((segments + 2)) yes
  listed=$(measure partc archive "$dir" --list)
  rclone deletefile "$pin"
  await_segment "$folder" "$segments" no
  sleep $((3 * interval_ms / 1000))
  stop "$archiver"
  stop "$writer"
  rclone copy "$folder" "$work/$1.left" --include '*.segment'
  report "$1: ms to list / segments" "${listed% *}" "$segments"
  report "$1: longest gap, ms / interval" "$("$here/../lib/segments.py" gap "$work/$1.left" $((segments + 2)))" \
    "$interval_ms" max 1.5
}

[ -n "${REMOTE:-}" ] || serve_remote "$work" webdav
remote=${REMOTE:-store:bench}
rclone mkdir "$remote"
up --servers 1
((mib == 0)) || compare_backups
zkctl table create log --replication quorum --replicas 1 >/dev/null
for kind in ${KINDS-local remote}; do longest_gaps "$kind"; done
exit "$missed"
