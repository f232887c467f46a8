#!/usr/bin/env bats
# Servers whose clients need more memory than the budget, and servers that stay short of it.
load ../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  CGROUPS=()
}
teardown() {
  kill_jobs TERM
  own_cluster_down
  for group in "${CGROUPS[@]}"; do wait_for 30 rmdir "$group"; done
}

MIX=$BATS_TEST_DIRNAME/memory_mix.py
LIB=$BATS_TEST_DIRNAME/../lib
addresses() { awk '$1 ~ /^p[0-9]/ { print "127.0.0.1:" $2 }' "$CLUSTER_DIR/ports"; }
pid_of() { cut -d' ' -f1 "$CLUSTER_DIR/run/$1.pid"; }
need_files() { [ "$(ulimit -Hn)" -ge 4096 ] || skip "needs a hard limit of 4,096 open files"; }
# Without the pages of files, which the kernel can reclaim.
peak_mib() { awk '/^VmHWM/ { n += $2 } /^RssFile/ { n -= $2 } END { print int(n / 1024) }' "/proc/$(pid_of "$1")/status"; }
restart_with() {
  server stop "$1"
  server start "$@"
}

# confine SERVER MIB: restarts it in a new cgroup without swap, whose limit becomes its budget.
confine() {
  local own group limit=memory.max swap=memory.swap.max
  own=$(sed -n 's/^[0-9]*:memory://p' /proc/self/cgroup)
  group=/sys/fs/cgroup${own:+/memory$own}/cantle-test-$$-$1
  [ -z "$own" ] || limit=memory.limit_in_bytes swap=memory.swappiness
  mkdir "$group" 2>/dev/null || skip "needs the right to create a cgroup"
  CGROUPS+=("$group")
  [ -e "$group/$limit" ] || skip "needs the memory controller of cgroups"
  echo $(($2 << 20)) >"$group/$limit"
  [ ! -e "$group/$swap" ] || echo 0 >"$group/$swap"
  echo "echo \$\$ >$group/cgroup.procs && exec \"\$@\"" >"enter-$1"
  restart_with "$1" --wrap "bash $PWD/enter-$1" -- "--memory-mib=$2"
}

leaderships() { routegen table "$1" --json | jq -s "map(select(.leader == \"$2\")) | length"; }
leads_none() { [ "$(leaderships "$@")" = 0 ]; }
leads_some() { [ "$(leaderships "$@")" -gt 0 ]; }
is_short() { zkctl cat "nodes/active/$1" | grep -qx 'memory: short'; }
# The state of these replicas alone takes over three quarters of 128 MiB.
exhaust() {
  zkctl table create "wide_$1" --replication quorum --keyspace hash --buckets 8192 --replicas 1 --servers "$1" --timeout 3m
}
# puts COUNT BYTES
puts() { seq -f "{\"put\": {\"table\": \"q\", \"key\": \"k%07.0f\", \"value\": \"$(incompressible "$2")\"}}" "$1"; }

many_watchers() {
  need_files
  cluster_up --servers 1 --mdservers 1 --partd-arg --memory-mib=256 "$@"
  zkctl table create q --keyspace range --replicas 1
  "$MIX" watch 1000 "$(addresses)"
  echo "peak: $(peak_mib p1) MiB"
  (($(peak_mib p1) < 128))
}

@test "1,000 watchers get a large value and a large batch within half of the budget" { many_watchers; }

# bats test_tags=full
@test "so do 1,000 watchers over TLS" { many_watchers --tls; }

# bats test_tags=full
@test "clients that stop reading are closed, and the others are served again" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --memory-mib=256
  zkctl table create q --replicas 1
  head -c 1000000 /dev/zero | partc put q large -
  spawn unread "$LIB/flood.py" "$(addresses)" --unread get '{"table": "q", "key": "large"}' 100 10
  wait_for 60 grep slow-reader "$CLUSTER_DIR/run/p1.log"
  partc get q large --timeout 60s >value
  (($(wc -c <value) >= 1000000))
  (($(peak_mib p1) < 160))
}

# Its load needs all cores: a starved server loses its registration, and then cannot be the target of the move.
# bats test_tags=full,timed
@test "in cgroups, servers survive watchers, slow readers, large values, large transactions and a move" {
  need_files
  cluster_up --servers 4 --mdservers 1
  for name in p1 p2 p3 p4; do confine $name 256; done
  zkctl node set p1 rack first
  for table in q bulk; do
    zkctl table create $table --keyspace range --replicas 3 --servers p1,p2,p3 --option leader_racks=first >/dev/null
    wait_for 60 leads_some $table p1
  done
  mapfile -t all < <(addresses)
  "$MIX" mix "${SEED:-1}" 2000 p1 p4 "${all[@]}"
  for name in p1 p2 p3 p4; do running $name; done
  partc put bulk k v --timeout 60s
  for table in q bulk; do partc verify $table --timeout 2m; done
}

# large_reads PATTERN: bursts of the kinds of request that match.
large_reads() {
  local name servers=()
  cluster_up --servers 3 --mdservers 1 --partd-arg --memory-mib=256
  zkctl table create one --keyspace range --replicas 1 --servers p1
  zkctl table create two --keyspace hash --buckets 4 --replicas 1 --servers p2
  zkctl table create three --keyspace range --replicas 1 --servers p3
  zkctl table create all --keyspace range
  zkctl table create push --keyspace range --replication push
  for name in p1 p2 p3; do servers+=("$(pid_of $name):127.0.0.1:$(awk -v p=$name '$1 == p { print $2 }' "$CLUSTER_DIR/ports")"); done
  "$BATS_TEST_DIRNAME/memory_values.py" 256 "$1" "${servers[@]}"
}

@test "failed checks and conditions on large records stay within the budget" {
  large_reads '^local failed (check|cas)$|^stalled push get$'
}

# bats test_tags=full
@test "so does every other request that reads large values" { large_reads .; }

# p1 must stay the leader while it receives the transaction, which it does not if other tests starve it.
# bats test_tags=timed
@test "a transaction that a follower can never hold fails at once" {
  cluster_up --servers 3 --mdservers 1
  restart_with p3 -- --memory-mib=128
  zkctl node set p1 rack first
  zkctl table create q --keyspace range --option leader_racks=first
  wait_for 60 leads_some q p1
  run ! partc txn - --timeout 60s < <(puts 400000 1)
  assert_output --partial "the transaction's locks need more than 32 MiB on server p3"
  assert_output --partial TOO_LARGE
  assert_equal "$(partc count q --timeout 60s)" 0
}

# bats test_tags=full
@test "a transaction that does not fit beside the server's replicas fails, and leaves the server usable" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --memory-mib=128
  zkctl table create q --keyspace range --replicas 1
  zkctl table create wide --keyspace hash --buckets 4096 --replicas 1 --timeout 3m
  for shape in '300 100000' '100000 1'; do # the first is too large as pieces, the second as locks
    # shellcheck disable=SC2086
    run ! partc txn - --timeout 60s < <(puts $shape)
    assert_output --partial "does not fit in the server's free memory"
    assert_output --partial TOO_LARGE
    partc put q other v --timeout 30s
  done
  for job in 1 2; do partc txn - --timeout 25s < <(puts 300 100000) 2>"error$job" & jobs[job]=$!; done
  for job in 1 2; do
    wait "${jobs[job]}" || :
    grep TOO_LARGE "error$job"
  done
  assert_equal "$(partc count q --timeout 60s)" 1
}

@test "a server that stays short of memory gives up its leaderships, and status says why" {
  cluster_up --servers 3 --mdservers 1 --partd-arg --memory-mib=128
  zkctl table create orders --keyspace hash
  partc bench put orders --count 160 --records 160
  wait_for 60 leads_some orders p1
  exhaust p1
  wait_for 60 is_short p1
  wait_for 60 leads_none orders p1
  partc bench get orders --count 160 --records 160 --in-flight 160 --timeout 30s
  run -2 zkctl status -x --timeout 30s
  assert_output --regexp 'p1: memory-short.*gives its leaderships to fit servers'
}

# bats test_tags=full
@test "while all servers are short of memory, none gives up a leadership" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create q --keyspace range
  for name in p1 p2 p3; do exhaust $name; done
  server stop p1 p2 p3
  server start p1 p2 p3 --no-wait -- --memory-mib=128
  for name in p1 p2 p3; do wait_for 120 is_short $name; done
  wait_for 60 leads
  before=$(zkctl cat distribution/1_q/regions/1/government)
  run ! partc put q k v --timeout 5s
  assert_output --partial 'is short of memory'
  assert_equal "$(zkctl cat distribution/1_q/regions/1/government)" "$before"

  restart_with p2
  wait_for 60 leads_some q p2
  partc put q k v --timeout 30s
}
