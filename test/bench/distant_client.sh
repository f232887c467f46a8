#!/usr/bin/env bats
# Round trips of partc commands from a client that is 80 ms from the cluster. Needs root and ZooKeeper.
#
# It counts the round trips of `partc get`, `count` and `backup`: the time that 80 ms between the client and the cluster
# adds, divided by 80 ms. It uses ZooKeeper, no TLS, and 200 records in 256 buckets.
load ../lib/cluster
load ../lib/slow_links

teardown() { net_down; }

# fastest_ms ARGUMENTS...: of three runs of partc.
fastest_ms() {
  local began best=999999 took
  for _ in 1 2 3; do
    began=$(now_ms)
    partc "$@" >/dev/null || return
    took=$(($(now_ms) - began)) best=$((took < best ? took : best))
  done
  echo "$best"
}

# round_trips NAME ARGUMENTS...
round_trips() {
  local near far
  link_delay 0 c
  near=$(fastest_ms "${@:2}")
  link_delay 40 c
  far=$(fastest_ms "${@:2}")
  echo "# $1: $(((far - near + 40) / 80)) round trips" >&3
}

@test "200 records in 256 buckets" {
  net_have || skip "$(net_why)"
  net_up 3
  zkctl table create t --replication quorum --keyspace hash --buckets 256
  seq -f $'k%g\tv' 200 | partc load t - --format tsv
  round_trips get get t k1
  round_trips "get with endpoints" get t k1 --endpoints "$(net_ip p1):7410"
  round_trips count count t
  round_trips backup backup t "$BATS_TEST_TMPDIR/backup" --full
}
