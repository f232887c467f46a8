#!/usr/bin/env bats
# zkctl deploy against a mock ssh. test/deb runs it against real hosts.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  unset CANTLE_COORD CANTLE_CLUSTER
  mkdir bin
  # Answers a probe like a new host, with the extra facts in HOST.facts. db2 drops any other call.
  cat >bin/ssh <<'END'
#!/bin/bash
host=${*: -2:1}
echo "$*" >>arguments
IFS= read -rd '' script
call=${script##*$'\n'}
echo "$host $call" >>calls
if [[ $call == probe* ]]; then
  printf 'installed %s\n' systemd cantle zookeeper
  echo "hostname $host"
  cat "$host.facts" || echo "clock $(date +%s%3N)"
elif [ "$host" = db2 ]; then
  printf 'Connection \e[2Jclosed\r\n' >&2
  exit 255
fi
END
  chmod +x bin/ssh
  PATH=$PWD/bin:$PATH
  zkctl setup site db1 db2 db3
}

@test "deploy reports every failed check and changes nothing" {
  printf '%s\n' "clock $((EPOCHSECONDS + 600))000" 'listening 7410' 'unresolved db1' 'loopback '{db2,db3} >db3.facts
  run -4 zkctl deploy site
  assert_line --regexp 'db3: its clock is at least [0-9]+ ms ahead of db1'
  assert_line --partial 'db3: partd@p3 needs TCP port 7410'
  assert_line --partial 'db3: cannot resolve db1'
  assert_line --partial 'db3: db2 resolves to a loopback address'
  refute_line --partial 'db3 resolves'
  rm db3.facts
  run -2 zkctl deploy site --dry-run --json
  jq -es 'all(.state == "planned") and any(.host == null and .arguments == "init --if-missing")' <<<"$output"
  run -1 grep -v '^db. probe ' calls
}

@test "deploy stops at a failed step, quotes names and keeps secrets out of arguments" {
  touch "site/hosts/db1/it's \$HOME"
  run -69 zkctl deploy site --ssh-option User=admin
  assert_line --regexp '^done 1 +db1: install-files '
  assert_line --partial 'Connection %1b[2Jclosed; steps 1 to 1 are done'
  echo "$output" >>arguments
  eval "printf '%s\n' $(grep '^db1 install-files' calls)" | grep -Fx "it's \$HOME"
  run -1 grep '^db3 install' calls
  grep -e '-o User=admin .* -- db1 ' arguments
  run -1 grep -Ff <(cut -d: -f2 site/*.auth && base64 site/zk.auth) arguments
}

@test "deploy refuses bad input before it contacts a host" {
  run -3 zkctl deploy elsewhere
  run -3 zkctl deploy site --package missing.deb
  run -64 zkctl deploy site --package site/plan
  run -4 flock site zkctl deploy site
  zkctl cert renew db1 --dir site/certs
  run -4 zkctl deploy site
  assert_output --partial 'run zkctl setup'
  [ ! -e calls ]
}
