#!/bin/bash
# Layering: every room of lib includes only the rooms that it leans on (lib/README.md), and the pure
# rooms (base excepted) touch no file, socket, clock or thread. Prints each offence; exit 1 if any.
set -euo pipefail
cd "$(dirname "$0")/../.."

allowed() {
  case $1 in
    base) echo "base" ;;
    model) echo "model base" ;;
    wire) echo "wire model base" ;;
    io) echo "io base" ;;
    http) echo "http io base" ;;
    rpc) echo "rpc io wire model base" ;;
    coord) echo "coord io model base" ;;
    store) echo "store wire model base" ;;
    proto) echo "proto model base" ;;
    route) echo "route model base" ;;
    redis) echo "redis model base" ;;
    meta) echo "meta store coord wire io proto route model base" ;;
    host) echo "host store coord wire io model base" ;;
    daemon) echo "daemon coord rpc wire io model base" ;;
    metrics) echo "metrics http daemon rpc io model base" ;;
    client) echo "client daemon coord rpc wire io proto redis route model base" ;;
    api) echo "api client coord rpc io model base" ;;
    *) echo "" ;;
  esac
}

bad=0
for room in lib/*/; do
  room=$(basename "$room")
  ok=$(allowed "$room")
  if [ -z "$ok" ]; then
    echo "lib/$room: a room that test/lint/layers.sh does not know"
    bad=1
    continue
  fi
  while IFS=: read -r file line text; do
    other=${text#*/} other=${other%%/*}
    if [[ " $ok " != *" $other "* ]]; then
      echo "$file:$line: lib/$room must not lean on lib/$other"
      bad=1
    fi
  done < <(grep -nE '^#include "lib/' -r "lib/$room" --include='*.h' --include='*.cc' || true)
done

# The folders of lib/proto and lib/store, and the sibling folders that each may include.
declare -A siblings=(
  [proto/metadata]='' [proto/quorum]='' [proto/push]='' [proto/reshape]='' [proto/txn]='' [proto/watch]=''
  [store/disk]='' [store/index]='disk' [store/journal]='disk index'
)
for path in lib/proto/* lib/store/*; do
  folder=${path#lib/}
  if [ ! -v "siblings[$folder]" ]; then
    echo "$path: move it into one of the folders that test/lint/layers.sh lists, or add it there"
    bad=1
  elif grep -rnP "^#include \"${path%/*}/(?!(${path##*/}|${siblings[$folder]// /|})/)" "$path"; then
    echo "$path may include only these sibling folders: ${siblings[$folder]:-none}"
    bad=1
  fi
done
if grep -rnE '^#include "(cmd|test)/' lib; then
  echo "lib must not include cmd or test"
  bad=1
fi

# Whatever decides is pure: no libuv, LMDB, ZooKeeper, MessagePack, file, socket, clock or thread.
impure='<(uv|lmdb|zookeeper[^>]*|msgpack[^>]*|fcntl|unistd|sys/[a-z]+|netinet/[a-z]+|thread|mutex|condition_variable|future|fstream|iostream|filesystem|time|ctime|pthread)(\.h(pp)?)?>'
mapfile -t logic < <(find cmd -type d -name logic)
for room in lib/{model,proto,redis,route} "${logic[@]}"; do
  if grep -nE "^#include $impure" -r "$room"; then
    echo "$room must be pure: the includes above are not"
    bad=1
  fi
  if grep -nE '(steady_clock|system_clock|high_resolution_clock|SystemClock|SystemRandom|random_device|getenv)\b' -r "$room" --include='*.cc' --include='*.h'; then
    echo "$room must be pure: time and chance come in as inputs"
    bad=1
  fi
done

if grep -rnP '^#include "(?!lib/(base|model|proto|redis|route)/|cmd/.*/logic/)' "${logic[@]}"; then
  echo "a logic folder may include only lib/base, lib/model, lib/proto, lib/redis, lib/route and other logic folders"
  bad=1
fi
# partd's logic folders, and the others that each may include.
declare -A uses=([quorum]=election [txn]=quorum [repair]=push [health]=push)
for path in cmd/partd/*/logic; do
  part=$(cut -d/ -f3 <<<"$path")
  if grep -rnP "^#include \"cmd/partd/(?!($part|${uses[$part]:-})/)" "$path"; then
    echo "$path may include only this other logic folder: ${uses[$part]:-none}"
    bad=1
  fi
done
if grep -rnP '^#include "(?!lib/(base|model|wire|store)/|cmd/partd/engine/)' cmd/partd/engine; then
  echo "cmd/partd/engine may include only lib/base, lib/model, lib/wire and lib/store"
  bad=1
fi

# A module of lib serves at least two programs, directly or through another module.
for path in lib/*/ lib/{proto,store}/*/; do
  [ "$path" != lib/api/ ] || continue
  users=$(grep -rl "^#include \"$path" cmd lib | grep -v "^$path" | cut -d/ -f1-2 | sort -u || true)
  if [[ $users != *lib/* && $users != *$'\n'* ]]; then
    echo "$path is used only by ${users:-tests}: move it there"
    bad=1
  fi
done
if find cmd lib test man -type f -printf '%h\n' | sort | uniq -c | awk '$1 > 45' | grep .; then
  echo "the folders above have more than 45 files: group the files by job"
  bad=1
fi

# Programs share through lib, not through each other.
while IFS=: read -r file line text; do
  mine=${file#*/} mine=${mine%%/*}
  other=${text#*/} other=${other%%/*}
  if [ "$mine" != "$other" ]; then
    echo "$file:$line: cmd/$mine must not lean on cmd/$other"
    bad=1
  fi
done < <(grep -nE '^#include "cmd/' -r cmd --include='*.h' --include='*.cc' || true)
exit $bad
