#!/usr/bin/env bats
# The address and settings with which zoo.sh starts ZooKeeper, in a network namespace and with a mock java.
# `make test-deb` runs it under systemd.
load ../lib/cluster

setup() {
  unshare -rnm true || skip "needs user namespaces"
  cd "$BATS_TEST_TMPDIR" || return
  mkdir -p bin config data run/{etc,system}
  touch config/zoo.cfg run/etc/hosts
  printf 'server.%s=db%s:2888:3888;db%s:2181\n' 1 1 1 2 2 2 >config/zoo.members
  echo 1:secret >config/zk-peers.auth
  echo 'hosts: files' >run/etc/nsswitch.conf
  echo 'multi on' >run/etc/host.conf
  printf '#!/bin/sh\ngetent ahosts db1 >../started.new && mv ../started.new ../started\n' >bin/java
  printf '#!/bin/sh\n' >bin/systemd-socket-activate
  chmod +x bin/*
  ln -s "$(realpath "$(command -v awk)")" bin/awk # /etc/alternatives will be hidden
  # The host has only a public address, which also leads to its peer.
  cat >host <<'END'
ip link set lo up
ip link add public type bridge
ip address add 203.0.113.1/24 dev public
ip link set public up
ip route add default via 203.0.113.254
mount --bind ../run/etc /etc
exec bash "$1" start ../config 1 db1
END
}
teardown() { [ -z "${SPAWN_PID:-}" ] || kill "$SPAWN_PID" 2>/dev/null || true; }

# boot LINE...: the lines of /etc/hosts.
boot() {
  rm -f started log
  printf '%s\n' "$@" '192.0.2.2 db2' >run/system/hosts
  spawn log env -C data PATH="$PWD/bin:$PATH" RUNTIME_DIRECTORY="$PWD/run" unshare -rnm sh -e ../host \
    "$BATS_TEST_DIRNAME/../../cmd/zkctl-site/setup/zoo.sh"
}
add_address() { nsenter -t "$SPAWN_PID" -U -n --preserve-credentials ip address add "$1" dev lo; }
waits() { wait_for 60 grep "waiting for $1" log; }
starts_on() {
  wait_for 60 test -e started
  assert_equal "$(cut -d' ' -f1 started | sort -u)" "$1"
}

@test "ZooKeeper waits for the IPv4 address of its name, and takes no other" {
  boot '2001:db8::1 db1' '192.0.2.1 db1'
  waits 'the address 192.0.2.1 '
  add_address 2001:db8::1/128
  add_address 192.0.2.1/32
  starts_on 192.0.2.1
  grep -x fips-mode=false data/zoo.cfg
}

@test "ZooKeeper waits for a name that has only a loopback address, and zoo.address overrides the name" {
  boot '127.0.1.1 db1'
  waits 'db1 to resolve'
  echo '192.0.2.9 db1' >>run/system/hosts
  waits 'the address 192.0.2.9 '
  echo 10.0.0.1 >config/zoo.address
  waits 'the address 10.0.0.1 '
  add_address 192.0.2.9/32
  add_address 10.0.0.1/32
  starts_on 10.0.0.1
}

@test "a single ZooKeeper server whose name has only a loopback address listens there" {
  sed -i 2d config/zoo.members
  boot '127.0.1.1 db1'
  starts_on 127.0.1.1
}
