#!/usr/bin/env bats
# A bad day for each job queue library, on two gateways with default settings. BACKLOG_JOBS jobs of 3 KB (default 50,000)
# pile up while the workers are down, and must then run exactly once. A second backlog is purged, which must free the
# space. `make test-queues` installs the libraries. BACKLOG_SERVERS=1 saves CPU time.
#
# Each application in lib/resp/backlog connects to REDIS_URL and has these subcommands:
#   fill FIRST END   Enqueue the jobs from FIRST to END - 1. Odd ones are delayed, and two of every twenty fail once.
#   work             Run jobs until SIGTERM. Each attempt appends the job's number to the file "done" or "failed".
#   purge COUNT      Remove the finished jobs and the COUNT waiting ones with the library's own commands.
# bats file_tags=slow,queues,soak,early
load ../lib/cluster
load ../lib/resp

export BATS_TEST_TIMEOUT=7200
export NODE_PATH=${NODE_PATH:-$BATS_TEST_DIRNAME/../../build/node/node_modules}
COUNT=${BACKLOG_JOBS:-50000}
APPS=$TEST_LIB/resp/backlog

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  CLIENTS=()
}
teardown() {
  local pid
  for pid in "${CLIENTS[@]}"; do kill -KILL -- "-$pid" 2>/dev/null || true; done
  tail -n 15 ./*.log | cut -c 1-300
  resp_down
  own_cluster_down
}

# client N SUBCOMMAND ARG...: starts the application on gateway N % 2, in a process group because RQ forks.
client() {
  spawn "$2.$1.log" setsid env REDIS_URL="${URLS[$1 % 2]}" "${APP[@]}" "${@:2}"
  CLIENTS+=("$SPAWN_PID")
}
await_clients() {
  while ((${#CLIENTS[@]})); do
    wait "${CLIENTS[0]}"
    CLIENTS=("${CLIENTS[@]:1}")
  done
}

fill() {
  client 0 fill 0 $((COUNT / 2))
  client 1 fill $((COUNT / 2)) "$COUNT"
  await_clients
}

done_at_least() { (($(wc -l <./done) >= $1)); }
work() {
  local n tenth pid
  for n in $(seq "$1"); do client "$n" work; done
  for tenth in {1..10}; do
    wait_for $((120 + COUNT / 100)) done_at_least $((COUNT * tenth / 10))
  done
  for pid in "${CLIENTS[@]}"; do kill "$pid"; done
  await_clients
  sort -n ./done | cmp - <(seq 0 $((COUNT - 1)))
  sort -n failed | cmp - <(seq 0 $((COUNT - 1)) | awk '$1 % 20 < 2')
  run -1 grep -E '(Reply|Response|Command|Connection|Timeout)Error|Missing lock|could not renew' work.*.log
}

# The space that one server's index uses, including tombstones. It follows writes with a delay.
index_kib() {
  "$TEST_LIB/rpc.py" "$CLUSTER_DIR/run/p1.sock" status |
    jq -e '.counts | from_entries | (.index_bytes - .index_free_bytes) / 1024 | floor'
}
index_is() { test "$(index_kib)" "$@"; }
# Only a few records remain, such as statistics and the workers' registrations.
few_records() { partc scan resp --limit 40 --json >records && (($(wc -l <records) < 40)); }
report() { echo "# $1 after $SECONDS s: index $(index_kib) KiB, gateway's peak $(peak_mib "$RESP_PID") MiB" >&3; }

# bad_day WORKER_PROCESSES COMMAND...
bad_day() {
  APP=("${@:2}")
  cluster_up --servers "${BACKLOG_SERVERS:-3}" --mdservers 1 --resp
  resp_up
  URLS=("$CANTLE_RESP" "$RESP_URL")
  fill
  report enqueued
  work "$1"
  report worked
  fill
  wait_for 60 index_is -gt $((2 * COUNT))
  report 'enqueued again'
  client 1 purge "$COUNT"
  await_clients
  report purged
  wait_for 900 few_records # sweeps can be ten minutes apart
  wait_for 120 index_is -lt $((512 + COUNT * 6 / 10)) # a tenth of the two backlogs
  report freed
  assert [ "$(peak_mib "$RESP_PID")" -lt 1024 ]
}

@test "BullMQ runs one backlog and purges another" {
  node -e 'require.resolve("bullmq")' || skip "needs Node.js and BullMQ: make queue-deps"
  bad_day 2 node "$APPS/bullmq_jobs.js"
}

@test "Sidekiq runs one backlog and purges another" {
  command -v sidekiq || skip "needs ruby-sidekiq: make queue-deps"
  bad_day 2 ruby "$APPS/sidekiq_jobs.rb"
}

@test "Celery runs one backlog and purges another" {
  bad_day 8 /usr/bin/python3 "$APPS/celery_jobs.py"
}

@test "RQ runs one backlog and purges another" {
  bad_day 8 /usr/bin/python3 "$APPS/rq_jobs.py"
}
