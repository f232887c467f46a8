#!/usr/bin/env bats
# A reload replaces a daemon's token, for the connections that it accepts and for those that it makes.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  echo the-old-token >old
  echo the-new-token >new
}
teardown() {
  kill_jobs TERM
  own_cluster_down
}

shared_up() {
  cp old token
  echo "token-file = \"$PWD/token\"" >conf
  cluster_up --mdservers 1 --config conf "$@"
}
address() { awk -v name="$1" '$1 == name { print "127.0.0.1:" $2 }' c/ports; }
has_exited() { ! grep -qs '^State:.[^ZX]' "/proc/$1/status"; }
redis() { REDISCLI_AUTH=$(<"$1") redis-cli -u "$CANTLE_RESP" "${@:2}"; }
http_status() { curl -s --noproxy '*' -o /dev/null -w '%{http_code}' -H "Authorization: Bearer $(<"$1")" "$CANTLE_HTTP/v1/tables/resp/records/k"; }

# Needs the connections between all kinds of daemon.
cluster_works() {
  wait_for 60 zkctl table create "$1" --replication push --if-not-exists
  server stop p3
  partc put "$1" k v --timeout 60s
  server start p3
  wait_for 60 verified "$1"
  partc put resp k "$1" --timeout 60s
}

@test "a reload replaces the shared token in every daemon, and closes the old token's connections" {
  shared_up --resp --http --auto
  redis old set k v
  spawn watch.log partc watch resp --token-file old
  local pids=("$SPAWN_PID") at pid
  REDISCLI_AUTH=$(<old) spawn subscriber.log redis-cli -u "$CANTLE_RESP" subscribe news
  pids+=("$SPAWN_PID")
  spawn stream.log curl -sN --noproxy '*' -H "Authorization: Bearer $(<old)" "$CANTLE_HTTP/v1/tables/resp/watch"
  pids+=("$SPAWN_PID")
  seen_by_all() { redis old set k before && grep -q before watch.log && [ -s stream.log ] && [ -s subscriber.log ]; }
  wait_for 30 seen_by_all

  cp new token
  server reload
  for at in "$(address p1)" "$(address m1)" "unix:$PWD/c/run/r1.sock"; do
    run -77 partc status --at "$at" --token-file old
    partc status --at "$at" --token-file new
  done
  for pid in "${pids[@]}"; do wait_for 30 has_exited "$pid"; done
  cluster_works after
  assert_equal "$(redis new get k)" after
  run redis old get k
  assert_output --partial WRONGPASS
  assert_equal "$(http_status old) $(http_status new)" '401 200'
  assert_equal "$(grep -l token-replaced c/run/*.log | xargs -n 1 basename -s .log | xargs)" \
    'm1 p1 p2 p3 r1 r2 r3 respgate routegen splitter'
}

# bats test_tags=full
@test "a failed reload keeps the old token and says so" {
  shared_up --servers 1
  kept() {
    run -1 server reload
    assert_output --regexp "$1.*the previous token stays in use"
    partc status --server p1 --token-file old
    run -77 partc status --server p1 --token-file new
  }
  cp conf good
  : >token
  kept 'must have 1 to'
  cp new token
  echo 'roles-file = "missing"' >>conf
  kept 'roles file'
  : >conf
  kept 'token-file is no longer set'

  echo "token-file = \"$PWD/new\"" >conf
  server reload
  run -77 partc status --server p1 --token-file old
  partc status --server p1
}

# bats test_tags=full
@test "a reload gives an open cluster its first token" {
  : >conf
  cluster_up --servers 1 --mdservers 1 --config conf
  echo "token-file = \"$PWD/new\"" >conf
  server reload
  run -77 partc status --server p1 --config /dev/null
  wait_for 60 zkctl table create t --if-not-exists
  partc put t k v
}

# bats test_tags=full
@test "with roles, the daemons move to a new token without a restart or a failed write" {
  cluster_up --mdservers 1 --roles --resp --auto
  local old_hash
  old_hash=$(printf %s "$(<c/server.token)" | sha256sum | cut -c -64)
  spawn load.log partc bench put resp --connections 2 --records 1000 --rate 100 --duration 600s --timeout 60s --json
  zkctl token create servers --server >new
  server reload
  cp c/server.token old
  cp new c/server.token
  server reload
  sed -i "/$old_hash/d" c/roles.conf
  server reload
  run -77 partc status --server p1 --token-file old
  cluster_works after
  kill -INT "$SPAWN_PID"
  wait "$SPAWN_PID"
  assert_equal "$(tail -n 1 load.log | jq .failed)" 0
  # Only the check above presented the old token.
  assert [ "$(grep -c 'unknown token' c/audit.log)" -le 1 ]
}
