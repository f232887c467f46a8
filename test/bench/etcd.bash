# shellcheck shell=bash
# shellcheck disable=SC2034  # used by the scripts
# etcd_up: starts three members in the current directory. Sets the arrays `urls` and `etcd_pids`.
etcd_up() {
  local n
  export ETCDCTL_API=3 no_proxy='*'
  mapfile -t urls < <(python3 -c '
import socket
for s in [socket.create_server(("127.0.0.1", 0)) for _ in range(6)]: print("http://%s:%d" % s.getsockname())')
  for n in 0 1 2; do
    etcd --name "e$n" --data-dir "e$n" --listen-client-urls "${urls[n]}" --advertise-client-urls "${urls[n]}" \
      --listen-peer-urls "${urls[n + 3]}" --initial-advertise-peer-urls "${urls[n + 3]}" --logger zap --log-level error \
      --initial-cluster "e0=${urls[3]},e1=${urls[4]},e2=${urls[5]}" --max-txn-ops 1000 >"e$n.log" 2>&1 &
    etcd_pids+=($!)
  done
}
# Prints the leader's index in those arrays.
etcd_leader() {
  etcdctl --endpoints "${urls[0]},${urls[1]},${urls[2]}" endpoint status | awk -F', ' '$5 == "true" { print NR - 1 }'
}
etcd_down() {
  { kill -KILL "${etcd_pids[@]}" && wait; } 2>/dev/null
  etcd_pids=()
}
