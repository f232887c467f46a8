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

@test "deploy sends the password to an external ZooKeeper in clear text only with a flag" {
  zkctl setup other db1 db2 db3 --coord zk://zoo.invalid
  run -5 zkctl deploy other
  assert_output --regexp 'zks://.*--plaintext-zookeeper'
  [ ! -e calls ]
  # Another deploy's lease ends the run after its first probe.
  echo 'leased elsewhere' >db1.facts
  echo "clock $(date +%s%3N)" >>db1.facts
  run -4 zkctl deploy other --plaintext-zookeeper
  assert_output --partial 'another deploy is running'
  zkctl setup other --coord zks://zoo.invalid:2281
  assert_equal "$(grep -l 'zks://zoo' other/{admin.conf,hosts/*/cantle.conf} | wc -l)" 4
  run -4 zkctl deploy other
  assert_output --partial 'another deploy is running'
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

@test "deploy gives the recovery procedure if two hosts are lost while it runs" {
  printf '%s\n' 'cluster c1' 'installed zookeeper-data' 'member '{1,2,3} | tee db{1,2,3}.facts
  cat >>bin/ssh <<'END'
echo "clock $(date +%s%3N)"
[ "$host" = db1 ] || ! grep -v ' probe ' calls | grep -q ^db2 || exit 255
END
  run -69 zkctl deploy site
  assert_line --regexp 'are done; ZooKeeper has no majority without db2 and db3.* --replace db3, .* --accept-loss'
  refute_output --partial 'command again'
  run -4 zkctl deploy site
  assert_line --regexp 'ZooKeeper has no majority without db2 and db3'
  refute_output --regexp 'command again|--skip'
}

@test "deploy checks that the package fits every host before it changes one" {
  command -v apt-get dpkg-deb || skip "needs apt"
  # The hosts run the real check. Their apt has one source, whose list has not been downloaded. db3's is empty.
  cat >>bin/ssh <<'END'
[[ $call == probe* ]] || exit 0
[ "$host" = db2 ] && echo architecture sparc || echo "architecture $(dpkg --print-architecture)"
call="lease='$PWD/$host/lease' state='$PWD/$host/state'; $call"
APT_CONFIG=$PWD/$host/apt.conf bash -c "${script%$'\n'*}"$'\n'"$call" | grep ^uninstallable || true
END
  local architecture host
  architecture=$(dpkg --print-architecture)
  control() { printf '%s\n' "Package: $1" 'Version: 1' "Architecture: $architecture" 'Maintainer: m' 'Description: d' "$2"; }
  for host in db1 db2 db3; do
    mkdir -p $host/{source,etc/apt/{apt.conf,sources.list,preferences}.d,var/lib/{apt/lists/partial,dpkg},var/cache/apt}
    touch $host/{source/Packages,var/lib/dpkg/status}
    echo "Dir \"$PWD/$host\"; Dir::State::status \"$PWD/$host/var/lib/dpkg/status\";" >$host/apt.conf
    echo 'APT::Get::Show-User-Simulation-Note false;' >>$host/apt.conf
    echo "deb [trusted=yes] file:$PWD/$host/source ./" >$host/etc/apt/sources.list
  done
  control libneeded $'Filename: libneeded.deb\nSize: 1' >db1/source/Packages
  install -d -m 755 package/DEBIAN
  control cantle $'Depends: libneeded (>= 1)\nProvides: cantle-zookeeper-tls' >package/DEBIAN/control
  dpkg-deb --build package cantle.deb
  run -4 zkctl deploy site --package cantle.deb
  refute_line --partial db1:
  assert_line --partial "db2: its architecture is sparc, but the package is for $architecture"
  assert_line --regexp 'db3: apt cannot install the package: cantle : Depends: libneeded \(>= 1\)'
  run -1 grep -v '^db. probe ' calls
  assert_equal "$(ls db1/var/lib/apt/lists)" partial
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

@test "deploy refuses a file that its daemon could not start with" {
  local file line
  cp -a site/hosts/db3 good
  while read -r file line; do
    printf '%b\n' "$line" >>"site/hosts/db3/$file"
    run -4 zkctl deploy site
    assert_output --regexp "db3/$file: line [0-9]+: |db3: /missing does not exist"
    rm -r site/hosts/db3
    cp -a good site/hosts/db3
  done <<'END'
zoo.cfg syncLimit=20 # slow disks
zoo.cfg reconfigEnabled=yes
cantle.conf metrics-listen = "db3"
cantle.conf coord = "db3:2181"
cantle.conf tls-key = "/missing"
partd-p3.env CANTLE_LISTEN="db3"
END
  echo db3 >site/hosts/db3/zoo.address
  run -4 zkctl deploy site
  assert_output --partial 'db3/zoo.address: it must hold one IP address'
  rm site/hosts/db3/zoo.address
  sed -i /db2/d site/roles.conf site/hosts/*/roles.conf
  run -4 zkctl deploy site
  assert_output --partial 'db2: roles.conf would lock this host out'
  run -1 grep -v '^db. probe ' calls
}

@test "deploy refuses a host key that ZooKeeper cannot use" {
  printf '%s\n' subjectAltName=DNS:db2 extendedKeyUsage=serverAuth,clientAuth >extensions
  openssl genpkey -algorithm ed448 >site/certs/db2.key
  openssl req -new -key site/certs/db2.key -subj /CN=db2 |
    openssl x509 -req -CA site/certs/ca.pem -CAkey site/certs/ca.key -extfile extensions >site/certs/db2.pem
  zkctl setup site
  run -4 zkctl deploy site
  assert_output --partial 'db2: host.key is of type ED448, which ZooKeeper cannot use'
}

@test "deploy refuses a stale copy and a second deploy, and names idle cores" {
  facts() { printf '%s\n' "clock $(date +%s%3N)" "$@" | tee db{1,2,3}.facts; }
  cp -a site copy
  zkctl setup site --app shop --writer orders
  facts "revision $(tail -n 1 site/revisions)" 'cores 16'
  run -2 zkctl deploy site --dry-run
  assert_output --partial 'db1: about 12 of its 16 cores will stay idle'
  run -4 zkctl deploy copy
  assert_output --partial 'is stale: it has revision 1, and db1 has revision 2'
  zkctl setup copy --app blog --writer posts
  run -4 zkctl deploy copy
  assert_output --partial 'has diverged'
  run -2 zkctl deploy copy --force --dry-run
  facts 'leased /srv/site on laptop'
  run -4 zkctl deploy site
  assert_output --partial 'another deploy is running'
  run -3 zkctl deploy site --skip db9
  run -1 grep -v '^db. probe ' calls
}
