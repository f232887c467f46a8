# Opens and checks what the releases stored; see test/fixtures/README.md. Load it after cluster.bash and resp.bash.
# The functions work in the current directory.
# shellcheck shell=bash disable=SC2030,SC2031  # on_standby selects its cluster only in a subshell

FIXTURES=$TEST_LIB/../fixtures

# fixture_unpack VERSION: extracts the fixture, gives its clusters free ports, and selects the primary. Starts nothing.
fixture_unpack() {
  local dir base
  tar -xpf "$FIXTURES/$1.tar.xz"
  for dir in primary standby; do
    [ -d "$dir" ] || continue
    base=$(free_port 64)
    awk -v offset=$((base - $(<"$dir/run/base"))) '{ $2 += offset; print }' "$dir/ports" >ports
    mv ports "$dir/ports"
    echo "$base" >"$dir/run/base"
  done
  export CLUSTER_DIR=$PWD/primary
}

# fixture_up [VERSION]: starts every daemon of the selected cluster, after unpacking the fixture if one is named.
fixture_up() {
  if [ $# != 0 ]; then fixture_unpack "$1"; fi
  server up
  cluster_env
}

# on_standby COMMAND...: runs it with the cluster in the directory standby selected.
on_standby() (
  CLUSTER_DIR=$PWD/standby
  cluster_env
  "$@"
)

fixture_stop() {
  resp_down
  CLUSTER_DIR=$PWD/standby cluster_down
  cluster_down
}

# fixture_down: for teardown(). Prints the logs after a failure.
fixture_down() {
  CLUSTER_DIR=$PWD/standby cluster_diagnose || true # a cluster that was never started has no logs
  cluster_diagnose || true
  fixture_stop
}

# The last stage is what the primary must hold. Backups, archives and mirrors end with stage 2.
fixture_tables() { cut -d' ' -f1 expected/tables; }
# The key "expired" must be absent, unless this machine's clock is earlier than the fixture's.
as_rows() {
  jq -c 'select(.key != "expired" or .expires_ms < now * 1000) | [.key_b64 // .key, .point, .value_b64 // .value, .expires_ms]' \
    "$1" | LC_ALL=C sort
}
fixture_cli() { LD_PRELOAD='' URL=$RESP_URL cli; } # redis-cli hangs under libfaketime

# has_stage STAGE TABLE [COPY]: the table, or its copy, has exactly the records or Redis values of that stage.
has_stage() {
  local expected=expected/$1/$2 table=${3:-$2}
  if [ -f "$expected.replies" ]; then
    resp_up --table "$table" --timeout 60s
    fixture_cli <"$expected.commands" >actual || true # the gateway must be stopped, also in a subshell
    resp_down
    cp "$expected.replies" wanted
  else
    partc scan "$table" --json --timeout 60s >scanned
    as_rows scanned >actual
    as_rows "$expected.jsonl" >wanted
  fi
  cmp -s wanted actual || fail "$table differs from $expected: $(diff wanted actual | head -n 20 | cut -c -200)"
}

# Every table has its definition and all acknowledged writes.
check_tables() {
  local table replication keyspace options
  while read -r table replication keyspace options; do
    zkctl table show "$table" --json | jq -e --arg expected "$replication $keyspace $options" '
      ($expected | split(" ")) - ["", .replication, .keyspace, (.options | to_entries[] | "\(.key)=\(.value)")] == []'
    has_stage 3 "$table"
  done <expected/tables
}

# Every replica, also that of the server which crashed first, has the same intact records.
check_replicas() {
  local table
  for table in $(fixture_tables); do verified "$table" --deep; done
}

# Every table takes a write. The contents stay the same.
check_writes() {
  local table point
  for table in $(fixture_tables); do
    if [[ $table == redis* ]]; then
      resp_up --table "$table" --timeout 60s
      assert_equal "$(rewrite_redis_values | fixture_cli | sort -u | grep -vxE '[0-9]+')" new
      resp_down
    else
      point=()
      if [[ $table == *space ]]; then point=(--point '1,2'); fi
      partc put "$table" new value "${point[@]}" --timeout 60s
      assert_equal "$(partc get "$table" new "${point[@]}")" value
      partc delete "$table" new "${point[@]}"
    fi
  done
}

# Prints commands that store each collection again, with the same contents.
rewrite_redis_values() {
  local size
  for size in small medium large; do
    printf '%s\n' "RPUSH list:$size new" "RPOP list:$size" "SADD set:$size new" "SREM set:$size new" \
      "HSET hash:$size new value" "HDEL hash:$size new" "ZADD zset:$size 1 new" "ZREM zset:$size new"
  done
}

# A cursor of stage 2 delivers the changes of stage 3. That of a push table may also repeat earlier ones.
check_cursors() {
  local table rows='select(.key or .key_b64) | [.key, .value]'
  [ -d cursors ] || return 0
  for table in push quorum; do
    partc watch "$table" --from "@cursors/$table" --until-synced --json >events
    jq -c "$rows" events | sort >"$table.delivered"
    jq -c "$rows" "expected/3/$table.changes" | sort >"$table.written"
  done
  diff quorum.written quorum.delivered
  assert_equal "$(comm -23 push.written push.delivered)" ''
}

# restores STAGE TABLE DIR [FLAG...]: restores the table under a new name, and compares it.
restores() {
  local copy=copy$SRANDOM
  partc restore "${@:3}" --as "$copy" --timeout 60s
  has_stage "$1" "$2" "$copy"
}

check_backups() {
  zkctl table create loaded
  partc load loaded dump2.jsonl
  has_stage 2 quorum loaded
  [ -d backups ] || return 0
  restores 2 push-hash backups/push-hash
  restores 1 quorum-space backups/quorum-space --backup 1
  [ -d archive ] || return 0
  restores 2 "$(newest_redis_table)" backup-all --table "$(newest_redis_table)"
  restores 1 quorum archive --table quorum --at "$(<expected/1/instant)"
  restores 2 push archive --table push
  partc restore backups/quorum-space --as unfinished
  has_stage 2 quorum-space unfinished
}

newest_redis_table() { fixture_tables | grep ^redis | tail -n 1; }

# mirror SUBCOMMAND DIR [FLAG...]: runs partc mirror with the new addresses of both clusters.
mirror() {
  on_standby partc mirror "$@" --from "$CANTLE_COORD" ${CANTLE_TOKEN_FILE:+--from-token-file "$CANTLE_TOKEN_FILE"}
}

standby_up() { on_standby server up; }

# The standby has stage 2, and the mirror brings it to stage 3.
check_mirror() {
  local table
  [ -d mirror ] || return 0
  standby_up
  on_standby has_stage 2 quorum
  mirror run mirror --once
  for table in quorum quorum-hash "$(newest_redis_table)"; do on_standby has_stage 3 "$table"; done
}

# zkctl setup accepts each site, and keeps its secrets and edits. The daemons accept the files that it writes.
check_sites() (
  local site program
  [ -d sites ] || return 0
  unset "${!CANTLE_@}"
  for site in sites/*; do
    find "$site" -name undo -prune -o \( -name '*.key' -o -name '*.token' -o -name '*.auth' \) -print0 |
      xargs -0 sha256sum >secrets
    zkctl cert renew --dir "$site/certs"
    zkctl setup "$site"
    sha256sum --quiet -c secrets
    openssl verify -no_check_time -CAfile "$site/certs/ca.pem" "$site"/certs/db?.pem
    openssl x509 -noout -checkend 86400 -in "$site/certs/db1.pem"
    grep -x 'retention-hours = 48 # edited' "$site/hosts/db1/cantle.conf"
    run -1 grep '^pipeline-order' "$site/hosts/db1/cantle.conf" # 0.8.0 chose an order that was wrong
    for program in partd mdserver respgate; do "$program" config -c "$site/hosts/db1/cantle.conf"; done
  done
)

# zkctl upgrade brings the cluster and every data directory to the newest format.
check_upgrade() {
  local newest name
  newest=$(partd --version | grep -oP 'formats 1 to \K\d+')
  zkctl upgrade --timeout 120s
  zkctl cat format | grep -x "format: $newest"
  for name in {p,m}{1,2,3}; do wait_for 60 grep -x "cantle-id $newest" "$CLUSTER_DIR/$name/id"; done
}

# check_fixture: all of the above, on a running fixture.
check_fixture() {
  check_tables
  check_cursors
  check_mirror
  check_sites
  check_upgrade
  check_backups
  check_writes
  check_replicas
  run -1 compgen -G 'primary/p?/index.bad'
}
