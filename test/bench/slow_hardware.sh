#!/usr/bin/env bats
# One slow server, and a move over narrow links, beside etcd.
# Needs root and `make peers-deps`. It takes the flags of bats, such as -f PATTERN. A missed target is a failed test.
#
# Each server has its own network namespace.
# * One slow server: puts at 16x1 on 16 partitions, from 12 to 15 s after one server's syncs begin to take 300 ms,
#   relative to the 3 s before. etcd's puts go through its leader's JSON gateway; strace delays its syncs, and also
#   slows its other system calls.
# * Narrow move: `zkctl node replace` for 3,000 random values of 8 KiB in four partitions, over 10 Mbit/s links. Link
#   use counts only the values. Bytes sent include packet headers and heartbeats. etcd adds a learner.
load ../lib/cluster
load ../lib/slow_links

SYNC_MS=300 CLIENTS=16
MBIT=10 RECORDS=${RECORDS:-3000} VALUE_BYTES=8192
export ETCDCTL_API=3

setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() { net_down; }

# report JQ_EXPRESSION: prints the figures and saves them in the file `figures`.
report() { jq -cn "$1" >figures && jq -r '"# \(map_values(. * 100 | round / 100))"' figures >&3; }

# slow_server SERVER LOAD DELAY: LOAD SECONDS prints puts per second, and DELAY MS SERVER slows the syncs.
slow_server() {
  local healthy slow
  "$2" 1
  healthy=$("$2" 3)
  "$3" "$SYNC_MS" "$1"
  "$2" 12
  slow=$("$2" 3)
  report "{healthy_per_s: $healthy, slow_per_s: $slow, ratio: ($slow / $healthy)}"
}

# narrow_move COMMAND...: the command copies all records to p4.
narrow_move() {
  local began before data=$((RECORDS * VALUE_BYTES))
  link_rate "$MBIT" p1 p2 p3 p4
  before=$(bytes_sent) began=$(now_ms)
  "$@"
  report "(($(now_ms) - $began) / 1000) as \$s |
    {seconds: \$s, link_use: ($data * 8 / \$s / ${MBIT}e6), sent_per_data: (($(bytes_sent) - $before) / $data)}"
}
bytes_sent() { echo $(($(link_bytes tx p1) + $(link_bytes tx p2) + $(link_bytes tx p3))); }
random_records() { head -c $((RECORDS * VALUE_BYTES * 3 / 4)) /dev/urandom | base64 -w "$VALUE_BYTES" | nl -n rz; }

cantle_puts() { partc bench put t --connections "$CLIENTS" --duration "$1s" --json | jq ".acknowledged / $1"; }
cantle_slow_server() {
  links_up 3
  zkctl table create t --keyspace hash --replication "$1"
  slow_server p1 cantle_puts sync_delay
  jq -e '.ratio >= 0.8' figures
}
cantle_move() {
  links_up 4
  zkctl table create t --keyspace hash --buckets 4 --replication "$1" --servers p1,p2,p3
  random_records | partc load t - --format tsv --timeout 60s
  wait_for 60 verified t
  narrow_move zkctl node replace p3 p4 --timeout 600s
  jq -e '.link_use >= 0.8 and .sent_per_data <= 1.2' figures
}

url() { echo "http://$(net_ip "$1"):${2:-2379}"; }
etcd_at() { on c etcdctl --endpoints "$(url "$1")" "${@:2}"; }
etcd_start() { # NUMBER MEMBERS new|existing
  local n members=
  for n in $(seq "$2"); do members+=",p$n=$(url "p$n" 2380)"; done
  net_run "p$1" etcd --name "p$1" --data-dir "$NET_DIR/p$1" --initial-cluster "${members#,}" \
    --initial-cluster-state "$3" --{listen,advertise}-client-urls="$(url "p$1")" \
    --{listen,initial-advertise}-peer-urls="$(url "p$1" 2380)"
}
etcd_up() {
  net_have || skip "$(net_why)"
  net_machines c p1 p2 p3 p4
  for n in 1 2 3; do etcd_start "$n" 3 new; done
  for n in 1 2 3; do wait_for 30 etcd_at "p$n" endpoint health; done
}
etcd_leads() { etcd_at "$1" endpoint status -w json | jq -e '.[0].Status | .leader == .header.member_id'; }
etcd_puts() {
  on c env -C "$PWD" wrk -t1 -c"$CLIENTS" -d"$1s" -s "$BATS_TEST_DIRNAME/http.lua" "$(url "$LEADER")" -- etcd put |
    awk 'END { print $1 }'
}
# Go makes its system calls directly, so a preloaded library cannot delay them.
etcd_sync_delay() { spawn syncs strace -f -p "${NET_PID[$2]}" -e trace=fsync,fdatasync -e "inject=fsync,fdatasync:delay_exit=$1ms"; }
etcd_slow_server() { # LEADER|FOLLOWER
  etcd_up
  # shellcheck disable=SC2034  # used by name
  for p in p1 p2 p3; do if etcd_leads "$p"; then LEADER=$p; else FOLLOWER=$p; fi; done
  seq -f 'k%015.0f' 1000 | jq -Rr '[., "v" * 100] | . + map(@base64) | @tsv' >records.tsv
  slow_server "${!1}" etcd_puts etcd_sync_delay
  grep -q DELAYED syncs
}
etcd_has_all() { etcd_at p4 get "$(printf %06d "$RECORDS")" --consistency s --keys-only | grep -q .; }
etcd_fill_p4() {
  etcd_start 4 4 existing
  wait_for 600 etcd_has_all
}

@test "one slow server: quorum" { cantle_slow_server quorum; }
@test "one slow server: push" { cantle_slow_server push; }
@test "one slow server: etcd leader" { etcd_slow_server LEADER; }
@test "one slow server: etcd follower" { etcd_slow_server FOLLOWER; }
@test "narrow move: quorum" { cantle_move quorum; }
@test "narrow move: push" { cantle_move push; }
@test "narrow move: etcd" {
  etcd_up
  random_records | sed 's/^/put /; s/\t/ /' | split -l 100 - batch.
  for batch in batch.*; do printf '\n%s\n\n\n' "$(<"$batch")" | etcd_at p1 txn >/dev/null; done
  wait_for 30 etcd_at p1 member add p4 --learner --peer-urls "$(url p4 2380)"
  narrow_move etcd_fill_p4
}
