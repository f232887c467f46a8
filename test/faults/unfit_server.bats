#!/usr/bin/env bats
# A server that runs with a wrong clock, a full disk or no link to its peers loses nothing and blocks nothing.
# bats file_tags=full
load ../lib/cluster
load ../lib/clock
load ../lib/netns

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  WATCHES=()
}
teardown() {
  for pid in "${WATCHES[@]}"; do kill -KILL "$pid" 2>/dev/null || true; done
  if [ -n "${NET_SERVERS:-}" ]; then
    net_diagnose
    net_down
  else
    own_cluster_down
  fi
  [ -z "${MOUNTED:-}" ] || umount -l "$MOUNTED"
}

# Files that use the network define these as functions that run in a namespace.
local_cluster() {
  unset -f zkctl partc
  quorum_up
  zkctl table create t --replication push
}
registered() { zkctl cat "nodes/active/$1" | grep -qx "$2"; }
led_by_another() { leads && [ "$(leader)" != "$1" ]; }

@test "a fast clock expires nothing and hides no later write, even while no peer can contradict it" {
  local_cluster
  zkctl table create alone --replication push --replicas 1 --servers p1
  records in.tsv 50
  for table in q t alone; do partc load $table in.tsv --ttl 1h; done
  verified t
  server kill p1 p2 p3
  set_clock 86400 p1
  start_with_clock p1 --no-wait
  wait_for 30 partc put t k early --level one
  wait_for 30 registered p1 'clock: unconfirmed'
  wait_for 30 fails_with "cannot set a TTL" partc put alone k v --ttl 1h --timeout 1s
  assert_equal "$(partc count alone)" 50

  server start p2 p3
  wait_for 20 registered p1 'clock: wrong'
  run -2 zkctl status -x
  assert_output --partial "ahead of the other servers"
  wait_for 20 led_by_another p1
  partc put t k later
  partc watch alone --until-synced --json | tail -n 1 | jq -er .cursor >cursor
  partc put alone k v --ttl 1h
  assert [ "$(partc get alone k --show-ttl --json | jq .ttl_ms)" -le 3610000 ]

  set_clock 0 p1
  wait_for 20 is_fit p1
  assert_equal "$(partc get t k --level all)" later
  for table in q t alone; do assert_equal "$(partc count $table --prefix k0)" 50; done
  server stop p1 # the watch must rescan
  server start p1
  partc watch alone --from @cursor --until-synced --json | jq -es 'any(.key == "k")'
}

@test "a write under an unconfirmed clock follows the writes that its server missed" {
  local_cluster
  server stop p1
  partc put t k earlier --timeout 30s
  server stop p2 p3
  server start p1 --no-wait
  wait_for 30 partc put t k later --level one
  wait_for 30 registered p1 'clock: unconfirmed'
  server start p2 p3
  assert_equal "$(partc get t k --level all --timeout 30s)" later
}

@test "push tables take writes after all clocks were ahead and are corrected" {
  local_cluster
  server stop p1 p2 p3
  set_clock 3600 p1 p2 p3
  for name in p1 p2 p3; do start_with_clock $name --no-wait; done
  partc put t k ahead --level all --timeout 30s
  server stop p1 p2 p3
  server start p1 p2 p3
  for name in p1 p2 p3; do wait_for 30 is_fit $name; done
  partc put t k corrected --ttl 10m
  assert_equal "$(partc get t k --level all)" corrected
  assert [ "$(partc get t k --level all --show-ttl --json | jq .ttl_ms)" -le 610000 ]
  wait_for 30 zkctl status -x
}

@test "a leader with a full disk transfers leadership" {
  local_cluster
  local full
  full=$(await_leader)
  zkctl table create other --replication quorum --keyspace hash --buckets 8
  server stop "r${full#p}" "$full"
  mv "$CLUSTER_DIR/$full" old
  mkdir "$CLUSTER_DIR/$full"
  mount -t tmpfs -o size=300m tmpfs "$CLUSTER_DIR/$full" || skip "cannot mount a tmpfs here"
  MOUNTED=$CLUSTER_DIR/$full
  cp -a old/. "$MOUNTED"
  server start "$full" "r${full#p}"
  leads_some() { routegen table other --json | grep -q "\"leader\":\"$full\""; }
  leads_none() { ! leads_some; }
  wait_for 60 leads_some
  fallocate -l "$(($(df -k --output=avail "$MOUNTED" | tail -1) - 1024))K" "$MOUNTED/filler"
  wait_for 20 registered "$full" 'disk: full'
  wait_for 20 leads_none
  for key in {1..16}; do partc put other "$key" v; partc put t "$key" v; done
  zkctl table create alone --replication push --replicas 1
  for child in --low --high; do
    run -4 splitter split alone 1 --at m $child "$full"
    assert_output --partial "$full has a full disk"
  done
  rm "$MOUNTED/filler"
  wait_for 20 is_fit "$full"
  verified other
}

@test "requests and watches go around a server that is cut off, and it stops answering majority reads from an unconfirmed map" {
  net_have || skip "$(net_why)"
  net_up 3
  zkctl table create t --replication push --servers p3,p1,p2
  zkctl table create alone --replication push --replicas 1 --servers p3
  partc put alone k v
  # Each watch picks a replica at random.
  for n in {1..8}; do client "watch$n" "$CANTLE_BIN/partc" watch t --json --timeout 120s; WATCHES+=("$SPAWN_PID"); done
  for n in {1..8}; do wait_for 60 grep -q '"synced"' "watch$n"; done
  for peer in p1 p2; do lose p3 $peer; done
  wait_for 20 registered p3 'peers: unreachable'
  for key in {1..12}; do partc put t "$key" v --timeout 5s; done
  assert_equal "$(partc count t --level majority)" 12
  for n in {1..8}; do wait_for 60 grep -q '"key":"12"' "watch$n"; done
  run -2 zkctl status -x
  assert_output --regexp "p3.*cannot reach p1, p2"

  lose p3 zk
  majority_read_refused() {
    on c "$BATS_TEST_DIRNAME/../lib/rpc.py" "$address" get '{"table": "alone", "key": "k", "level": 2}' 2>&1 |
      grep -q "cannot confirm"
  }
  address=$(zkctl cat nodes/active/p3 | sed -n 's/^tcp: //p')
  wait_for 40 majority_read_refused
  heal
  wait_for 60 is_fit p3
  assert_equal "$(partc get alone k --level majority)" v
}

@test "a server that its peers deny is cut off and does not confirm its own clock" {
  unset -f zkctl partc
  cluster_up --servers 3 --mdservers 1 --roles --tcp-only
  cp c/roles.conf p1.conf
  zkctl token create stranger --server --roles-file p1.conf >p1.token
  server stop p1
  server start p1 --no-wait -- --roles-file "$PWD/p1.conf" --token-file "$PWD/p1.token"
  wait_for 30 registered p1 'peers: unreachable'
  registered p1 'clock: unconfirmed'
}
