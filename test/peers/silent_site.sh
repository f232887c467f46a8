#!/bin/bash
# silent_site.sh BASELINE-BIN: compares how long writes pause when one host of a site falls silent, with the programs in
# CANTLE_BIN and with those of another release.
#
# Each release runs from the files of its own zkctl setup, so ZooKeeper has TLS if that release gives it any. A host is a
# partd, an mdserver and a ZooKeeper server, all stopped with SIGSTOP. A Redis client of a surviving host then writes 64
# keys. Each figure is the median of ROUNDS (5) new clusters.
set -euo pipefail
[ -n "${IN_NAMESPACE:-}" ] || IN_NAMESPACE=1 exec unshare -rn "$0" "$@"
ip link set lo up
baseline=$(realpath "$1") rounds=${ROUNDS:-5}
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../bench/lib.bash"
here=$(realpath "$here")
cd "$work"

start() {
  "${@:2}" >>"$1.log" 2>&1 &
  echo $! >>"$1.pids"
}
mode_of() { printf srvr | nc -w 5 "127.0.0.$1" "$(grep -oPm 1 '\d+$' site/hosts/127.0.0.1/zoo.members)"; }

start_site() {
  local n program
  zkctl setup site 127.0.0.{1,2,3} --resp --user 0 --config-dir /HOST >/dev/null
  export CANTLE_CONFIG=$PWD/site/admin.conf
  for n in 1 2 3; do
    host=$PWD/site/hosts/127.0.0.$n
    sed -i "s|/HOST|$host|" "$host/cantle.conf"
    sed -Ei 's/=([^:]+)(.*);127.0.0.1:/=\1\2;\1:/' "$host/zoo.members" # they share one loopback interface
    mkdir "zk$n"
    start $n env -C "zk$n" RUNTIME_DIRECTORY= JAVA_TOOL_OPTIONS=-Xmx128m bash "$host/zoo.sh" start "$host" $n 127.0.0.$n
  done
  timeout 120 sh -c 'until zkctl init --if-missing; do sleep 1; done' >init.log 2>&1
  for n in 1 2 3; do
    for program in mdserver partd; do
      start $n $program run -c "site/hosts/127.0.0.$n/cantle.conf" --id ${program:0:1}$n --data-dir "$PWD/$program$n" \
        --socket "$PWD/$program$n.sock" --tcp-only
    done
  done
  zkctl wait node:m{1,2,3}:active node:p{1,2,3}:ready --timeout 2m >/dev/null
  zkctl table create resp --redis --replicas 3 >/dev/null
}

# measure leader|follower: the role of the silent host's ZooKeeper server.
measure() (
  cd "$(mktemp -d -p "$work")"
  trap 'exec 2>/dev/null; jobs -pr | xargs -r kill -KILL; wait' EXIT
  start_site
  for n in 1 2 3; do [[ $(mode_of $n) != *"Mode: $1"* ]] || silent=$n; done
  other=127.0.0.$((silent % 3 + 1))
  start gateway respgate run -c "site/hosts/$other/cantle.conf"
  sleep 3
  "$here/silent_host.py" "$(<"$silent.pids")" \
    "redis=rediss://:$(<site/admin.token)@$other?ssl_ca_certs=site/certs/ca.pem" | cut -d' ' -f2
)
middle() { sort -n "$1" | sed -n "$(((rounds + 1) / 2))p"; }

for ((round = 0; round < rounds; round++)); do
  for role in follower leader; do
    measure $role >>$role.ms
    PATH=$baseline:$PATH measure $role >>$role-baseline.ms
  done
done
for role in follower leader; do
  echo "$role, all rounds: $(xargs <$role.ms); baseline: $(xargs <$role-baseline.ms)"
  report "ZooKeeper $role / baseline, ms" "$(middle $role.ms)" "$(middle $role-baseline.ms)" max 1
done
exit "$missed"
