#!/usr/bin/env bats
# The units' jobs on clusters from zkctl setup, and what zkctl status says about them.
# shellcheck disable=SC2046  # unit_command prints a command and its arguments
load ../../lib/cluster
load ../../lib/recovery

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  unset CANTLE_COORD CANTLE_CLUSTER
  export CANTLE_CONFIG=$PWD/east/admin.conf
  mkdir cantle-backup
}
teardown() { stop_background; }

west() { CANTLE_CONFIG=$PWD/west/admin.conf "$@"; }
on_host() { CANTLE_CONFIG=$PWD/$1/hosts/127.0.0.1/cantle.conf "${@:2}"; }
job_is() { zkctl jobs --json | jq -es --arg job "$1" --arg state "$2" 'any(.job == $job and .state == $state)'; }
table_is() { zkctl status --json | jq -e --arg state "$1" '.tables[0].state == $state'; }
metric() {
  curl -sf --noproxy '*' --cacert "$1/certs/ca.pem" --cert "$1/certs/admin.pem" --key "$1/certs/admin.key" \
    "https://$(grep -oP 'metrics address=\K\S+' "$1-partd.log")/metrics" | grep -E "$2"
}

write_site() {
  env -u CANTLE_CONFIG zkctl setup "$1" 127.0.0.1 --coord "file://$PWD/$1/coord" --user "$UID" \
    --config-dir "$PWD/$1/hosts/127.0.0.1" "${@:2}"
}
start_site() {
  local program address
  on_host "$1" zkctl init
  for program in mdserver partd; do
    address=127.0.0.1:$(free_port)
    on_host "$1" background "$1-$program.log" "$program" run --id "${program:0:1}1" --data-dir "$PWD/$1/$program" \
      --tcp-only --socket "$PWD/$1/${program:0:1}.sock" --listen "$address" --advertise "$address" \
      --metrics-listen 127.0.0.1:0
  done
  on_host "$1" zkctl wait node:m1:active node:p1:ready --timeout 2m
}
start_east() {
  start_site east
  zkctl table create t --replication quorum --replicas 1 --timeout 2m
  partc put t k v --timeout 2m
}

@test "a denied job fails and shows in status, and works once setup has updated the site" {
  write_site east
  sed -i '/^reader/d' east/roles.conf east/hosts/*/roles.conf # as earlier releases wrote it
  (umask 077 && zkctl token create narrow --reader t --roles-file east/hosts/*/roles.conf >narrow.token)
  start_east
  on_host east $(unit_command partc-job-expected backup:daily)
  run -2 zkctl status -x
  assert_output --partial 'backup job daily is expected, but has never reported'
  run -77 on_host east $(unit_command partc-backup daily)
  on_host east $(unit_command partc-job-failed backup:daily)
  job_is daily failing
  run -64 zkctl jobs --expect backup
  run -64 zkctl jobs --fail backup:../format

  run -77 partc backup t one --job daily --token-file narrow.token
  assert_output --partial 'cannot report'
  run -77 timeout 60 partc archive two t --job log --token-file narrow.token

  zkctl setup east
  zkctl setup east
  assert_equal "$(grep -c '^reader' east/roles.conf)" 1
  kill -HUP "${STARTED[@]}"
  wait_for 60 zkctl roles status
  on_host east $(unit_command partc-backup daily)
  on_host east $(unit_command partc-job-expected backup:daily)
  zkctl status -x
  run -77 on_host east partc mirror open t --accept-loss

  run -4 flock cantle-backup/daily/.lock $(unit_command partc-backup daily)
  zkctl jobs --fail backup:daily
  run -2 zkctl status -x
  assert_output --partial 'is failing: another backup'
}

@test "SIGHUP reloads the archiver's certificate, and an unusable one does not stop it" {
  write_site east
  start_east
  on_host east background archive.log $(unit_command partc-archive log) --log-level notice
  wait_for 60 job_is log ok
  echo damaged >east/hosts/127.0.0.1/host.pem
  kill -HUP "$SPAWN_PID"
  wait_for 60 grep reload-refused archive.log
  zkctl setup east
  kill -HUP "$SPAWN_PID"
  wait_for 60 grep reloaded archive.log
}

# bats test_tags=full
@test "a backup through rclone makes no call that its unit denies" {
  command -v systemd-analyze >/dev/null || skip "no systemd-analyze"
  write_site east
  start_east
  printf '[store]\ntype = local\n' >rclone.conf
  RCLONE_CONFIG=$PWD/rclone.conf on_host east strace -fqq -o trace \
    partc backup --all "rclone:store:$PWD/bucket" --job daily --verify --keep 30d
  grep -q 'execve(.*/rclone' trace
  # Only root changes owners.
  "$TEST_LIB/unit_filter.py" "$TEST_LIB/../../systemd/partc-backup@.service" | grep -v chown >denied
  run -1 grep -xFf denied <(grep -oP '^\d+ +\K\w+' trace | sort -u)
}

# bats test_tags=full
@test "a standby with its own CA is no problem, but a fenced old primary is" {
  write_site east --mirror
  write_site west --mirror
  assert_equal "$(find east/mirror -perm /077)" ''
  run -1 grep -rFf east/mirror/token east/hosts
  start_east
  start_site west
  on_host west background mirror.log $(unit_command partc-mirror dr) --token-file west/mirror/token \
    --from "file://$PWD/east/coord" --from-token-file east/mirror/token --from-tls-ca east/mirror/ca.pem \
    --from-tls-cert east/mirror/mirror.pem --from-tls-key east/mirror/mirror.key
  wait_for 60 west table_is standby
  wait_for 60 west zkctl status -x
  wait_for 60 zkctl status -x
  table_is healthy
  wait_for 60 metric west '^cantle_table_fenced.*mirrored="true".* 1$'
  kill -HUP "$SPAWN_PID"

  on_host west partc mirror switchover cantle-backup/dr
  wait_for 60 table_is standby
  wait_for 60 zkctl status -x
  west table_is healthy

  on_host west partc mirror failover cantle-backup/dr
  partc put t k promoted
  west table_is fenced
  west has_finding fenced
  assert_equal "$(west zkctl explain t k --json | jq .writable)" false
  wait_for 60 metric west '^cantle_table_fenced.*mirrored="false".* 1$'
}
