# Narrow and long links for real processes. Load it after cluster.bash; it loads netns.bash and slow_disks.bash.
#
#   setup() { links_up 3; }
#   teardown() { net_diagnose; net_down; }
#   link_rate 10 p1 p2 p3; link_delay 40 p3; sync_delay 300 p1
#
# Each machine has one full-duplex link to a switch. zkctl and partc run on the machine c.
# shellcheck shell=bash

# shellcheck source=test/lib/netns.bash
source "$TEST_LIB/netns.bash"
# shellcheck source=test/lib/slow_disks.bash
source "$TEST_LIB/slow_disks.bash"

# links_up SERVERS [MDSERVERS]: starts a cluster, or skips the test. pN is in the rack rackN. The coordination service
# is the embedded one, which no link slows down; use net_up for ZooKeeper.
links_up() {
  if [ ! -w /dev/net/tun ] || ! net_have; then skip "$(net_why), and /dev/net/tun"; fi
  local name
  local -a servers mdservers flags=("${NET_PARTD_ARGS[@]}")
  mapfile -t servers < <(seq -f 'p%g' "$1")
  mapfile -t mdservers < <(seq -f 'm%g' "${2:-1}")
  net_machines c "${mdservers[@]}" "${servers[@]}"
  mkdir "$NET_DIR/coord"
  export CANTLE_COORD=file://$NET_DIR/coord CANTLE_CLUSTER=cantle
  zkctl init >/dev/null
  with_slow_disks net_start "${mdservers[@]}"
  for name in "${servers[@]}"; do
    NET_PARTD_ARGS=("${flags[@]}" --rack "rack${name#p}")
    NET_SESSION_MS=${NET_SESSION_MS:-10000} with_slow_disks net_start "$name" "r${name#p}"
  done
  NET_PARTD_ARGS=("${flags[@]}")
  net_ready "${servers[@]}"
  for name in "${mdservers[@]}"; do zkctl wait "node:$name:active" --timeout 60s >/dev/null; done
}

# link_rate MBIT MACHINE...: limits each direction of their links to MBIT Mbit/s, with a queue of 50 ms. 0 ends it.
link_rate() {
  local name queue=(tbf rate "$1mbit" burst "$((3000 + $1 * 500))" latency 50ms)
  if [ "$1" = 0 ]; then queue=(pfifo limit 10000); fi
  for name in "${@:2}"; do
    tc -n "$NET_PREFIX-$name" qdisc replace dev eth0 root "${queue[@]}"
    tc -n "$NET_PREFIX" qdisc replace dev "to-$name" root "${queue[@]}"
  done
}

# link_delay MS MACHINE...: delays each direction of their links, so a round trip takes 2 x MS longer. 0 ends it.
link_delay() {
  local name
  for name in "${@:2}"; do
    printf '%-10d' "$1" 1<>"$NET_DIR/run/$name.delay-ms"
    [ -e "$NET_DIR/run/$name.delay-line" ] || insert_delay_line "$name"
  done
}

insert_delay_line() { # MACHINE
  local program=$BATS_FILE_TMPDIR/delay_line
  [ -e "$program" ] || gcc -O1 -o "$program" "$TEST_LIB/delay_line.c"
  spawn "$NET_DIR/run/$1.delay-line" ip netns exec "$NET_PREFIX" "$program" "near-$1" "far-$1" "$NET_DIR/run/$1.delay-ms"
  NET_PROXIES+=("$SPAWN_PID")
  wait_for 10 ip -n "$NET_PREFIX" link set "near-$1" master switch up
  wait_for 10 ip -n "$NET_PREFIX" link set "far-$1" up
  printf 'link %s\n' "add name via-$1 up type bridge" "set far-$1 master via-$1" "set to-$1 master via-$1" |
    ip -n "$NET_PREFIX" -batch -
}

# link_bytes rx|tx MACHINE: prints the bytes that the machine has received or sent, including packet headers.
link_bytes() { ip -n "$NET_PREFIX-$2" -json -stats link show eth0 | jq ".[0].stats64.$1.bytes"; }
