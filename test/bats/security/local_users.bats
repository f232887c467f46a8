#!/usr/bin/env bats
# The other users of a machine get nothing from a local cluster.
load ../../lib/cluster
load ../../lib/zk.sh

setup() {
  setpriv --reuid 65534 true || skip "needs root, for setpriv"
  # Bats' own directories are closed to other users, which would hide a fault.
  TOP=$(mktemp -d)
  chmod 755 "$TOP"
  cd "$TOP" || return
  umask 022
  cp "$CANTLE_BIN/partc" .
  export CLUSTER_DIR=$TOP/c
  SMALL=(--servers 1 --mdservers 1)
}
teardown() {
  kill_jobs TERM
  if [ -f run.log ]; then cat run.log; fi
  own_cluster_down
  rm -rf -- "${TOP:-}"
}

STRANGER=(setpriv --reuid 65534 --regid 65534 --clear-groups env -i CANTLE_CONFIG=/dev/null)
stranger() { "${STRANGER[@]}" timeout 20 "$@"; }
port() { awk -v name="$1" -v column="${2:-2}" '$1 == name { print $column }' c/ports; }
readable_files() { stranger find c -type f -readable 2>/dev/null || true; }
# is_hung_up_on PORT [PREFIX...]: a server that has admitted a silent client waits for it.
is_hung_up_on() { "${@:2}" timeout 2 socat -u "TCP:127.0.0.1:$1" /dev/null; }

@test "another user reaches no record, file or port, and the owner needs no credentials" {
  cluster_up "${SMALL[@]}" --resp --http --partd-arg --metrics-listen=127.0.0.1:0
  redis-cli -u "$CANTLE_RESP" set card 4111
  assert_equal "$(redis-cli -c -u "$CANTLE_RESP_CLUSTER" get card)" 4111
  assert_equal "$(curl -s --noproxy '*' "$CANTLE_HTTP/v1/tables/resp/records/card")" 4111
  # As a program that uses libcantle would connect.
  assert_equal "$(env -i ./partc -c /dev/null --endpoints "$CANTLE_LOCAL_ENDPOINTS" get resp card)" 4111

  run ! stranger ./partc --endpoints "$CANTLE_LOCAL_ENDPOINTS" put resp card changed --timeout 1s
  assert_output --partial --all-users
  run stranger redis-cli -u "$CANTLE_RESP" get card
  refute_output --partial 4111
  run ! stranger curl -s "$CANTLE_HTTP/v1/tables/resp/records/card"
  local number
  for number in $(cut -d' ' -f2 c/ports) $(grep -oP 'metrics address=\S+:\K\d+' c/run/p1.log); do
    is_hung_up_on "$number" stranger
  done
  run ! is_hung_up_on "$(port respgate)"
  grep 'other-user-refused.*user=65534.*--all-users' c/run/respgate.log

  # The kernel forgets the owner of a closed socket, which must not pass for root.
  server kill respgate --signal STOP
  stranger bash -c "echo set card changed >/dev/tcp/127.0.0.1/$(port respgate)"
  server kill respgate --signal CONT
  assert_equal "$(redis-cli -u "$CANTLE_RESP" get card)" 4111
  server add server
  assert_equal "$(readable_files)" ''
}

@test "--all-users admits them, and a directory that was open is closed by the next start" {
  CANTLE_LOCAL_ALL_USERS=1 cluster_up "${SMALL[@]}" --resp
  stranger redis-cli -u "$CANTLE_RESP" set k v
  assert_equal "$(stranger ./partc --endpoints "$CANTLE_LOCAL_ENDPOINTS" get resp k)" v
  assert_not_equal "$(readable_files)" ''

  sed -i '/ ALL_USERS=/d' c/run/conf # as release 0.9.0 wrote it
  echo notes >c/mine
  run -0 server up
  assert_output --partial 'other users can still connect to m1 p1 r1 respgate'
  server down
  run -0 server up
  refute_output --partial 'other users'
  assert_equal "$(partc get resp k)" v
  assert_equal "$(readable_files)" c/mine
  is_hung_up_on "$(port respgate)" stranger

  run -4 server up --all-users
  server down
  server up --all-users
  assert_equal "$(stranger redis-cli -u "$CANTLE_RESP" get k)" v
}

# bats test_tags=full
@test "an ordinary user owns a cluster as root does" {
  mkdir bin home
  cp "$CANTLE_BIN"/{cantle-local,mdserver,partd,replpush,zkctl,partc} bin
  chown 54321 home
  local owner=(setpriv --reuid 54321 --regid 54321 --clear-groups env -i TMPDIR="$TOP/home" PATH="$TOP/bin:/usr/bin:/bin")
  # shellcheck disable=SC2016  # for the inner shell
  spawn run.log "${owner[@]}" cantle-local run "${SMALL[@]}" --tcp-only -- sh -ec \
    'zkctl table create t --replicas 1 && partc put t k v && echo "$CANTLE_LOCAL_ENDPOINTS" >home/at && timeout 60 sh -c "until [ -e end ]; do sleep 0.1; done"'
  wait_for 60 test -s home/at
  assert_equal "$("${owner[@]}" partc -c /dev/null --endpoints "$(<home/at)" get t k)" v
  run ! stranger ./partc --endpoints "$(<home/at)" get t k --timeout 1s
  touch end
  wait "$SPAWN_PID"
}

# bats test_tags=full
@test "a directory that another user prepared is not trusted" {
  install -d -o 65534 c c/run
  printf '%s\n' "declare -g -- COORD=file; touch $TOP/executed" >c/run/conf
  run -77 server up
  rm -r c
  assert_output --partial 'belongs to another user'
  assert_not_exists executed
}

# bats test_tags=full
@test "another user who takes the port of a stopped server receives nothing" {
  cluster_up --servers 3 --mdservers 1
  zkctl table create t
  server kill p3
  spawn received.log "${STRANGER[@]}" socat -d -d -u "TCP-LISTEN:$(port p3),bind=127.0.0.1,reuseaddr,fork" STDOUT
  wait_for 30 grep accepting received.log
  partc put t k the-value --timeout 60s
  run ! partc status --at "127.0.0.1:$(port p3)"
  assert_output --partial 'belongs to user 65534'
  run -1 grep -aE 'hello|the-value' received.log
}

# bats test_tags=full
@test "ZooKeeper admits no other user, and a member that catches up stores the data before it joins" {
  zk_have || skip "needs Java and ZooKeeper"
  cluster_up "${SMALL[@]}" --coord zk
  local column
  for column in 2 4; do is_hung_up_on "$(port zk1 "$column")" stranger; done
  run stranger bash -c "echo srvr | socat - TCP:127.0.0.1:$(port zk1)"
  refute_output --partial Mode
  run ! stranger ./partc --coord "$CANTLE_COORD" status --timeout 2s

  # ZOOKEEPER-4785: a member that is sent only the missing writes can record the new epoch before it has stored them.
  server kill zk1
  wait_for 60 zkctl table create missed --if-not-exists
  server start zk1
  grep -qa missed c/zk1/data/version-2/snapshot.*
  assert_equal "$(readable_files)" ''
}
