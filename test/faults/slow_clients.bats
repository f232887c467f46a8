#!/usr/bin/env bats
# Clients of a cluster with a silent mdserver, a distant replica, or a long or narrow link.
load ../lib/cluster
load ../lib/slow_links

setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  net_diagnose
  net_down
}

# fill TABLE RECORDS BYTES
fill() {
  awk -v n="$2" -v bytes="$3" 'BEGIN { for (v = "v"; length(v) < bytes;) v = v v; while (n--) print "k" n "\t" v }' >input
  partc load "$1" "$PWD/input" --format tsv
}

# bats test_tags=full
@test "a silent mdserver fails no command" {
  links_up 1 3
  zkctl table create t --replication quorum --replicas 1
  partc put t k v
  link_delay 20000 m1
  partc route t --timeout 1s
  run -0 partc get t k --timeout 1s
  assert_output v
  zkctl table set t read_level one
  link_delay 20000 m2 m3
  run -0 partc get t k --timeout 1s
  assert_output v
}

# bats test_tags=full
@test "reads at level any leave a distant replica alone" {
  links_up 3
  zkctl table create t --replication quorum
  fill t 12 500000
  partc verify t
  link_delay 200 p3
  local n before
  before=$(link_bytes tx p3)
  for n in {0..11}; do partc get t "k$n" --level any >/dev/null; done
  partc get t k{0..11} --level any >/dev/null
  partc dump t --level any >/dev/null
  assert [ $(($(link_bytes tx p3) - before)) -lt 500000 ]
}

# bats test_tags=full
@test "scans and backups over a long link return the same records in the same order" {
  links_up 3
  local kind
  for kind in quorum push; do
    link_delay 0 c
    zkctl table create "$kind" --replication "$kind" --keyspace hash --buckets 32
    fill "$kind" 2000 1000
    partc scan "$kind" -o tsv >near
    seq -f 'k%.0f' 11 41 >points
    zkctl table create "$kind-ordered" --replication "$kind" --points "$PWD/points"
    fill "$kind-ordered" 2000 1000
    link_delay 10 c
    partc verify "$kind" --against "$PWD/input" --format tsv
    partc scan "$kind" -o tsv | cmp - near
    partc scan "$kind-ordered" -o tsv --reverse | cut -f 1,2 | cmp - <(cut -f 1,2 near | LC_ALL=C sort -r)
    partc scan "$kind" -o tsv --limit 1234 | cmp - <(head -n 1234 near)
    partc backup "$kind" "$PWD/$kind"
    partc restore "$PWD/$kind" --as "$kind-copy"
    partc verify "$kind-copy" --against "$PWD/input" --format tsv
  done
}

# bats test_tags=full
@test "a distant backup of large partitions reads ahead into temporary files, and reads each once" {
  (($(df -BG --output=avail . | tr -dc 0-9) > 6)) || skip "needs 6 GiB of free disk space"
  links_up 1
  local kind before
  for kind in quorum push; do
    link_delay 0 c
    zkctl table create "$kind" --replication "$kind" --replicas 1 --keyspace hash --buckets 4
    fill "$kind" 3000 16384
    partc backup "$kind" "$PWD/$kind-near"
    link_delay 40 c
    before=$(link_bytes rx c)
    on c strace -f --seccomp-bpf -e trace=statfs -o "$PWD/trace" partc backup "$kind" "$PWD/$kind-far"
    grep "$kind-far" trace
    assert [ $(($(link_bytes rx c) - before)) -lt 60000000 ]
    cmp "$kind"-{near,far}/*.zst
  done
}

# bats test_tags=full
@test "a load, a backup and a restore send their data once over 10 Mbit/s" {
  links_up 1
  zkctl table create t --replication quorum --replicas 1 --keyspace hash
  link_rate 10 c
  fill t 500 16384
  partc backup t "$PWD/backup"
  assert [ "$(link_bytes rx c)" -lt 11000000 ]
  partc restore "$PWD/backup" --as copy
  assert [ "$(link_bytes tx c)" -lt 22000000 ]
}
