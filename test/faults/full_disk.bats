#!/usr/bin/env bats
# Servers whose disks or index maps fill up: what still works, and how they become writable again.
load ../lib/cluster
load ../lib/clock

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
  MOUNTED=()
}
teardown() {
  kill_jobs KILL
  own_cluster_down
  for dir in "${MOUNTED[@]}"; do umount "$dir"; done
}

# small_disk SIZE SERVER...: moves each server to a file system of its own.
small_disk() {
  local p
  for p in "${@:2}"; do
    server stop "r${p#p}" "$p"
    mv "$CLUSTER_DIR/$p" old
    mkdir "$CLUSTER_DIR/$p"
    mount -t tmpfs -o "size=$1" tmpfs "$CLUSTER_DIR/$p" || skip "cannot mount a tmpfs here"
    MOUNTED+=("$CLUSTER_DIR/$p")
    cp -a old/. "$CLUSTER_DIR/$p"
    rm -r old
    server start "$p" "r${p#p}"
  done
}
read_only() { partc status --server "$1" | grep -q 'no space'; }
# fill_disk KIB SERVER...: another program takes all but that much.
fill_disk() {
  local p
  for p in "${@:2}"; do wait_for 30 allocate "$1" "$CLUSTER_DIR/$p"; done
  for p in "${@:2}"; do wait_for 30 keep_full "$1" "$p"; done
}
# A compaction that ends meanwhile frees space, which has to be taken too.
keep_full() {
  allocate "$1" "$CLUSTER_DIR/$2" || true
  read_only "$2"
}
# Fails if the server allocates a journal segment meanwhile.
allocate() {
  touch "$2/other"
  fallocate -o "$(stat -c %s "$2/other")" -l "$(($(df -k --output=avail "$2" | tail -n 1) - $1))K" "$2/other"
}
rows() { awk -v n="$1" -v v="$(incompressible 4000)" 'BEGIN { for (i = 0; i < n; i++) print "key" i "\t" v }'; }
applied() { [ "$(zkctl table size "$1" --json | jq -s 'map(.records) | min')" = "$2" ]; }

daemon_pids() { server status | awk '$3 ~ /^[0-9]+$/ { print $1, $3 }'; }
# The files that a daemon may write through a memory map.
mapped_files() {
  local pid
  for pid in $(daemon_pids | cut -d' ' -f2); do awk '$2 == "rw-s" && $6 ~ /^\// { print $6 }' "/proc/$pid/maps"; done |
    grep "^$CLUSTER_DIR" | sort -u
}
no_free_byte() { [ "$(stat -f -c %a "$CLUSTER_DIR")" = 0 ]; }
http() { curl -fsS --noproxy '*' --max-time 30 "${@:2}" "$CANTLE_HTTP/v1/tables/q/$1"; }
redis() { redis-cli -e --no-auth-warning -u "$CANTLE_RESP" "$@"; }

# full_cluster SERVERS: every daemon, its log and the coordination service share one disk without a free byte.
full_cluster() {
  local n file
  mkdir "$CLUSTER_DIR"
  mount -t tmpfs -o "size=$(($1 * 250))m" tmpfs "$CLUSTER_DIR" || skip "cannot mount a tmpfs here"
  MOUNTED+=("$CLUSTER_DIR")
  cluster_up --servers "$1" --mdservers 1 --http --resp
  zkctl table create q --keyspace range --replicas "$1"
  zkctl table create t --replication push --replicas "$1"
  records rows 2000
  for table in q t; do partc load $table rows --format tsv >/dev/null; done
  partc put t k old
  redis set k old

  # Older releases and copies leave holes in these files.
  mapfile -t mapped < <(mapped_files)
  assert [ "${#mapped[@]}" -ge $((2 + 3 * $1)) ]
  server down
  for file in "${mapped[@]}"; do fallocate --dig-holes "$file"; done
  server up
  cluster_env
  wait_for 60 leads
  daemon_pids >before

  # It also takes the space that the daemons release.
  spawn filler.log bash -c "while :; do cat /dev/zero >>$CLUSTER_DIR/other; sleep 0.02; done"
  for n in $(seq "$1"); do wait_for 60 read_only "p$n"; done
  wait_for 60 no_free_byte
  # Each open environment takes a slot in the tables of readers.
  for n in {1..70}; do spawn "watch$n" partc watch t; done
  for _ in 1 2; do
    "$BATS_TEST_DIRNAME/full_disk_clients.py" "127.0.0.1:$(awk '$1 == "p1" { print $2 }' "$CLUSTER_DIR/ports")"
  done
  partc dump q --format tsv --timeout 60s | cmp - rows
  partc dump q --format tsv --consistent --timeout 60s | cmp - rows
  assert_equal "$(partc get t k --timeout 60s)" old
  assert_equal "$(http scan | grep -c '"key"')" 2000
  assert_equal "$(redis get k)" old
  partc route q k
  replpush list --socket "$CLUSTER_DIR/run/r1.sock"
  run ! partc put q k new --timeout 1s
  run ! zkctl table create refused --replicas "$1" --timeout 1s
  kill_jobs KILL
  daemon_pids | diff before -
  for file in "${mapped[@]}"; do assert [ "$(($(stat -c '%b * %B' "$file")))" -ge "$(stat -c %s "$file")" ]; done

  rm "$CLUSTER_DIR/other"
  for table in q t; do wait_for 60 partc put $table k new; done
  wait_for 60 redis set k new
  wait_for 60 http records/k -X PUT -d newer
  zkctl table create later --replicas "$1"
  partc put later k v
  for table in q t; do verified $table; done
  daemon_pids | diff before -
  server kill p1
  server start p1
  run -1 grep index-set-aside "$CLUSTER_DIR"/run/p?.log
}

@test "on a disk without a free byte, every daemon keeps serving reads, and recovers" { full_cluster 1; }

# bats test_tags=full
@test "so do the daemons of three servers" { full_cluster 3; }

# bats test_tags=full
@test "with every disk full, puts name the cause, and reads and deletes work in both kinds of table" {
  cluster_up --servers 3 --mdservers 1
  small_disk 200m p1 p2 p3
  for kind in quorum push; do
    zkctl table create $kind --replication $kind
    partc put $kind k v
  done
  fill_disk 2048 p1 p2 p3
  for kind in quorum push; do
    for _ in 1 2 3; do
      run -75 partc put $kind other v --timeout 2s
      assert_output --regexp 'read-only: no space.*READ_ONLY'
    done
    assert_equal "$(partc get $kind k)" v
    partc delete $kind k
    run -3 partc get $kind k
  done
  rm "$CLUSTER_DIR"/p?/other
  for kind in quorum push; do wait_for 30 partc put $kind other v; done
}

# bats test_tags=full
@test "a put names full disks as the cause also while there is no leader" {
  quorum_up
  small_disk 200m p1
  server stop p2 p3
  fill_disk 2048 p1
  wait_for 30 fails_with 'read-only: no space on p1.*READ_ONLY' partc put q k v --timeout 200ms
}

@test "with both followers full, the leader refuses puts and still commits deletes" {
  quorum_up
  small_disk 200m p2 p3
  wait_for 30 partc put q k v
  fill_disk 2048 p2 p3
  refused() { [ "$(leader)" = p1 ] && fails_with 'no space on p., p.' partc put q other v --timeout 1s; }
  wait_for 60 refused
  partc delete q k
  run -3 partc get q k
}

# bats test_tags=full
@test "expiry makes a full server writable again" {
  cluster_up --servers 1 --mdservers 1
  small_disk 260m p1
  server stop p1
  set_clock 0 p1
  start_with_clock p1
  for kind in quorum push; do zkctl table create $kind --replicas 1 --replication $kind --option ttl=1h; done
  for kind in quorum push; do rows 2500 | partc load $kind --format tsv; done
  for kind in quorum push; do wait_for 60 applied $kind 2500; done
  fill_disk 2048 p1
  set_clock 7200 p1
  for kind in quorum push; do wait_for 60 applied $kind 0; done
  wait_for 60 partc put quorum k v --timeout 1s
}

# bats test_tags=full
@test "a drop makes a server writable again when not one byte is free" {
  cluster_up --servers 1 --mdservers 1
  small_disk 260m p1
  zkctl table create bulk --replicas 1 --replication quorum
  zkctl table create small --replication push --replicas 1
  rows 8000 | partc load bulk --format tsv
  wait_for 30 applied bulk 8000
  zkctl node compact
  cat /dev/zero >"$CLUSTER_DIR/p1/other" || true
  wait_for 30 read_only p1
  zkctl table drop bulk --accept-loss
  wait_for 60 partc put small k v --timeout 1s
}

# bats test_tags=full
@test "a drop frees a separate index disk that is completely full while records wait for the index" {
  mkdir fast
  mount -t tmpfs -o size=120m tmpfs fast || skip "cannot mount a tmpfs here"
  MOUNTED+=("$PWD/fast")
  cluster_up --servers 1 --mdservers 1 --{partd,replpush}-arg="--index-dir=$PWD/fast"
  zkctl table create bulk --replicas 1 --replication quorum
  zkctl table create small --replication push --replicas 1
  rows 2000 | partc load bulk --format tsv
  wait_for 30 applied bulk 2000
  zkctl node compact
  rows 3000 | sed 's/^/more/' | partc load bulk --format tsv
  server kill p1 --signal STOP
  cat /dev/zero >fast/other || true
  server kill p1 --signal CONT
  wait_for 30 read_only p1
  zkctl table drop bulk --accept-loss
  wait_for 60 partc put small k v --timeout 1s
}

# bats test_tags=full
@test "a load that fills the disk leaves room for the index, a restart and a drop" {
  cluster_up --servers 1 --mdservers 1
  small_disk 200m p1
  zkctl table create bulk --replicas 1 --replication quorum
  zkctl table create small --replication push --replicas 1
  rows 25000 >in
  wait_for 60 fails_with "no space" partc load bulk in --format tsv --timeout 5s
  wait_for 30 applied bulk "$(partc count bulk -o name)"
  server kill p1
  server start p1
  zkctl table drop bulk --accept-loss
  zkctl trash purge --accept-loss
  wait_for 60 partc put small k v --timeout 1s
}

# bats test_tags=full
@test "sorted runs stay readable on a full disk, and deleting their records makes it writable" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --runs-from-mib=0
  small_disk 260m p1
  zkctl table create t --replication quorum --replicas 1
  for round in 1 2 3; do
    records rows 20000 1000 "$round"
    partc load t rows --format tsv
    verified t # flushes the memtable
  done
  fill_disk 4096 p1
  partc dump t --format tsv | cmp - rows
  server kill p1
  server start p1
  partc dump t --format tsv | cmp - rows
  partc delete t --prefix k --timeout 60s
  wait_for 60 partc put t k v
  run -0 partc dump t --format tsv
  assert_output $'k\tv'
}

# bats test_tags=full
@test "deletes make room in a full index map" {
  cluster_up --servers 1 --mdservers 1 --partd-arg --index-map-mib=16
  zkctl table create t --replicas 1 --replication quorum
  printf 'k%s\t%0100000d\n' {1..400} >in
  wait_for 60 fails_with "the index map is full" partc load t in --format tsv --batch 1 --timeout 3s
  for key in k{1..99..2}; do partc delete t "$key"; done
  wait_for 30 partc put t k v --timeout 1s
}

# deletes_free_the_index KIND VALUE_BYTES [FLAGS OF UP]
deletes_free_the_index() {
  cluster_up --servers 1 --mdservers 1 --partd-arg --index-map-mib=16 "${@:3}"
  zkctl table create t --replicas 1 --replication "$1" --keyspace hash --buckets 4
  seq -f "k%07.0f"$'\t'"$(incompressible "$2")" $((16000000 / ($2 + 40))) >in
  wait_for 120 fails_with "the index map is full" partc load t in --format tsv --batch $((100000 / ($2 + 200) + 1)) --timeout 3s
  partc delete t --prefix k --timeout 60s
  wait_for 25 partc put t k v --timeout 1s
  verified t # flushes the last deletes
  partc put t k v --timeout 1s
  assert_equal "$(partc dump t --format tsv)" $'k\tv'
}

# bats test_tags=full
@test "deleting 1-byte values frees the full index of a push table" {
  deletes_free_the_index push 1
}

# bats test_tags=full
@test "deleting 10-byte values frees the full index of a quorum table in sorted runs" {
  deletes_free_the_index quorum 10 --partd-arg --runs-from-mib=0
}

# bats test_tags=full
@test "deleting 100-byte values frees the full index of a quorum table" {
  deletes_free_the_index quorum 100
}

# bats test_tags=full
@test "deleting 1,000-byte values frees the full index of a push table" {
  deletes_free_the_index push 1000
}

# bats test_tags=full
@test "deleting 5,000-byte values frees the full index of a quorum table" {
  deletes_free_the_index quorum 5000
}

# bats test_tags=full
@test "a push watch leaves a replica with a full disk" {
  cluster_up --servers 3 --mdservers 1
  small_disk 200m p1
  zkctl table create t --replication push
  # Each watch picks a replica at random.
  for n in {1..10}; do spawn "watch$n" partc watch t --json --timeout 60s; done
  for n in {1..10}; do wait_for 30 grep -q '"synced"' "watch$n"; done
  fill_disk 1024 p1
  partc put t order 1
  for n in {1..10}; do wait_for 30 grep -q '"order"' "watch$n"; done
}
