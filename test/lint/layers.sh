#!/bin/bash
# Enforces the include rule of lib/README.md, the purity of the decision logic, and the size limits.
# Prints each violation, and exits with status 1 if there is one.
set -euo pipefail
cd "$(dirname "$0")/../.."

bad=0
problem() {
  echo "$1"
  bad=1
}
search() { grep -rnP --include='*.h' --include='*.cc' "$@"; }

# may_include FOLDER PREFIX [NAME...]: of the folders below PREFIX, FOLDER may include only the named ones.
may_include() {
  local IFS='|'
  if search "^#include \"$2(?!(${*:3})/)" "$1"; then problem "$1 may include only $2(${*:3})"; fi
}

# layers PARENT: reads lines of the form "FOLDER SIBLING...", which list the siblings that each folder may include.
layers() {
  local row path known=' '
  while read -ra row; do
    may_include "$1/${row[0]}" "$1/" "${row[@]}"
    known+="$1/${row[0]}/ "
  done
  for path in "$1"/*/; do
    [[ $known == *" $path "* ]] || problem "$path is not listed in test/lint/layers.sh"
  done
}

layers lib <<'END'
common
store    common
client   common
redis    common
api      common client
gateway  common client
control  common client store redis
design
END
layers lib/common <<'END'
base
model    base
io       base
wire     base model
http     base io
coord    base model io
rpc      base model io wire
daemon   base model io wire rpc coord
metrics  base model io rpc daemon http
END
layers lib/store <<'END'
disk
index    disk
journal  disk index
host     disk index journal
END
layers lib/control <<'END'
model
proto    model
route    model
coord    model
task     coord
meta     model proto route coord
hosts    model proto route coord
cluster  model proto route coord task hosts
copy     model proto route coord cluster
changes  copy
partc    cluster copy changes
zkctl
END
layers lib/control/proto <<'END'
metadata
push
quorum
reshape
END

for path in lib/store/{disk,index,journal}; do may_include "$path" lib/common/ base model wire; done
may_include lib/store/host lib/common/ base model wire io coord
may_include lib/api lib/common/ base model io rpc coord
for path in lib/{client,gateway} lib/control/{cluster,copy,hosts,changes,partc,zkctl}; do
  may_include "$path" lib/common/ base model wire io rpc coord daemon
  may_include "$path" lib/ common client control gateway redis
done
for path in lib/control/{coord,task}; do may_include "$path" lib/ common/{base,model,io,coord} control; done
may_include lib/control/meta lib/ common/{base,model,wire,io,coord} control store
may_include cmd/partd/engine '' lib/common/{base,model,wire} lib/store/{disk,index,journal} cmd/partd/engine

if search '^#include "(cmd|test)/' lib; then problem "lib must not include cmd or test"; fi
for path in cmd/*/; do may_include "$path" cmd/ "$(basename "$path")"; done

# Decision logic is pure: it uses no libuv, LMDB, ZooKeeper, MessagePack, file, socket, clock or thread.
headers='<(uv|lmdb|zookeeper[^>]*|msgpack[^>]*|fcntl|unistd|sys/[a-z]+|netinet/[a-z]+|thread|mutex|condition_variable|future|fstream|iostream|filesystem|time|ctime|pthread)(\.h(pp)?)?>'
names='(steady_clock|system_clock|high_resolution_clock|SystemClock|SystemRandom|random_device|getenv)\b'
mapfile -t logic < <(find cmd lib -type d -name logic)
for path in lib/common/model lib/control/{model,proto,route} lib/redis "${logic[@]}"; do
  if search "^#include $headers|$names" "$path"; then
    problem "$path must be pure: it does no I/O, and takes time and random numbers as inputs"
  fi
done
for path in lib/control/{model,proto,route} lib/redis; do
  may_include "$path" '' lib/common/{base,model} lib/control/model "$path"
done
for path in "${logic[@]}"; do
  may_include "$path" '' lib/common/{base,model} lib/control/{model,proto,route} lib/redis '.*/logic'
done
# partd's logic folders, and the others that each may include.
declare -A uses=([quorum]='election reconcile' [push]=reconcile [txn]=quorum [repair]=push [health]=push)
for path in cmd/partd/*/logic; do
  part=$(cut -d/ -f3 <<<"$path")
  read -ra others <<<"${uses[$part]:-}"
  may_include "$path" cmd/partd/ "$part" "${others[@]}"
done

# A module of lib serves at least two programs, directly or through another module.
for path in lib/{client,gateway,redis}/ lib/{common,control,control/proto,store}/*/; do
  users=$(grep -rl "^#include \"$path" cmd lib | grep -v "^$path" | cut -d/ -f1-2 | sort -u || true)
  if [[ $users != *lib/* && $users != *$'\n'* ]]; then
    problem "$path is used only by ${users:-tests}: move it there"
  fi
done
if find cmd lib test man -type f -printf '%h\n' | sort | uniq -c | awk '$1 > 45' | grep .; then
  problem "the folders above have more than 45 files: group the files by job"
fi
exit $bad
