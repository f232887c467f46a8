#!/usr/bin/env bash
# `make demo`: loads this machine's Debian package index into a hash table, then goes from three servers to five to
# four under load. One server is killed while replicas are moving, and a partition is split. At the end every record is
# verified on every replica. Meanwhile, transactions move money between accounts, and their total must not change.
set -euo pipefail

COORD=${COORD:-file}               # file (embedded) or zk (a private ZooKeeper ensemble)
REPLICATION=${REPLICATION:-quorum} # quorum or push
KEEP=${KEEP:-0}                    # 1: leave the cluster running
RATE=${RATE:-500}                  # records per second of the background load
BIN=${CANTLE_BIN:-$(cd "$(dirname "$0")/../.." && pwd)/build/release/bin}
export PATH=$BIN:$PATH

WORK=$(mktemp -d "${TMPDIR:-/tmp}/cantle-demo.XXXXXX")
INPUT=$WORK/packages.deb822
readonly ACCOUNTS=20 BALANCE=150
export CANTLE_LOCAL_DIR=$WORK/cluster

main() {
  trap finish EXIT
  trap 'exit 130' INT TERM
  step "Start three servers (coordination: $COORD) and create a $REPLICATION hash table with 256 buckets"
  quietly cantle-local up --servers 3 --coord "$COORD"
  eval "$(cantle-local env)"
  quietly zkctl table create pkgs --keyspace hash --buckets 256 --replication "$REPLICATION"
  say "$(replica_counts)"
  step "Load this machine's package index"
  load_index
  rebalance_under_load
  summary
  SUCCEEDED=1
}

rebalance_under_load() {
  step "Keep writing new records, at up to $RATE per second"
  write_until_stopped &
  WRITER=$!
  step "Add two servers and plan their share"
  plan_growth
  step "Keep transferring money between $ACCOUNTS accounts in a quorum table, with transactions"
  open_accounts
  transfer_until_stopped &
  TELLER=$!
  step "Apply the plan, and kill p1 while replicas are moving"
  apply_with_crash
  step "Split a partition"
  split_partition
  step "Remove p2"
  remove_server
  step "Stop writing and verify every record on every replica"
  verify_records
  step "Check the total of the accounts"
  check_accounts
}

step() { printf '%d. %s\n' "$((++STEP))" "$*"; }
say() { printf '   %s\n' "$*"; }
quietly() { "$@" >>"$WORK/commands.log" 2>&1 || fail "$*"; }
fail() {
  printf 'demo: failed: %s\n' "$*" >&2
  exit 1
}
copies_left() { routegen status pkgs --json | jq .copies_left; }
replica_counts() {
  routegen table pkgs --json | jq -rs '"replicas: " + (map(.servers[]) | group_by(.) | map("\(.[0]) \(length)") | join(", "))'
}

load_index() {
  apt-cache dumpavail >"$INPUT" || true
  if [ "$(grep -c '^Package:' "$INPUT")" -lt 1000 ]; then
    say "the package lists are empty; running apt-get update"
    if [ "$(id -u)" = 0 ]; then apt-get update -qq; else sudo apt-get update -qq; fi
    apt-cache dumpavail >"$INPUT"
  fi
  [ "$(grep -c '^Package:' "$INPUT")" -ge 1000 ] || fail "apt-cache dumpavail lists too few packages"
  # On a multiarch system, the index lists a package once for each architecture.
  partc load pkgs "$INPUT" --format deb822 --duplicates last --json >"$WORK/load.json"
  say "$(jq -r '"\(.records) records in \(.seconds * 10 | round / 10) s"' "$WORK/load.json")"
}

# Every record has a new key and is appended to the input once acknowledged, so verification notices any lost write.
write_until_stopped() {
  local round=0
  while [ -d "$WORK" ] && [ ! -e "$WORK/stop" ]; do
    round=$((round + 1))
    seq -f "Package: cantle-demo-$round-%.0f" "$((2 * RATE))" | sed 's/.*/\n&\nVersion: 1/' >"$WORK/batch"
    partc load pkgs "$WORK/batch" --format deb822 --rate "$RATE" --window 64 --batch 1 --timeout 120s --json \
      >>"$WORK/writes.json" 2>>"$WORK/commands.log"
    cat "$WORK/batch" >>"$INPUT"
  done
}

account_op() { printf '{"%s": {"table": "accounts", "key": "%s"%s}}\n' "$1" "$2" "${3:+, $3}"; }

open_accounts() {
  local n
  quietly zkctl table create accounts --keyspace hash --buckets 8 --replication quorum
  for ((n = 0; n < ACCOUNTS; n++)); do account_op put "a$n" "\"value\": $BALANCE"; done | quietly partc txn --timeout 120s
  : >"$WORK/transfers"
}

# Each transfer also increments a counter, so the check notices one that is lost or applied twice.
transfer_until_stopped() {
  local amount from to
  while [ -d "$WORK" ] && [ ! -e "$WORK/stop" ]; do
    amount=$((1 + RANDOM % 50)) from=$((RANDOM % ACCOUNTS))
    to=$(((from + 1 + RANDOM % (ACCOUNTS - 1)) % ACCOUNTS))
    {
      account_op incr "a$from" "\"by\": -$amount"
      account_op incr "a$to" "\"by\": $amount"
      account_op incr transfers
    } | partc txn --timeout 120s 2>>"$WORK/commands.log"
    echo >>"$WORK/transfers"
    sleep 0.05
  done
}

check_accounts() {
  local n total
  wait "$TELLER" || fail "a transfer failed"
  TELLER=
  TRANSFERS=$(wc -l <"$WORK/transfers")
  total=$(for ((n = 0; n < ACCOUNTS; n++)); do account_op get "a$n"; done | partc txn --timeout 120s --json |
    jq '.records | map(.value | tonumber) | add')
  [ "$total" = $((ACCOUNTS * BALANCE)) ] || fail "the total changed from $((ACCOUNTS * BALANCE)) to $total"
  [ "$(partc get accounts transfers)" = "$TRANSFERS" ] ||
    fail "the number of applied transfers differs from the number of acknowledged ones"
  say "the total is still $total after $TRANSFERS transfers, each applied once"
}

# Writes plan.json and returns the status of routegen plan. On an overloaded machine, a server can be unfit for a while.
plan_with_fit_servers() {
  local began=$SECONDS status
  while :; do
    status=0
    routegen plan pkgs --json >"$WORK/plan.json" 2>>"$WORK/commands.log" || status=$?
    grep -qE '"(unfit|down)"' "$WORK/plan.json" || return "$status"
    [ $((SECONDS - began)) -lt 120 ] || fail "a server has been unfit or down for 120 s"
    sleep 0.5
  done
}

plan_growth() {
  quietly cantle-local add server
  quietly cantle-local add server
  plan_with_fit_servers || [ $? = 2 ]
  MOVES=$(jq .moves "$WORK/plan.json")
  say "$(jq -r '"\(.moves) moves (minimum \(.minimum)), \(.leader_changes) leader changes"' "$WORK/plan.json")"
}

# The moves start one at a time, so that even a fast machine is in the middle of them when p1 dies.
apply_with_crash() {
  local began=$SECONDS left
  quietly routegen apply "$WORK/plan.json" --no-wait --copies 1
  until [ "$(copies_left)" -lt "$MOVES" ]; do
    [ $((SECONDS - began)) -lt 120 ] || fail "no replica moved in 120 s"
    sleep 0.05
  done
  quietly cantle-local kill p1
  left=$(copies_left)
  [ "$left" -gt 0 ] || fail "the moves finished before p1 was killed"
  quietly zkctl table set pkgs move_copies --default
  sleep 2
  quietly cantle-local start p1
  say "killed p1 with $left copies left and restarted it 2 s later"
  quietly routegen status pkgs --wait --timeout 10m
  GROW_SECONDS=$((SECONDS - began))
  say "$(replica_counts)"
}

split_partition() {
  quietly splitter split pkgs 1 --timeout 120s
  say "the table now has $(routegen table pkgs --json | jq -s length) partitions"
}

remove_server() {
  local began=$SECONDS
  REMOVED=$(zkctl node show p2 --json | jq '.assignments | length')
  quietly zkctl node remove p2 --timeout 10m
  SHRINK_SECONDS=$((SECONDS - began))
  quietly cantle-local stop r2 p2
  if grep -q '^warning: avoiding' "$WORK/commands.log"; then
    say "the removal avoided an unfit server; rebalancing"
    plan_with_fit_servers || quietly routegen apply "$WORK/plan.json" --timeout 10m
  fi
  say "$(replica_counts)"
}

verify_records() {
  : >"$WORK/stop"
  wait "$WRITER" || fail "a background write failed"
  WRITER=
  quietly partc verify pkgs --against "$INPUT" --format deb822 --timeout 120s
  quietly zkctl fsck
  plan_with_fit_servers || fail "the table is not balanced"
  RECORDS=$(partc count pkgs)
  [ "$(partc count pkgs --prefix cantle-demo-)" = "$(jq -s 'map(.records) | add' "$WORK/writes.json")" ] ||
    fail "the number of new records differs from the number of acknowledged writes"
  say "all replicas match the input, and the table is balanced"
}

summary() {
  printf '\nSummary\n'
  printf '   %-24s%s\n' \
    "3 to 5 servers" "$MOVES replicas moved in $GROW_SECONDS s, including the crash" \
    "5 to 4 servers" "$REMOVED replicas moved in $SHRINK_SECONDS s" \
    "writes during the moves" "$(jq -rs '"\(map(.records) | add) acknowledged, \(map(.rejected) | add) rejected"' "$WORK/writes.json")" \
    "longest write pause" "$(jq -s 'map(.longest_gap_ms) | max | round' "$WORK/writes.json") ms" \
    "transfers" "$TRANSFERS, with the total unchanged" \
    "records verified" "$RECORDS"
}

STEP=0 SUCCEEDED=0 WRITER='' TELLER=''
finish() {
  local status=$? job
  trap - EXIT
  for job in $WRITER $TELLER; do
    # shellcheck disable=SC2046  # one word per process ID
    kill $(pgrep -P "$job") "$job" 2>/dev/null || true
  done
  if [ "$SUCCEEDED" = 0 ] && [ "$status" != 130 ]; then
    tail -n 10 "$CANTLE_LOCAL_DIR"/run/*.log "$WORK/commands.log" >&2 || true
  fi
  if [ "$KEEP" = 1 ] && [ -d "$CANTLE_LOCAL_DIR/run" ]; then
    # shellcheck disable=SC2016  # for the reader's shell
    printf '\nThe cluster is still running. To use it:\n  eval "$(%q --dir %q env)"\n' "$BIN/cantle-local" "$CANTLE_LOCAL_DIR"
    printf '  partc get pkgs bash\n  routegen draw pkgs >pkgs.svg\n  cantle-local down --purge\n'
  else
    if [ -d "$CANTLE_LOCAL_DIR/run" ]; then cantle-local down --purge; fi
    rm -rf "$WORK"
  fi
  if [ "$SUCCEEDED" = 1 ]; then
    echo "demo: ok"
    exit 0
  fi
  echo "demo: failed" >&2
  exit $((status ? status : 1))
}

# test/faults/secure_cluster.bats sources this file to run the same steps across hosts.
if [ "${BASH_SOURCE[0]}" = "$0" ]; then main "$@"; fi
