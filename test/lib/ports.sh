# shellcheck shell=bash
# free_port [COUNT]: prints the first of COUNT consecutive TCP ports (default 1) that no socket uses.
#
# The ports lie below those of cantle-local and below the kernel's ephemeral range. All tests of a user share one
# cursor, so a port is not handed out again until the range wraps around, even if its server has yet to start.
free_port() (
  local count=${1:-1} first=4096 size=6144 dir=/tmp/cantle-test-ports.$UID
  local used cursor hex tries found=0
  mkdir -p "$dir" && [ -O "$dir" ] && exec 9>"$dir/lock" && flock 9 || exit
  { read -r cursor <"$dir/cursor"; } 2>/dev/null || cursor=0
  used=$(cat /proc/net/tcp* | awk '{ printf "%s ", $2 }')
  for ((tries = 0; tries < size && found < count; tries++, cursor++)); do
    if ((cursor >= size)); then cursor=0 found=0; fi
    printf -v hex ':%04X ' $((first + cursor))
    if [[ $used == *"$hex"* ]]; then found=0; else found=$((found + 1)); fi
  done
  ((found == count)) || { echo "free_port: no $count consecutive ports are free" >&2 && exit 1; }
  echo "$cursor" >"$dir/cursor"
  echo $((first + cursor - count))
)
