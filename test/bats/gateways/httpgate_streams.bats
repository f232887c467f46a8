#!/usr/bin/env bats
# Scans and watches with slow readers, over HTTP/1.0, and behind nginx.
# bats file_tags=full
load ../../lib/cluster
load ../../lib/http

RECORDS=400

setup_file() {
  cluster_up --servers 1 --mdservers 1
  zkctl table create big --replication quorum --replicas 1 --keyspace range
  zkctl table create small --replication quorum --replicas 1 --keyspace range
  # 40 MB: more than all socket buffers on the way.
  for n in $(seq "$RECORDS"); do printf 'k%04d\t%0100000d\n' "$n" 0; done | partc load big --format tsv
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  touch resume
  for pid in ${CLIENT:-} ${NGINX:-}; do kill "$pid" 2>/dev/null || true; done
  cluster_diagnose
  gateway_down
}

# nginx_up UPSTREAM: starts a private nginx with the proxy defaults, except that it buffers only in memory, so that a
# paused client keeps the scan open. Sets NGINX and PROXY.
nginx_up() {
  local port
  port=$(free_port)
  cat >nginx.conf <<END
daemon off; master_process off; pid nginx.pid; events {}
http {
  access_log off; gzip on; proxy_max_temp_file_size 0;
  $(printf '%s_temp_path nginx.tmp; ' client_body proxy fastcgi uwsgi scgi)
  server { listen 127.0.0.1:$port; location / { proxy_pass $1; include /etc/nginx/proxy_params; } }
}
END
  spawn nginx.log /usr/sbin/nginx -p "$PWD" -c nginx.conf -e stderr
  NGINX=$SPAWN_PID PROXY=http://127.0.0.1:$port
  wait_for 30 curl -sf "$PROXY/v1/health"
}

# pause_scan URL [CURL_ARG...]: starts a scan whose reader stops after the first byte. Sets CLIENT.
pause_scan() {
  rm -f started resume status
  # shellcheck disable=SC2016
  spawn lines bash -c '{ curl -sf "$@"; echo $? >status; } |
    { dd bs=1 count=1 status=none; touch started; until [ -e resume ]; do sleep 0.05; done; cat; }' \
    - "$1/v1/tables/big/scan" "${@:2}"
  CLIENT=$SPAWN_PID
  wait_for 30 test -e started
}

# resume_scan STATUS: lets the reader continue, and checks the exit status of curl.
resume_scan() {
  touch resume
  wait "$CLIENT"
  assert_equal "$(<status)" "$1"
}

kill_gateway() {
  kill "-$1" "$GATEWAY_PID"
  touch resume
  wait "$GATEWAY_PID" || [ "$1" = KILL ]
  GATEWAY_PID=
}

@test "an HTTP/1.0 scan that is cut short ends with a reset" {
  for signal in KILL TERM; do
    gateway_up
    pause_scan "$GATEWAY_URL" --http1.0
    kill_gateway "$signal"
    resume_scan 56
  done
}

@test "a shutdown ends a scan with an error line" {
  gateway_up
  pause_scan "$GATEWAY_URL"
  kill_gateway TERM
  resume_scan 18
  assert_equal "$(tail -n 1 lines | jq -r '.type + " " + .code')" 'error UNAVAILABLE'
}

@test "behind nginx, a scan is complete or fails, over TCP and a Unix socket" {
  for upstream in tcp unix; do
    for signal in TERM KILL; do
      gateway_up --listen "unix:$PWD/s"
      if [ "$upstream" = tcp ]; then nginx_up "$GATEWAY_URL"; else nginx_up "http://unix:$PWD/s"; fi
      request 200 GET "$PROXY/v1/tables/big/scan?limit=3&keys_only"
      assert_json .key 'k0001 k0002 k0003'
      pause_scan "$PROXY"
      kill_gateway "$signal"
      resume_scan 18
      kill "$NGINX"
    done
  done
}

@test "behind nginx, a watch delivers each change at once" {
  gateway_up
  nginx_up "$GATEWAY_URL"
  spawn events curl -sN "$PROXY/v1/tables/small/watch"
  CLIENT=$SPAWN_PID
  wait_for 30 grep -q '"synced"' events
  request 200 PUT "$PROXY/v1/tables/small/records/?key=.." -d v
  wait_for 30 grep -qF '"key":".."' events
  gateway_down
  wait "$CLIENT" || truncated=$?
  assert_equal "$truncated" 18
}

# bats test_tags=slow
@test "a reader may pause for longer than the TCP timeouts, also near the end of its response" {
  gateway_up --idle-timeout 5m
  exec {tail}<>"/dev/tcp/127.0.0.1/$GATEWAY_PORT"
  printf 'GET /v1/tables/big/scan?limit=20 HTTP/1.0\r\n\r\n' >&"$tail"
  pause_scan "$GATEWAY_URL"
  sleep 30 # the pause under test
  resume_scan 0
  assert_equal "$(wc -l <lines)" "$RECORDS"
  run -0 grep -c '^{"key"' <&"$tail"
  assert_output 20
}

# bats test_tags=slow
@test "a slow reader is not idle while it drains the kernel's buffer" {
  gateway_up --idle-timeout 3s
  exec {slow}<>"/dev/tcp/127.0.0.1/$GATEWAY_PORT"
  printf 'GET /v1/tables/big/scan HTTP/1.0\r\n\r\n' >&"$slow"
  for _ in $(seq 40); do
    head -c 40000 <&"$slow"
    sleep 0.25
  done >lines
  cat <&"$slow" >>lines
  assert_equal "$(grep -c '^{"key"' lines)" "$RECORDS"
}
