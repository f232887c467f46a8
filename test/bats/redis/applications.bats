#!/usr/bin/env bats
# Job queues from Debian. The producer uses one gateway and the worker another.
# bats file_tags=full
load ../../lib/cluster
load ../../lib/resp

setup_file() {
  cluster_up --servers 1 --mdservers 1 --resp
  cli -e dbsize
}
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  resp_up
}
teardown() {
  kill "${PRODUCER:-}" "${WORKER:-}" 2>/dev/null || true
  tail -n 30 producer.log worker.log
  resp_down
  cluster_diagnose
}

# work SCRIPT PYTHON_ARG...: starts the worker once the script has filled the queue. The script stops it by a broadcast.
work() {
  spawn producer.log env REDIS_URL="$CANTLE_RESP" /usr/bin/python3 "$TEST_LIB/resp/$1"
  PRODUCER=$SPAWN_PID
  wait_for 120 grep -q enqueued producer.log
  spawn worker.log env REDIS_URL="$RESP_URL" PYTHONPATH="$TEST_LIB/resp" timeout -k 5 240 /usr/bin/python3 "${@:2}"
  WORKER=$SPAWN_PID
  wait "$PRODUCER"
  PRODUCER=
  wait "$WORKER"
  WORKER=
  run -1 grep -E 'ResponseError|ConnectionError' worker.log
}

@test "Celery runs a large backlog, a chord, retries and remote control" {
  work celery_app.py -m celery -A celery_app worker --concurrency 2
  run -0 cli -n 1 exists celery unacked unacked_index
  assert_output 0
}

@test "RQ runs queued, dependent, scheduled and failing jobs" {
  work rq_app.py -c 'import rq.cli; rq.cli.main()' worker --with-scheduler --url "$RESP_URL"
  run -0 cli exists rq:queue:default rq:workers
  assert_output 0
}
