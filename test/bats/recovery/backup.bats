#!/usr/bin/env bats
# partc backup and partc restore.
# shellcheck disable=SC2030,SC2031  # setup assigns T for each test
# bats file_tags=san
load ../../lib/cluster

setup_file() { cluster_up --servers 4 --mdservers 1; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  T=t$BATS_TEST_NUMBER
}
teardown() { cluster_diagnose; }

# fill [FLAGS of table create]: creates $T with 300 records.
fill() {
  zkctl table create "$T" "$@"
  records input 300
  partc load "$T" input --format tsv
}
same() { cmp <(partc dump "$1" --format tsv) <(partc dump "$2" --format tsv); }
definition() { zkctl cat "distribution/1_$1/config" | grep -E '^(keyspace|replica|option)'; }
backup_reports() { assert_equal "$(partc backup "$T" dir --json "${@:2}" | jq -r '"\(.kind) \(.records) \(.puts) \(.deletes)"')" "$1"; }

@test "a dropped table is restored, also into a new empty table of another kind" {
  fill --replication push
  partc backup "$T" dir --verify
  zkctl table drop "$T" --accept-loss
  partc restore dir --verify
  verified "$T" --against input --format tsv
  run -4 partc restore dir
  assert_output --partial 'not empty'
  zkctl table drop "$T" --accept-loss
  zkctl table create "$T" --replication quorum --keyspace hash --buckets 2
  partc restore dir --verify
  verified "$T" --against input --format tsv
}

# bats test_tags=full
@test "a backup is closed to other users, and write_level=all does not keep it from becoming a quorum table" {
  fill --replication push --option write_level=all
  (umask 000 && partc backup "$T" dir)
  assert_equal "$(find dir -perm /o+rwx)" ""
  partc restore dir --as "$T-quorum" --replication quorum
  same "$T" "$T-quorum"
}

# bats test_tags=full
@test "options, partitions and extreme records survive in every keyspace and replication mode" {
  local mode layout
  echo k0000100 >points
  for mode in push quorum; do
    for layout in 'range --points points' 'hash --buckets 2 --hash xxhash'; do
      T=${mode}_${layout%% *}
      # shellcheck disable=SC2086  # several flags
      fill --replication "$mode" --keyspace $layout --option move_copies=7
      partc put "$T" --escaped %00%ff%0a ''
      head -c 1048576 /dev/urandom | partc put "$T" --escaped "$(printf '%%ff%.0s' {1..480})" -
      partc backup "$T" "$T"
      partc restore "$T" --as "${T}_copy"
      same "$T" "${T}_copy"
      assert_equal "$(definition "${T}_copy")" "$(definition "$T")"
      assert_equal "$(zkctl table show "${T}_copy" --json | jq '.partitions | length')" 2
    done
  done
}

@test "an incremental backup stores changes and deletes, and each backup can be restored" {
  fill --replication push
  backup_reports 'full 300 300 0'
  partc delete "$T" k0000000 k0000150 k0000299
  partc put "$T" k0000007 changed
  backup_reports 'incremental 297 1 3'
  partc put "$T" k0000150 back
  backup_reports 'incremental 298 1 0'
  run -0 partc restore dir --as newest --replication quorum --replicas 1 --progress
  assert_output --partial 'restored 298 of 298 records'
  same "$T" newest
  assert_equal "$(partc incr newest counter)" 1
  partc restore dir --as oldest --backup 1
  verified oldest --against input --format tsv
  run -4 partc backup oldest dir
  backup_reports 'full 298 298 0' --full
  rm dir/00000[123].*
  CANTLE_COORD='' partc backup --verify dir
}

# The fuzzer's seeds date from release 0.4.0. Its manifest lacks only the checksum line.
@test "a backup of release 0.4.0 is restored" {
  local seeds=$BATS_TEST_DIRNAME/../../fuzz/corpus/backup
  mkdir dir
  cp "$seeds/data" dir/000001.zst
  { cat "$seeds/manifest"; echo "sha256: $(sha256sum <"$seeds/manifest" | cut -d ' ' -f 1)"; } >dir/000001.manifest
  partc restore dir --as "$T" --verify
  assert_equal "$(partc dump "$T" --format tsv | xargs)" 'a va b vb c vc'
  zkctl table show "$T" --json | jq -e '.partitions | length == 3'
}

# bats test_tags=full
@test "an empty table is backed up, and a chain ends after 32 backups" {
  zkctl table create "$T" --replication push --replicas 1
  for _ in {1..33}; do partc backup "$T" dir; done
  assert_equal "$(partc backup --verify dir --json | jq -sc 'map(select(.kind == "full").backup)')" '[1,33]'
  partc restore dir --as empty --backup 32
  assert_equal "$(partc count empty)" 0
}

# bats test_tags=full
@test "a damaged backup of format 1 is refused before anything is written" {
  local damage
  tar -xf "$BATS_TEST_DIRNAME/../../fixtures/0.9.0.tar.xz" --wildcards '*backups/*'
  mv backups/quorum-space good
  partc backup --verify good
  for damage in 'truncate -s -1 000001.zst' 'echo >>000002.zst' 'rm 000001.zst' 'rm 000001.manifest' \
    'printf damage | dd of=000001.zst bs=1 seek=90 conv=notrunc' 'sed -i "s/^replicas: /replicas: 1/" 000002.manifest' \
    'cp ../backups/push-hash/000001.* .' 'cp 000001.zst 000002.zst' 'cp 000001.manifest 000002.manifest'; do
    rm -rf dir
    cp -r good dir
    (cd dir && eval "$damage")
    run -2 partc restore dir --as never
    assert_output --partial dir/00000
    run -2 partc backup --verify dir
  done
  run -3 zkctl table show never
}

# bats test_tags=full
@test "a failed backup leaves earlier ones usable" {
  fill --replication push
  partc backup "$T" dir
  head -c 100000 /dev/urandom | partc put "$T" big -
  run -4 flock dir/.lock partc backup "$T" dir
  run -1 bash -c "trap '' XFSZ; ulimit -f 8; partc backup $T dir"
  assert_output --partial 'cannot write'
  partc backup "$T" dir
  mv dir/000002.{manifest,progress} # as after a crash just before the last step
  run -0 partc restore dir --as survivor
  assert_output --partial 'backup 2 is unfinished'
  verified survivor --against input --format tsv
  backup_reports 'incremental 301 1 0'
}

# bats test_tags=full
@test "a backup scan of a push replica keeps its snapshot across a split and returns tombstones" {
  fill --replication push --servers p1,p2,p3
  partc delete "$T" k0000001 --level all
  cat >scan.py <<'END'
import socket, subprocess, sys, msgpack
table = sys.argv[2]
server = socket.socket(socket.AF_UNIX)
server.connect(sys.argv[1])
replies = msgpack.Unpacker(server.makefile("rb", buffering=0))
def scan(**fields):
    server.sendall(msgpack.packb([0, 1, "scan", [dict(table=table, level=1, consistent=True, backup=True, **fields)]]))
    _, _, error, page = next(replies)
    assert error is None, error
    return page
first = scan(limit=1)
subprocess.run(["partc", "delete", table, "k0000299", "--level", "all"], check=True)
subprocess.run(["splitter", "split", table, "1", "--at", "k0000100"], check=True)
records = scan(cursor=first["cursor"])["records"]
assert len(records) == 299
assert [r["key"] for r in records if r.get("deleted")] == [b"k0000001"]
END
  /usr/bin/python3 scan.py "$CLUSTER_DIR/run/p1.sock" "$T"
}

# bats test_tags=full
@test "a push table is backed up with a server down, unless all replicas are required" {
  fill --replication push --servers p1,p2,p3
  server stop p1
  partc delete "$T" k0000001
  run ! partc backup "$T" dir --level all --timeout 1s
  run -0 partc backup "$T" dir
  server start p1
  partc restore dir --as degraded
  same "$T" degraded
}
