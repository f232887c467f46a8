#!/usr/bin/env bats
# A Redis client has the rights of its own token, whatever credentials the gateway has.
load ../../lib/cluster
load ../../lib/resp

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() { own_cluster_down; }

tls_cli() { cli --cacert "$CANTLE_TLS_CA" --no-auth-warning "$@"; }
# as TOKEN_FILE COMMAND...: sends the commands on one connection.
as() { printf '%s\n' "auth $(<"$1")" "${@:2}" | tls_cli | grep .; }

@test "TLS, tokens and roles" {
  cluster_up --servers 1 --mdservers 1 --resp --tls --respgate-arg --timeout=120s
  zkctl token create reader --reader resp >reader.token
  zkctl token create writer --writer resp >writer.token
  zkctl token create stranger --writer other >stranger.token
  printf '[servers]\ncertificate = respgate\nuser = %s\n' "$(id -u)" >>"$CANTLE_ROLES_FILE"
  server reload

  URL=${CANTLE_RESP/rediss/redis} run ! cli -e ping
  run -1 tls_cli -e eval 'return 1' 0
  assert_output --partial NOAUTH
  run -0 as <(echo wrong) 'get a'
  assert_output --regexp '^WRONGPASS.*NOAUTH'
  run -0 as stranger.token 'get a'
  assert_output --regexp '^NOPERM.*NOAUTH'

  assert_equal "$(tls_cli -3 --user anyone --pass "$(<writer.token)" mset a 1 b 2)" OK
  run -0 as reader.token 'mget a b' 'set a 3' 'incr b' "eval \"return redis.call('del', 'a')\" 0" flushdb 'mget a b'
  assert_equal "$(cut -d' ' -f1 <<<"$output" | paste -sd' ')" 'OK 1 2 NOPERM NOPERM NOPERM NOPERM 1 2'
  run -0 as writer.token "hello 2 auth default $(<reader.token)" 'del a' reset 'get a'
  assert_output --regexp 'standalone.*NOPERM.*RESET.*NOAUTH'
}

# bats test_tags=full
@test "a token manages only its own connections, and revoking it ends its waits" {
  cluster_up --servers 1 --mdservers 1 --resp --tls --respgate-arg --timeout=120s --respgate-arg --slow-request-ms=1
  zkctl token create reader --reader resp >reader.token
  zkctl token create ops --operator >ops.token
  cp "$CANTLE_ROLES_FILE" roles.before
  zkctl token create writer --writer resp >writer.token
  server reload
  start() { REDISCLI_AUTH=$(<"$1.token") spawn "$1.$2" redis-cli -u "$CANTLE_RESP" --cacert "$CANTLE_TLS_CA" "${@:2}"; }
  waiting() { [ "$(as ops.token 'client list' | grep -c 'flags=[bP]')" = "$1" ]; }
  start writer blpop q 0
  start writer subscribe news
  start reader subscribe news
  wait_for 60 waiting 3
  local id
  id=$(as writer.token 'client list' | grep -oP '^id=\K\d+(?=.*flags=b)')

  run -0 as reader.token "client list id $id" "client kill id $id" "client unblock $id" 'publish news m' \
    'config resetstat' role
  assert_equal "$(cut -d' ' -f1 <<<"$output" | paste -sd' ')" 'OK 0 0 NOPERM NOPERM master 0'
  run -0 as writer.token 'publish news hello' 'eval "for i = 1, 5e6 do end" 1 private' 'slowlog get -1'
  assert_line private
  refute_output --partial "$(<writer.token)"
  wait_for 60 grep hello reader.subscribe
  run -0 as reader.token 'slowlog get -1' 'slowlog reset'
  refute_line eval
  run -0 as ops.token 'slowlog get -1'
  assert_line eval
  refute_line private

  cp roles.before "$CANTLE_ROLES_FILE"
  server reload
  wait_for 60 grep NOAUTH writer.blpop
  wait_for 60 grep 'Server closed' writer.subscribe
  assert_equal "$(as ops.token 'client kill type pubsub' | paste -sd' ')" 'OK 1'
}

# bats test_tags=full
@test "a writer's blocked pop is watched instead of polled, also after a split, a silent leader and a crash" {
  cluster_up --servers 3 --mdservers 1 --resp --tls --respgate-arg --timeout=120s \
    --partd-arg --metrics-listen=127.0.0.1:0
  zkctl token create writer --writer resp >writer.token
  server reload
  local live='p1 p2 p3' leader
  # total SERIES SERVER...
  total() {
    for name in "${@:2}"; do
      curl -sSf --noproxy '*' --cacert "$CANTLE_TLS_CA" --cert "$CANTLE_TLS_CERT" --key "$CANTLE_TLS_KEY" \
        "https://$(grep -oP 'metrics address=\K\S+' "$CLUSTER_DIR/run/$name.log" | tail -n 1)/metrics"
    done | awk -v series="$1" '$1 ~ series { sum += $2 } END { print sum + 0 }'
  }
  find_watch() {
    for leader in $live; do (($(total ^cantle_watches_waiting "$leader") == 0)) || return 0; done
    return 1
  }
  watched() {
    local requests='^cantle_request_duration_seconds_count.method="(txn|watch)"' before
    find_watch || return
    before=$(total "$requests" "$leader")
    sleep 1
    ((before > 0 && $(total "$requests" "$leader") - before < 6))
  }
  as writer.token 'blpop q 0' >popped 3>&- &
  wait_for 60 watched
  splitter split resp key:q
  wait_for 60 watched
  server kill "$leader" --signal STOP
  local stopped=$leader
  live=${live/$leader/}
  run wait_for 15 watched # before the watch request times out
  server kill "$stopped" --signal CONT
  assert_success
  wait_for 60 watched
  server kill "$leader"
  live="${live/$leader/} $stopped"
  wait_for 60 watched
  as writer.token 'rpush q job'
  wait_for 60 grep job popped
  (($(total ^cantle_watch_events_total "$leader") > 0))
  unwatched() { ! find_watch; }
  as writer.token 'blpop other 1'
  wait_for 10 unwatched
}

# bats test_tags=full
@test "a writer's token and the unit's system calls suffice for imports, scripts, messages and sweeps" {
  command -v systemd-analyze >/dev/null || skip "no systemd-analyze"
  cluster_up --servers 1 --mdservers 1 --resp --tls --respgate-arg --timeout=120s --respgate-arg --sweep-interval=200ms \
    --respgate-arg --full-sweep-interval=0
  zkctl token create reader --reader resp >reader.token
  zkctl token create writer --writer resp,copy >writer.token
  server reload
  server stop respgate
  server start respgate --wrap "strace -Dfqq -o $PWD/trace"
  respgate import "$TEST_LIB/../bats/redis/snapshots/valkey9.rdb" --token-file writer.token
  respgate export out.rdb --token-file reader.token
  REDISCLI_AUTH=$(<reader.token) spawn messages redis-cli -u "$CANTLE_RESP" --cacert "$CANTLE_TLS_CA" subscribe news
  wait_for 60 grep news messages
  as writer.token "eval \"redis.call('publish', 'news', 'hello')\" 0" 'setrange long 30000000 x' 'info keyspace'
  wait_for 60 grep hello messages

  # A writer cannot close the table against the sweeper.
  partc backup resp backup
  zkctl table create copy --replication quorum --keyspace hash --replicas 1 --option redis_format=4
  run -77 partc restore backup --as copy --token-file writer.token
  assert_output --partial operator

  swept() { [ "$(partc count --escaped resp --prefix %FF%FERESPp)" = 0 ]; }
  run ! swept
  as writer.token flushall
  wait_for 60 swept
  server stop respgate
  grep -q MAP_STACK trace
  # Only root changes owners.
  "$TEST_LIB/unit_filter.py" "$TEST_LIB/../../systemd/respgate.service" | grep -v chown >denied
  run -1 grep -xFf denied <(grep -oP '^\d+ +\K\w+' trace | sort -u)
  run -1 grep -E 'PROT_WRITE\|PROT_EXEC|mprotect.*PROT_EXEC' trace # MemoryDenyWriteExecute
}

# bats test_tags=full
@test "a gateway without the writer role removes expired fields with a writer's token" {
  cluster_up --servers 1 --mdservers 1 --resp --tls
  zkctl token create reader --reader resp >reader.token
  zkctl token create writer --writer resp >writer.token
  server stop respgate
  server reload
  server start respgate -- --token-file="$PWD/reader.token"
  run -0 as writer.token 'hset h kept 1' 'hsetex short px 500 fields 1 a 1'
  assert_output $'OK\n1\n1'
  is_removed() { [ -z "$(partc scan resp --prefix short -o name)" ] && partc scan resp --prefix h -o name | grep -qx h; }
  wait_for 60 is_removed
}
