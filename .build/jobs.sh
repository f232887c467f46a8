#!/bin/bash
# jobs.sh [ROOT]: prints how many compilers to run at once: one per core, as far as memory and cgroup limits allow.
# ROOT is the directory that holds proc and sys.
set -eu
readonly COMPILER_BYTES=$((22 * 2 ** 30 / 10))
root=${1:-}
bytes=$(($(awk '$1 == "MemTotal:" { print $2 }' "$root/proc/meminfo") * 1024))

# The limit of any ancestor applies too. In a container, only the top of the path may exist.
while IFS=: read -r _ controllers path; do
  case ,$controllers, in
    ,,) top=$root/sys/fs/cgroup file=memory.max ;;
    *,memory,*) top=$root/sys/fs/cgroup/memory file=memory.limit_in_bytes ;;
    *) continue ;;
  esac
  path+=/
  while [[ $path == */* ]]; do
    path=${path%/*}
    limit=$(cat "$top$path/$file" 2>/dev/null) || continue
    if [[ $limit != max ]] && ((limit < bytes)); then bytes=$limit; fi
  done
done < <(cat "$root/proc/self/cgroup" 2>/dev/null)

cores=$(nproc) fit=$((bytes / COMPILER_BYTES))
echo $((fit < 1 ? 1 : fit < cores ? fit : cores))
