#!/usr/bin/env bats
# What the systemd units rely on. `make test-deb` runs the units themselves.
load ../lib/cluster

setup() {
  ROOT=$BATS_TEST_DIRNAME/../..
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$PWD/c
  STARTED=()
}
teardown() {
  local pid
  for pid in "${STARTED[@]}"; do
    if jobs -pr | grep -x "$pid" >/dev/null; then kill -KILL "$pid" || true; fi
    wait "$pid" || true
  done 2>/dev/null
  [ "${BATS_TEST_COMPLETED:-}" = 1 ] || tail -n 15 ./*.log || true
  own_cluster_down
}

background() {
  spawn "$@"
  STARTED+=("$SPAWN_PID")
}

# start_unit NAME INSTANCE: runs the unit's command, with its directories below the current one.
start_unit() {
  local command
  read -ra command < <(sed -n "s|%i|$2|g; s|%S|$PWD/var/lib|g; s|%t|$PWD/run|g; s|^ExecStart=@PREFIX@/bin/||p" "$ROOT/systemd/$1.service")
  background "$1.log" "${command[@]}"
}

install_config() {
  mkdir -p {etc,run,var/lib,var/log}/cantle var/lib/cantle-index
  sed -E "s#(\"|file://)/#\1$PWD/#" "$ROOT/etc/cantle.conf" >etc/cantle/cantle.conf
  export CANTLE_CONFIG=$PWD/etc/cantle/cantle.conf
  ADDRESS=127.$((SRANDOM % 250 + 1)).$((SRANDOM % 250)).1
}

host_works() {
  zkctl wait node:m1:active node:p1:ready
  zkctl table create t --replication push --replicas 1
  partc put t k v
  wait_for 30 grep -q ' ready ' replpush@.log
  local pid
  for pid in "${STARTED[@]}"; do kill -0 "$pid"; done
}

@test "the commands of all daemon units run side by side with every example setting enabled" {
  install_config
  "$ROOT/test/lib/example_config.sh" etc/cantle "$ADDRESS"
  zkctl init
  start_unit mdserver@ m1
  local unit
  for unit in "$ROOT"/systemd/*.service; do
    [[ $unit == */mdserver@.service || $unit == */partc-* ]] || start_unit "$(basename "$unit" .service)" p1
  done
  wait_for 30 grep -q ' ready ' httpgate.log
  wait_for 30 grep -q ' ready ' respgate.log
  host_works
  assert_exists var/lib/cantle-index/p1/data.mdb
}

@test "every example path outside /etc is writable in the sandbox of partd and replpush" {
  local unit writable
  grep -oP '^#[a-z-]+ = "(file://)?\K/(?!etc/)[^"]*' "$ROOT/etc/cantle.conf" >paths
  for unit in partd replpush; do
    writable=$(awk -F '[= ]' 'BEGIN { base["StateDirectory"] = "/var/lib"; base["LogsDirectory"] = "/var/log"; base["RuntimeDirectory"] = "/run" }
      $1 in base { for (i = 2; i <= NF; i++) print "^" base[$1] "/" $i "/" }' "$ROOT/systemd/$unit@.service")
    run -1 grep -v "${writable:?}" paths
  done
  assert_equal "$(grep -L '^LogsDirectory=cantle$' "$ROOT"/systemd/*.service)" ''
}

# bats test_tags=full
@test "replpush leaves a top-level listen address to its partd" {
  install_config
  printf 'coord = "file://%s/coord"\nlisten = "%s:7410"\n[mdserver]\nlisten = "%s:7400"\n' "$PWD" "$ADDRESS" "$ADDRESS" >"$CANTLE_CONFIG"
  zkctl init
  start_unit mdserver@ m1
  start_unit partd@ p1
  start_unit replpush@ p1
  host_works
}

# bats test_tags=full
@test "files that root creates in a service's directory belong to the service" {
  [ "$EUID" = 0 ] || skip "needs root"
  install -d -o nobody state state/{m1,p1}
  touch outside
  export CANTLE_COORD=file://$PWD/state/new/coord
  zkctl init --audit-log state/audit.log
  assert_exists state/audit.log
  background m1.log mdserver run --id m1 --data-dir state/m1 --listen 127.0.0.1:0 --socket "$PWD/m1.sock"
  background p1.log partd run --id p1 --data-dir state/p1 --listen 127.0.0.1:0 --socket "$PWD/p1.sock"
  zkctl wait node:m1:active node:p1:ready
  assert_equal "$(find state/new ! -user nobody)" ''
  replpush once --id p1 --data-dir state/p1 --socket "$PWD/r1.sock"
  ln -s "$PWD/outside" state/p1/symbolic-link
  ln outside state/p1/hard-link
  kill "${STARTED[@]}"
  wait "${STARTED[@]}"
  STARTED=()
  assert_equal "$(find state ! -user nobody ! -name '*-link')" ''
  assert_equal "$(stat -c %U outside)" root
}

feeds() { grep -ao WATCHDOG=1 messages | wc -l; }
feeds_exceed() { [ "$(feeds)" -gt "$1" ]; }
stalls() { grep -c "thread-stalled thread=$2" "c/run/$1.log" || true; }
stalls_exceed() { [ "$(stalls "$1" "$2")" -gt "$3" ]; }
# Returns once the receiver has written everything that was sent before.
flush_messages() {
  socat -u - UNIX-SENDTO:notify <<<"mark $1"
  wait_for 30 grep -aq "mark $1" messages
}

# stall SERVER THREAD FILE COMMAND...: blocks the sync of FILE that COMMAND causes, and checks the watchdog.
stall() {
  local name=$1 thread=$2 tracer fed
  background "strace-$thread.log" strace -f -e trace=fdatasync -e inject=fdatasync:delay_enter=600s -P "$PWD/$3" \
    -p "$(cut -d' ' -f1 "c/run/$name.pid")"
  tracer=$SPAWN_PID
  wait_for 30 grep -q attached "strace-$thread.log"
  background command.log "${@:4}"
  wait_for 30 grep -q 'fdatasync(' "strace-$thread.log"
  wait_for 30 stalls_exceed "$name" "$thread" $(($(stalls "$name" "$thread") + 1))
  flush_messages "$thread before"
  fed=$(feeds)
  wait_for 30 stalls_exceed "$name" "$thread" $(($(stalls "$name" "$thread") + 3))
  flush_messages "$thread after"
  assert_equal "$(feeds)" "$fed"
  kill -KILL "$tracer"
  wait_for 30 feeds_exceed "$fed"
}

# supervised SERVER: a cluster in which that server has a watchdog.
supervised() {
  cluster_up --servers 2 --mdservers 1
  background socat.log socat -u UNIX-RECV:notify OPEN:messages,creat,append
  wait_for 30 test -S notify
  server stop "$1"
  server start "$1" --wrap "env NOTIFY_SOCKET=$PWD/notify WATCHDOG_USEC=200000"
  zkctl table create t --replication push --replicas 2
  wait_for 30 feeds_exceed 3
}

# bats test_tags=full
@test "partd stops feeding the watchdog while its journal or index thread is stuck" {
  supervised p1
  partc put t k first --level all
  stall p1 journal "$(grep -la first c/p1/journal/* | head -n 1)" partc put t k second --level all
  stall p1 index c/p1/index/data.mdb partc put t k third --level all
}

# bats test_tags=full
@test "mdserver stops feeding the watchdog while its store is stuck" {
  supervised m1
  stall m1 store "$(find c/m1 -name data.mdb)" zkctl table create u --replication push --replicas 1
}

# bats test_tags=full
@test "replpush stops feeding the watchdog while it cannot save its positions" {
  supervised r1
  records input 50
  stall r1 positions "$(find c/p1 -name data.mdb ! -path '*/index/*')" partc load t input --format tsv --batch 1
}
