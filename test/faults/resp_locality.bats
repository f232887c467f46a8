#!/usr/bin/env bats
# Three hosts in network namespaces, each with a server and a Redis gateway, and one long-lived Cluster client.
# bats file_tags=full
load ../lib/cluster
load ../lib/netns

setup() {
  net_have || skip "$(net_why)"
  cd "$BATS_TEST_TMPDIR" || return
  net_up 3
}
teardown() {
  if [ -n "${CLIENT:-}" ]; then kill "$CLIENT" || cat client.log; fi
  net_diagnose
  net_down
}

start_gateway() { # NUMBER
  local ip
  ip=$(net_ip "p$1")
  spawn "$NET_DIR/run/g$1.$SRANDOM.log" nsenter -t "${NET_HOLDER[p$1]}" -n -m -- "$CANTLE_BIN/respgate" run \
    --listen "$ip:6379" --cluster-listen "$ip:7379" --cluster-replica-listen "$ip:9379" --timeout 60s
  # shellcheck disable=SC2034  # net_kill reads it
  NET_PID["g$1"]=$SPAWN_PID
}
routegen() { on c "$CANTLE_BIN/routegen" "$@"; }
rebalance() {
  routegen plan resp >plan.json || [ $? = 2 ]
  routegen apply "$PWD/plan.json" --timeout 120s
}
has_nodes() { on c redis-cli -h "$(net_ip p1)" -p 7379 cluster info | grep cluster_known_nodes:6; }
stays_local() {
  routegen table resp --json | jq -sc --arg net "$NET_SUBNET" 'map([.begin, "\($net).2\(.leader // "p0" | .[1:])"])' >next
  mv next leaders
  wait_for 90 test ! -e leaders || return
  echo "$(<percent)% of the commands stayed on their gateway's host" >&2
  [ "$(<percent)" -ge 95 ]
}

@test "a Cluster client's commands reach a leader on their gateway's host, also after a rebalance and a host's return" {
  for n in 1 2 3; do zkctl node set "p$n" rack "r$n"; done
  zkctl table create resp --redis --replicas 3 --option leader_racks=r1,r2
  for n in 1 2 3; do start_gateway "$n"; done
  wait_for 60 has_nodes
  client client.log env PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$TEST_LIB" /usr/bin/python3 "$TEST_LIB/resp/locality.py" \
    "$(net_ip p1):7379" "$PWD"
  CLIENT=$SPAWN_PID
  wait_for 120 stays_local

  routegen table resp --json | jq .preferred_leader >before
  zkctl table set resp leader_racks r1,r2,r3
  rebalance
  run -1 diff before <(routegen table resp --json | jq .preferred_leader)
  wait_for 120 stays_local

  net_kill KILL g2 p2 r2
  has_taken_over() { on c redis-cli -h "$(net_ip p3)" -p 9379 role | grep master; }
  wait_for 60 has_taken_over
  stays_local || true # the client learns of the failover
  net_start p2 r2
  start_gateway 2
  wait_for 120 stays_local
}
