#!/usr/bin/env bats
# An idle daemon's load on ZooKeeper does not depend on the size of the cluster. Needs 7 GiB for the journals.
#
# The test counts each session's requests for 10 s, with one table of one partition. The rate per server includes its
# share of one mdserver, `routegen watch` and `splitter auto`, so it falls as servers are added.
# bats file_tags=slow
load ../lib/cluster
load ../lib/zk.sh

setup() {
  zk_have || skip "needs ZooKeeper"
  cd "$BATS_TEST_TMPDIR" || return
  zk_start "$PWD/zk" "$(zk_free_ports 1)"
  CANTLE_COORD=$(zk_url "$PWD/zk")
  export CANTLE_COORD
}
teardown() {
  kill_jobs KILL
  [ ! -d "$BATS_TEST_TMPDIR/zk" ] || zk_stop "$BATS_TEST_TMPDIR/zk"
  rm -f "$BATS_TEST_TMPDIR"/p*/journal/*
}

start_servers() { # FIRST LAST
  local n port
  port=$(free_port $(($2 + 1)))
  for n in $(seq "$1" "$2"); do
    spawn "p$n.log" partd run --id "p$n" --data-dir "p$n" --socket "$PWD/p$n.sock" --listen "127.0.0.1:$((port + n))"
    spawn "r$n.log" replpush run --id "p$n" --data-dir "p$n" --socket "$PWD/r$n.sock" --partd "$PWD/p$n.sock"
    # One at a time, because each writes 128 MiB of journal when it starts.
    zkctl wait "node:p$n:ready" --timeout 60s
  done
}

# Prints each session and the requests that it has sent.
sessions() {
  bash -c "exec 3<>/dev/tcp/127.0.0.1/$(<zk/zk1/port) && printf cons >&3 && cat <&3" |
    sed -nE 's/.*recved=([0-9]+).*sid=(0x[0-9a-f]+).*/\2 \1/p' | sort
}

# Prints the requests in 10 s of all sessions and of the busiest one. The first period lets the cluster become idle.
measure() {
  sleep 10
  sessions >before
  sleep 10
  sessions | join before - | awk '{ n = $3 - $2; all += n; if (n > most) most = n } END { print all, most }'
}

@test "idle requests per server are within 1.5 x between 5 and 50 servers" {
  local all_5 most_5 all_50 most_50
  zkctl init
  spawn m1.log mdserver run --id m1 --data-dir m1 --socket "$PWD/m1.sock" --listen "127.0.0.1:$(free_port)"
  start_servers 1 5
  zkctl wait node:m1:active
  zkctl table create t --replication quorum
  spawn routegen.log routegen watch --level repair
  spawn splitter.log splitter auto
  read -r all_5 most_5 < <(measure)
  start_servers 6 50
  read -r all_50 most_50 < <(measure)
  echo "# requests in 10 s: $all_5 with 5 servers, $all_50 with 50; busiest session: $most_5 and $most_50" >&3
  ((all_50 > all_5 && 2 * all_50 / 50 <= 3 * all_5 / 5))
  ((2 * most_50 <= 3 * most_5))
}
