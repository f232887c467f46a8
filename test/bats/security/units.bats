#!/usr/bin/env bats
# The units' sandboxes and dependencies against their programs. `make test-deb` runs the units themselves.
load ../../lib/cluster

setup() {
  command -v systemd-analyze >/dev/null || skip "no systemd-analyze"
  ROOT=$BATS_TEST_DIRNAME/../../..
  cd "$BATS_TEST_TMPDIR" || return
}

sandbox() { sed -n '/^NoNewPrivileges/,/^SystemCallErrorNumber/p' "$1"; }

@test "all units share a sandbox that allows the system calls and address families of their programs" {
  local unit model=$ROOT/systemd/partd@.service
  for unit in "$ROOT"/systemd/*.service; do
    diff <(sandbox "$model") <(sandbox "$unit")
    nm -Du "$CANTLE_BIN/$(grep -oP '^ExecStart=@PREFIX@/bin/\K\w+' "$unit")" | grep -oP ' U \K\w+' >>used
  done
  # The backup, archive and mirror units start partc, which executes this program.
  nm -Du "$CANTLE_BIN/partc-backup" | grep -oP ' U \K\w+' >>used
  grep -rhoP '\b(SYS|__NR)_\K[a-z_0-9]+' "$ROOT"/{cmd,lib} >>used
  grep -qx mincore used
  # Only root changes owners. The others are library functions with the names of obsolete system calls.
  "$TEST_LIB/unit_filter.py" "$model" | grep -vxE 'fchown|fchownat|execv|gethostname|syscall' >denied
  grep -qx reboot denied
  run -1 grep -xFf denied used
  run -1 grep -vxFf <(grep -oE 'AF_\w+' "$model" && echo AF_UNSPEC) <(grep -rhoE '\bAF_\w+' "$ROOT"/{cmd,lib})
}

@test "every long-running unit can be reloaded" {
  run -1 grep -vE '/partc-(backup|job-.*)@' <(grep -L '^ExecReload=kill -HUP' "$ROOT"/systemd/*.service)
}

@test "no unit that restarts ever gives up" {
  local unit
  for unit in "$ROOT"/systemd/*.service; do
    if grep -q '^Restart=' "$unit"; then grep -x StartLimitIntervalSec=0 "$unit"; fi
  done
}

@test "a site's servers and ZooKeeper require their disks, and the boot waits for none of them" {
  local unit
  unset CANTLE_COORD CANTLE_CLUSTER
  zkctl setup site db1 --disks /var/lib/cantle,/srv/a
  sed -i '/^\[partd\]/a index-dir = "/srv/index"' site/hosts/db1/cantle.conf
  zkctl setup site
  for unit in "$ROOT"/systemd/{md,partd,repl}*; do sed "s|@PREFIX@/bin|$CANTLE_BIN|" "$unit" >"${unit##*/}"; done
  for unit in partd@p1 partd@p1-2; do install -D "site/hosts/db1/$unit.dropin" $unit.service.d/50-site.conf; done
  sed -i "s|^ExecStart=partd|ExecStart=$CANTLE_BIN/partd|" ./*.d/50-site.conf
  cp site/hosts/db1/cantle-zookeeper.service .
  printf '[Unit]\nWants=cantle-zookeeper.service\n' >multi-user.target
  dump() { SYSTEMD_UNIT_PATH=$PWD: SYSTEMD_LOG_LEVEL=debug systemd-analyze verify --man=no "$1" 2>&1; }
  dump mdserver@m1.service | grep 'RequiresMountsFor: /var/lib/cantle/m1 '
  dump partd@p1.service | grep 'RequiresMountsFor: /srv/index '
  dump partd@p1-2.service | grep 'RequiresMountsFor: /srv/a '
  dump cantle-zookeeper.service | grep 'RequiresMountsFor: /var/lib/cantle-zookeeper/1 '
  dump multi-user.target >boot
  grep 'Wants: cantle-zookeeper.service' boot
  run -1 grep 'After: cantle-zookeeper.service' boot
}

@test "each job's unit requires its own mount, registers the job and reports its failure" {
  local unit kind
  for unit in "$ROOT"/systemd/partc-*; do sed "s|@PREFIX@/bin|$CANTLE_BIN|" "$unit" >"${unit##*/}"; done
  SYSTEMD_UNIT_PATH=$PWD: SYSTEMD_LOG_LEVEL=debug systemd-analyze verify --man=no \
    partc-{backup@backup,archive@archive,mirror@mirror}.service partc-backup@timed.timer >dump 2>&1
  for kind in backup archive mirror; do
    grep "RequiresMountsFor: /var/lib/cantle-backup/$kind " dump
    grep "Wants: partc-job-expected@$kind:$kind.service" dump
    grep "OnFailure: partc-job-failed@$kind:$kind.service" dump
  done
  grep 'Wants: partc-job-expected@backup:timed.service' dump
}
