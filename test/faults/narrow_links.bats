#!/usr/bin/env bats
# Replication, catch-up and moves over narrow links and slow disks: data is sent once, and leaders stay.
# bats file_tags=full
load ../lib/cluster
load ../lib/slow_links

teardown() {
  net_diagnose
  net_down
}

partitions() { on c "$CANTLE_BIN/routegen" table t --json; }
settled() { partitions | jq -es 'all((.leader // "") != "" and .leader == (.preferred_leader // .leader))'; }
elections() { cat "$NET_DIR"/run/p?.*.log | grep -cE '\blead table=t'; }
put() { partc bench put t --count "$1" --value-size "$2" --in-flight "$3" --timeout 60s; }

create() { # REPLICATION PARTITIONS
  zkctl table create t --replication "$1" --keyspace hash --buckets "$2" --servers p1,p2,p3
  put 50 10 8
  if [ "$1" = quorum ]; then wait_for 60 settled; fi
}

# Counts the connections between servers only, because a client may repeat its requests.
from_peers() { # SERVER
  on "$1" ss -HOtin "( dst $(net_ip p1) or dst $(net_ip p2) or dst $(net_ip p3) )" |
    grep -oP 'bytes_received:\K[0-9]+' | jq -s add
}

replicates_once() { # COUNT: of 500 kB values
  local name leads
  leads=$(elections)
  put "$1" 500000 16
  for name in p1 p2 p3; do assert [ "$(from_peers "$name")" -le "$(($1 * 600000))" ]; done
  assert_equal "$(elections)" "$leads"
}

moves_once() { # REPLICATION PARTITIONS
  links_up 4
  create "$1" "$2"
  put 1500 10000 16
  link_rate 10 p4
  received=$(link_bytes rx p4)
  zkctl node replace p3 p4
  assert [ "$(($(link_bytes rx p4) - received))" -le 18000000 ]
  partc verify t --timeout 60s
}

@test "blocks that queue before narrow links are sent once and cause no election" {
  links_up 3
  create quorum 1
  leader=$(partitions | jq -r .leader)
  for name in p1 p2 p3; do [ "$name" = "$leader" ] || link_rate 10 "$name"; done
  replicates_once 24
}

@test "blocks that wait for 2 s syncs are sent once and cause no election" {
  links_up 3
  create quorum 4
  sync_delay 2000 p1 p2 p3
  replicates_once 32
}

@test "a partition splits although syncs take 2 s" {
  links_up 3
  zkctl table create t --replication quorum
  put 50 10 8
  sync_delay 2000 p1 p2 p3
  on c timeout 90 "$CANTLE_BIN/splitter" split t key:m --at m
  assert_equal "$(partitions | wc -l)" 2
}

@test "maps change although the mdservers' syncs take 2 s" {
  links_up 3 3
  sync_delay 2000 m1 m2 m3
  zkctl table create t --replication quorum
  put 50 10 8
  on c timeout 90 "$CANTLE_BIN/splitter" split t key:m --at m
  assert_equal "$(partitions | wc -l)" 2
}

@test "a push split onto a server with 1 s syncs causes no election there" {
  links_up 3
  create quorum 1
  leader=$(partitions | jq -r .leader)
  zkctl table create u --replication push --keyspace range --replicas 1 --servers "p$((${leader#p} % 3 + 1))"
  partc put u z v
  leads=$(elections)
  sync_delay 1000 p1 p2 p3
  put 3 10 1
  on c timeout 120 "$CANTLE_BIN/splitter" split u key:m --at m --high "$leader"
  assert_equal "$(partc get u z --timeout 60s)" v
  assert_equal "$(elections)" "$leads"
}

@test "a quorum move sends snapshots once over a narrow link" { moves_once quorum 32; }
@test "a quorum move sends logs once over a narrow link" { moves_once quorum 4; }
@test "a push move sends its data once over a narrow link" { moves_once push 8; }

@test "a data connection that drops every packet is replaced while heartbeats go on" {
  links_up 3
  create quorum 1
  put 4 500000 1
  leader=$(partitions | jq -r .leader)
  # The connection that has sent the most is the one for large blocks.
  port=$(on "$leader" ss -HOtin | sed -nE 's/^\S+ +\S+ +\S+ +\S+:([0-9]+) .*bytes_acked:([0-9]+).*/\2 \1/p' |
    sort -n | tail -n 1 | cut -d ' ' -f 2)
  on "$leader" nft "add table ip dead; add chain ip dead out { type filter hook output priority 0; };
    add rule ip dead out tcp sport $port drop"
  put 4 500000 1
  wait_for 30 grep -q link-stalled "$NET_DIR/run/$leader".*.log
  partc verify t --timeout 60s
}

@test "a majority get succeeds when the replicas' values take longer than its first attempt" {
  links_up 3
  create push 1
  partc bench put t --count 1 --records 1 --value-size 1000000 --level all
  link_rate 5 p1 p2 p3
  partc bench get t --count 1 --records 1 --level majority --timeout 120s --json | jq -e '.failed == 0'
}
