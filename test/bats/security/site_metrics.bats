#!/usr/bin/env bats
# The metrics settings and Prometheus files that zkctl setup writes.
load ../../lib/cluster

setup() {
  cd "$BATS_TEST_TMPDIR" || return
  ROOT=$BATS_TEST_DIRNAME/../../..
  unset CANTLE_COORD CANTLE_CLUSTER
  STARTED=()
}
teardown() {
  local pid
  for pid in "${STARTED[@]}"; do
    kill -KILL "$pid" || true
    wait "$pid" || true
  done 2>/dev/null
  [ "${BATS_TEST_COMPLETED:-}" = 1 ] || tail -n 10 ./*.log || true
  rm -rf data
}

targets() { grep -oP '^    - "\K[^"]+' site/prometheus/targets.yml; }

@test "setup turns on metrics unless told not to, and lists every unit as a target" {
  zkctl setup site db1 db2 db3 db4 --resp --backup db1 --no-metrics
  run -1 grep -r metrics site
  sed -i '/^\[partd\]/a metrics-listen = "127.0.0.1:9000"' site/hosts/db2/cantle.conf
  zkctl setup site --metrics
  assert_equal "$(targets | grep ^db1 | xargs)" 'db1:7500 db1:7510 db1:7520 db1:7540 db1:7530 db1:7560'
  assert_equal "$(targets | grep ^db2 | xargs)" 'db2:7500 db2:7520 db2:7540 db2:7530 db2:7560'
  promtool check config site/prometheus/prometheus.yml
  cmp "$ROOT/etc/prometheus/alerts.yml" site/prometheus/alerts.yml
  run -1 grep metrics site/roles.conf

  echo '# edited' >>site/prometheus/prometheus.yml
  zkctl setup site db4 --servers 2 --gateways 2
  assert_equal "$(targets | grep ^db4 | xargs)" 'db4:7510 db4:7520 db4:7610 db4:7620 db4:7560 db4:7660'
  grep -F 'METRICS_LISTEN=[::]:7620' site/hosts/db4/replpush@p4-2.dropin
  grep edited site/prometheus/prometheus.yml
  zkctl cert renew site-metrics --dir site/certs
  zkctl setup site --remove db4
  cmp site/certs/site-metrics.pem site/prometheus/client.pem
  run -1 grep db4 site/prometheus/targets.yml
  run -64 zkctl setup site --app site-metrics --reader t

  run -4 zkctl setup site --no-metrics
  zkctl setup other 2001:db8::1 --no-metrics
  cp -a other before
  zkctl setup other --metrics
  grep -Fx 'metrics-listen = "[2001:db8::1]:7510"' other/hosts/*/cantle.conf
  promtool check config other/prometheus/prometheus.yml
  zkctl setup other --undo
  diff -r -x undo -x revisions before other
}

start() { # NAME PROGRAM SUBCOMMAND ARGUMENT...
  spawn "$1.log" "${@:2}"
  STARTED+=("$SPAWN_PID")
}
query() { curl -sfG --noproxy '*' "http://$WEB/api/v1/query" --data-urlencode "query=$1" | jq -e '.data.result[0]'; }

# bats test_tags=full
@test "Prometheus scrapes every daemon of a site with setup's files, and the alerts work" {
  local files=$PWD/site/hosts/127.0.0.1 port target
  zkctl setup site 127.0.0.1 --http --resp --coord "file://$PWD/coord" --user "$UID"
  sed -i "s|/etc/cantle|$files|" "$files/cantle.conf"
  for port in 6379 7379 8379 9379 26379 7400 7410 7480 75{0..6}0; do sed -i "s/:$port\"/:$(free_port)\"/" "$files/cantle.conf"; done
  zkctl setup site
  zkctl -c site/admin.conf init
  mkdir data
  export CANTLE_CONFIG=$files/cantle.conf
  start m1 mdserver run --id m1 --data-dir data/m1 --socket "$PWD/m1.sock"
  start p1 partd run --id p1 --data-dir data/p1 --socket "$PWD/p1.sock" --pusher "$PWD/r1.sock"
  start r1 replpush run --id p1 --data-dir data/p1 --socket "$PWD/r1.sock" --partd "$PWD/p1.sock"
  local replpush=$SPAWN_PID
  zkctl -c site/admin.conf wait node:m1:active node:p1:ready --timeout 2m
  zkctl -c site/admin.conf table create resp --redis --timeout 2m
  start routegen routegen watch
  start splitter splitter auto
  start httpgate httpgate run
  start respgate respgate run

  cp -r site/prometheus elsewhere
  sed -i s/15s/1s/ elsewhere/prometheus.yml
  WEB=127.0.0.1:$(free_port)
  start prometheus prometheus --config.file elsewhere/prometheus.yml --storage.tsdb.path data/tsdb --web.listen-address "$WEB"
  wait_for 120 query 'sum(up) == 7 and count(count by (program) (cantle_build_info)) == 7'
  wait_for 60 query 'min(cantle_ready) == 1 and on () absent(ALERTS{severity="critical"})'
  for target in $(targets); do
    run ! curl -sf --noproxy '*' --cacert site/certs/ca.pem "https://$target/metrics"
    run ! curl -sf --noproxy '*' "http://$target/metrics"
  done
  run -77 partc get resp k --tls-cert elsewhere/client.pem --tls-key elsewhere/client.key \
    --endpoints "$(grep -A9 '^\[partd' "$CANTLE_CONFIG" | grep -m1 -oP '^advertise = "\K[^"]+')"
  kill "$replpush"
  wait_for 60 query 'ALERTS{alertname="CantleDaemonDown"}'
}
