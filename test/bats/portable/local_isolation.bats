#!/usr/bin/env bats
# A local cluster touches no other cluster, and no files or processes but its own.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  SMALL=(--servers 1 --mdservers 1)
}
teardown() {
  kill_jobs TERM
  own_cluster_down
}

has_exited() { ! grep -qs '^State:.[^ZX]' "/proc/$1/status"; }
in_copy() { cantle-local --dir copy "$@"; }

@test "run and env leave the cluster that the caller's variables and configuration name alone" {
  cluster_up "${SMALL[@]}" --roles
  zkctl table create orders --replication quorum --replicas 1
  partc put orders k real
  local real
  real=$(server status | awk '$1 == "p1" { print $4 }')
  echo "endpoints = [\"$real\"]" >real.conf
  cp c/admin.token real.token
  local -a foreign=(CANTLE_ENDPOINTS="$real" CANTLE_CONFIG="$PWD/real.conf" CANTLE_TOKEN_FILE="$PWD/real.token"
    CANTLE_INDEX_DIR="$PWD/index" CANTLE_JSON=true)
  # shellcheck disable=SC2016  # for the inner shells
  run -0 env "${foreign[@]}" cantle-local run "${SMALL[@]}" --resp -- bash -ec '
    zkctl table create orders --replication quorum --replicas 1
    partc put orders k from-run
    env "$@" bash -ec '\''eval "$(cantle-local env)" && partc put orders k from-env'\''
    redis-cli -u "$CANTLE_RESP" set k v' bash "${foreign[@]}"
  assert_line OK
  assert_line --partial 'CANTLE_TOKEN_FILE is ignored'
  assert_equal "$(partc get orders k)" real
  assert_not_exists index
}

@test "env unsets every setting that is an address, a path or a credential, and keeps the others" {
  cluster_up "${SMALL[@]}"
  local program name
  local -a variables=()
  for program in mdserver partd replpush routegen splitter httpgate respgate partc zkctl; do
    "$program" config -o tsv >>settings
  done
  while read -r name; do
    name=${name^^}
    variables+=("CANTLE_${name//-/_}=foreign")
  done < <(cut -f1 settings | grep -E '(file|dir|listen|cert|key|ca|log|socket|endpoints)$' | sort -u)
  assert [ "${#variables[@]}" -gt 15 ]
  # shellcheck disable=SC2016  # for the inner shell
  run -0 env "${variables[@]}" CANTLE_LOG_LEVEL=debug bash -ec 'eval "$(cantle-local env)" && env'
  refute_line --regexp '^CANTLE_.*=foreign$'
  assert_line CANTLE_LOG_LEVEL=debug
  run -0 env -u CANTLE_COORD partc --endpoints "$CANTLE_LOCAL_ENDPOINTS" status -o name
  assert_output p1
}

# bats test_tags=full
@test "the host's configuration file is not read" {
  unshare --mount true || skip "needs mount namespaces"
  mkdir -p upper/cantle
  echo 'no-such-setting = true' >upper/cantle/cantle.conf
  with_host_file() { unshare --mount sh -ec 'mount -t overlay -o lowerdir=upper:/etc overlay /etc && exec "$@"' sh "$@"; }
  with_host_file true || skip "cannot mount an overlay"
  run -78 with_host_file zkctl status
  with_host_file cantle-local run "${SMALL[@]}" --roles --resp --http --auto -- partc put resp k v
}

# bats test_tags=full
@test "--config is kept for later starts, and reaches the daemons and the tools" {
  run -64 server up --config missing
  printf 'output = "json"\n[partd]\nrack = "east"\n' >conf
  cluster_up "${SMALL[@]}" --config conf
  sed -i s/east/west/ conf
  server stop p1
  (cd / && env -u CANTLE_CONFIG cantle-local start p1)
  run -0 zkctl cat nodes/info/p1
  assert_output --regexp '^\{.*rack: west'
}

@test "up refuses to overwrite files, and --purge deletes only the cluster's" {
  local file
  for file in ports run/conf run/p1.log p1/id coord/data.mdb; do
    install -D -m 644 <(echo touch executed) "c/$file"
    run -4 server up "${SMALL[@]}"
    assert_output --partial "$CLUSTER_DIR/${file%%/*}"
    run -3 server down --purge
    assert_equal "$(find c -type f)" "c/$file"
    rm -r c
  done
  assert_not_exists executed

  mkdir -p c/run
  echo mine | tee c/run/{deploy.sh,app.log,app.pid}
  cluster_up "${SMALL[@]}"
  server down --purge
  assert_equal "$(find c -mindepth 1 | sort | xargs)" 'c/run c/run/app.log c/run/app.pid c/run/deploy.sh'
}

# bats test_tags=full
@test "--purge keeps other files in the data directories of a cluster that release 0.8.0 created" {
  cluster_up "${SMALL[@]}" --resp --tls
  sed -i '/ CONFIG=\| OWNS_DIRECTORIES=/d' c/run/conf
  touch c/{coord,m1,p1}/mine
  server down --purge
  assert_equal "$(find c -mindepth 1 | sort | xargs)" 'c/coord c/coord/mine c/m1 c/m1/mine c/p1 c/p1/mine'
}

@test "a copy of the directory neither signals nor uses the original" {
  spawn run.log cantle-local --dir c run "${SMALL[@]}"
  wait_for 60 server status
  mkdir copy
  cp -a c/{run,ports} copy
  run -3 in_copy kill p1
  run -4 in_copy env
  run -4 in_copy up
  assert_output --partial 'is a copy of a running cluster'
  in_copy down
  run -1 in_copy up
  assert_output --partial 'already in use'
  in_copy down --purge
  server status
  run ! has_exited "$SPAWN_PID"
}

# bats test_tags=full
@test "a renamed directory still stops its daemons, also without their logs" {
  cluster_up "${SMALL[@]}"
  local pid
  read -r pid _ <c/run/p1.pid
  mv c moved
  CLUSTER_DIR=$PWD/moved
  rm moved/run/p1.log
  server down
  has_exited "$pid"
}

@test "run ends the processes that its command leaves behind" {
  cat >job <<'END'
sleep 60 & echo $! >>pids
setsid env -i sleep 60 & echo $! >>pids
trap '' TERM
sleep 60 & echo $! >>pids
exit 7
END
  CANTLE_LOCAL_STOP_SECONDS=1 run -7 cantle-local run "${SMALL[@]}" -- sh -c 'exec sh job >/dev/null 2>&1 3>&- 4>&-'
  local -a pids
  mapfile -t pids <pids
  assert_equal "${#pids[@]}" 3
  for pid in "${pids[@]}"; do has_exited "$pid"; done
}

# bats test_tags=full
@test "a signal to run also ends the children of its command, but not a cluster that the command started" {
  # shellcheck disable=SC2016  # for the command's shell
  spawn run.log cantle-local run "${SMALL[@]}" -- sh -c 'cantle-local --dir c up "$@"; sleep 60 & echo $! >pid; wait' sh "${SMALL[@]}"
  wait_for 60 test -s pid
  kill -TERM "$SPAWN_PID"
  wait_for 60 has_exited "$SPAWN_PID"
  has_exited "$(<pid)"
  server status
}

@test "a cluster's ports are not given to one that starts with another TMPDIR" {
  cluster_up "${SMALL[@]}"
  server down # nothing listens, as just after the choice of ports
  mkdir tmp
  echo "unset SRANDOM; SRANDOM=$((($(<c/run/base) - 10240) / 64)) # every try picks the same block" >pick.sh
  run -75 env BASH_ENV="$PWD/pick.sh" TMPDIR="$PWD/tmp" cantle-local run "${SMALL[@]}" -- true
  assert_output --partial 'no free block'
}
