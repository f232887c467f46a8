#!/usr/bin/env bats
# Metrics, alert rules, the slow-request log, partc top and the status page.
# bats file_tags=early

load ../lib/cluster

setup() {
  export CLUSTER_DIR=$BATS_TEST_TMPDIR/c
  ROOT=$(cd "$BATS_TEST_DIRNAME/../.." && pwd)
  STARTED=()
  cd "$BATS_TEST_TMPDIR" || return
}
teardown() {
  local pid
  [ ! -S tmux ] || terminal kill-server || true
  for pid in "${STARTED[@]}"; do
    kill -KILL "$pid" || true
    wait "$pid" || true
  done 2>/dev/null
  own_cluster_down
}

# up [FLAGS]: every daemon exports metrics on a free port; q is a quorum table and t a push table.
up() {
  export CANTLE_METRICS_LISTEN=127.0.0.1:0
  cluster_up --servers 3 --mdservers 1 "$@"
  zkctl table create q --replication quorum >/dev/null
  zkctl table create t --replication push >/dev/null
  wait_for 30 leads
}
start() { # NAME COMMAND...
  spawn "$CLUSTER_DIR/run/$1.log" "${@:2}"
  STARTED+=("$SPAWN_PID")
}
logged() { grep -E "$2" "$CLUSTER_DIR/run/$1.log"; }
address() { wait_for 30 logged "$1" "${2:-metrics} address=" && logged "$1" "${2:-metrics} address=" | grep -oP 'address=\K\S+' | tail -n 1; }
fetch() { curl -sS --noproxy '*' --max-time 30 "$@"; }
scrape() { fetch -f "http://$(address "$1")/metrics"; }
# has NAME SERIES CONDITION
has() { scrape "$1" | awk -v series="$2" '$1 == series { print; ok = ($2 '"$3"') } END { exit !ok }'; }
rpc() { "$ROOT/test/lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }
page() { { zkctl status --html || [ $? = 2 ]; } >page.html && "$ROOT/test/lib/page_text.py" <page.html; }
page_matches() { page | grep -E "$1"; }

@test "the manual lists exactly the metrics and alerts that exist" {
  for program in partd mdserver replpush splitter routegen httpgate respgate; do
    "$program" --list-metrics --json >>catalog
  done
  jq -r '"\(.name){\(.labels)} \(.type)" | sub("{}"; "")' catalog | sort -u >listed
  # The manual says that a metric's type follows from its name.
  awk '/^\.It Li (cantle|process)_/ {
    print $3, ($3 ~ /_total($|[{])/ ? "counter" : $3 ~ /_duration_seconds($|[{])/ ? "histogram" : "gauge") }' \
    "$ROOT/man/cantle-monitoring.7" | sort | diff listed -
  jq -r .name catalog >names
  grep -ohE 'cantle_[a-z_]+' "$ROOT/etc/prometheus/alerts.yml" | sed -E 's/_(bucket|count)$//' >used
  grep -rohP 'scrape\.(add|raise)\("\K\w+' "$ROOT/cmd" "$ROOT/lib" >>used
  run -1 grep -vxFf names used
  grep -oP 'alert: \K\w+' "$ROOT/etc/prometheus/alerts.yml" >alerts
  grep -oP '^\.It Li \KCantle\w+' "$ROOT/man/cantle-monitoring.7" | diff alerts -
  grep -oP 'alertname: \K\w+' "$ROOT/test/alerts/alerts_test.yml" | diff alerts -
}

# bats test_tags=full
@test "promtool accepts the example configuration, and every alert passes its test" {
  promtool check config "$ROOT/etc/prometheus/prometheus.yml"
  promtool check rules --lint-fatal "$ROOT/etc/prometheus/alerts.yml"
  promtool test rules "$ROOT/test/alerts/alerts_test.yml"
}

# bats test_tags=san
@test "every daemon exports what it lists, and counts requests exactly" {
  up --auto
  start gate httpgate run --listen 127.0.0.1:0
  start resp respgate run --listen 127.0.0.1:0 --table t
  wait_for 30 has p1 'cantle_replicas{table="t",state="serving"}' '== 1'
  for key in a b c; do rpc p1 put '{"table": "t", "key": "'$key'", "value": "v"}'; done
  run -1 rpc p1 get '{"table": "t", "key": "none"}'
  rpc p1 scan '{"table": "t"}'
  for name in p1 m1 r1; do run -1 rpc "$name" made.up; done
  has p1 'cantle_request_duration_seconds_count{method="put"}' '== 3'
  has p1 'cantle_request_duration_seconds_sum{method="put"}' '> 0'
  has p1 'cantle_request_errors_total{method="get",code="NOT_FOUND"}' '== 1'
  has p1 'cantle_request_errors_total{method="unknown",code="INVALID"}' '== 1'
  has p1 'cantle_table_requests_total{table="t",kind="write"}' '== 3'
  has p1 'cantle_table_requests_total{table="t",kind="read"}' '== 2'
  has p1 cantle_journal_sync_duration_seconds_sum '> 0'
  fetch "http://$(address gate listening)/v1/tables/t/records/"{a,none}
  has gate 'cantle_request_duration_seconds_count{method="get"}' '== 2'
  has gate 'cantle_request_errors_total{method="get",code="404"}' '== 1'
  run -1 redis-cli -e -u "redis://$(address resp listening)" hello 4
  has resp 'cantle_request_errors_total{method="hello",code="ERR"}' '== 1'
  wait_for 30 has r1 'cantle_push_streams{table="t"}' '== 2'
  wait_for 30 has splitter cantle_controller_active '== 1'
  wait_for 30 has routegen cantle_controller_active '== 1'

  optional='cantle_conditions|cantle_job_|cantle_certificate_expiry|cantle_clock_offset'
  for pair in p1:partd m1:mdserver r1:replpush splitter:splitter routegen:routegen gate:httpgate resp:respgate; do
    scrape "${pair%:*}" >scraped
    promtool check metrics <scraped
    diff <("${pair#*:}" --list-metrics -o name | grep -vE "$optional" | sort) \
      <(grep -oP '^# TYPE \K\w+' scraped | grep -vE "$optional" | sort)
  done

  assert_equal "$(fetch -o body -w '%{http_code}' "http://$(address p1)/")" 404
  assert_equal "$(fetch -o body -w '%{http_code}' -d x "http://$(address p1)/metrics")" 405
  run -4 routegen watch --metrics-listen "$(address p1)"
  assert_output --partial 'metrics-listen: '
  run -64 splitter auto --metrics-listen 127.0.0.1:99999
}

# alerts_of NAME: the alerts that fire if the requests since NAME.before was scraped repeat every minute, as "ALERT METHOD".
alerts_of() {
  cp "$ROOT/etc/prometheus/alerts.yml" .
  {
    printf '%s\n' 'rule_files: [alerts.yml]' 'tests:' '- interval: 1m' '  input_series:'
    scrape "$1" | awk -v q="'" 'NR == FNR { before[$1] = $2; next }
      /^cantle_request_(errors|duration_seconds_count)/ { print "  - {series: " q $1 q ", values: 0+" $2 - before[$1] "x30}" }' "$1.before" -
    echo "  promql_expr_test: [{expr: 'ALERTS{alertstate=\"firing\"}', eval_time: 30m, exp_samples: []}]"
  } >test.yml
  promtool test rules test.yml 2>&1 | grep -oP 'alertname="\K\w+"[^}]* method="[^"]+' | sed 's/".*"/ /' | sort
}

@test "failing transactions, HTTP requests and Redis commands raise the error alert, and a caller's mistakes do not" {
  export CANTLE_METRICS_LISTEN=127.0.0.1:0
  cluster_up --servers 2 --mdservers 1
  zkctl table create q --replicas 1 --servers p1
  zkctl table create far --replicas 1 --servers p2 --keyspace hash --option redis_format=4
  start gate httpgate run --listen 127.0.0.1:0
  start resp respgate run --listen 127.0.0.1:0 --table far --timeout 1s
  http=http://$(address gate listening)/v1 redis=redis://$(address resp listening)
  wait_for 30 redis-cli -e -u "$redis" set k v
  for name in p1 m1 r1 gate resp; do scrape $name >$name.before; done
  run -1 redis-cli -e -u "$redis" lpush k v
  run -1 redis-cli -e -u "$redis" incr k
  run -22 fetch -f "$http/tables/q/records/none"
  run -3 partc get q none
  assert_equal "$(for name in p1 m1 r1 gate resp; do alerts_of $name; done)" ''

  server kill p2
  run -1 rpc p1 txn '{"ops": [{"op": 6, "table": "q", "key": "k"}, {"op": 6, "table": "far", "key": "k"}], "deadline_ms": 500}'
  run -1 redis-cli -e -u "$redis" hget h field
  run -22 fetch -f "$http/tables/far/count?timeout=500ms"
  for pair in p1:txn resp:hget gate:count; do
    run alerts_of "${pair%:*}"
    assert_line "CantleRequestErrors ${pair#*:}"
  done
}

@test "metrics follow a failover, lag, a lost majority and the recovery" {
  up
  old=$(leader)
  server kill "$old"
  partc put q k v --timeout 60s
  wait_for 30 leader_is_not "$old"
  new=$(leader)
  has "$new" cantle_elections_total '>= 1'
  wait_for 30 has "$new" cantle_elections_won_total '>= 1'
  wait_for 30 rpc "$new" put '{"table": "t", "key": "k", "value": "v"}'
  records input 100
  for table in q t; do partc load "$table" input --format tsv; done
  wait_for 30 on_leader 'cantle_replication_lag_entries{table="q"}' '>= 100'
  wait_for 30 on_leader 'cantle_lagging_followers{table="q"}' '== 1'
  wait_for 30 has "$new" 'cantle_replication_lag_entries{table="t"}' '>= 100'

  server kill "$new"
  last=p$((6 - ${old#p} - ${new#p}))
  wait_for 30 has "$last" 'cantle_leaderless_replicas{table="q"}' '== 1'
  server start "$old" "$new"
  for name in p1 p2 p3; do
    wait_for 60 has "$name" 'cantle_leaderless_replicas{table="q"}' '== 0'
    for table in q t; do wait_for 60 has "$name" "cantle_replication_lag_entries{table=\"$table\"}" '== 0'; done
  done
}
on_leader() { has "$(leader)" "$@"; }

# bats test_tags=full
@test "metrics count damage and its repair" {
  up
  partc put t account balance=1000 --level all
  verified t
  server stop p1
  corrupt_index p1 balance=1 balance=9
  server start p1
  partc repair t
  has p1 cantle_damaged_ranges_total '>= 1'
  wait_for 30 has p1 cantle_repaired_ranges_total '>= 1'
}

# bats test_tags=slow
@test "metrics count automatic splits and repair moves" {
  up --servers 4 --routegen-arg --dead-timeout=1s --splitter-arg --interval=300ms
  records input 1000 1000
  partc load t input --format tsv
  zkctl table set t split_bytes 600000
  wait_for 60 has splitter 'cantle_auto_operations_total{kind="split"}' '>= 1'
  wait_for 60 has m1 'cantle_partitions{table="t"}' '>= 2'
  server kill "$(leader)"
  wait_for 60 has routegen cantle_servers_marked_dead_total '>= 1'
  wait_for 60 has routegen 'cantle_planned_moves_total{reason="repair"}' '>= 1'
}

query() { fetch -fG "http://$(logged prometheus 'Listening on' | grep -oP 'address=\K\S+')/api/v1/query" --data-urlencode "query=$1" | jq -e '.data.result[0]'; }

# Runs each query of the panels and variables, with the values that Grafana would fill in.
dashboard_has_data() {
  local expression
  run -3 partc get q missing
  jq -r '.panels[].targets[]?.expr, (.templating.list[] | select(.type == "query").query |
      capture("^label_values[(](?<series>.*), (?<name>[a-z]+)[)]$") // error("not label_values") |
      "\(.series) unless on (\(.name)) vector(0)") |
    gsub("[$](job|instance|table)"; ".+") | gsub("[$]__rate_interval"; "5m")' "$ROOT/etc/grafana/cantle.json" >queries
  assert [ "$(wc -l <queries)" -gt 30 ]
  while read -r expression; do wait_for 90 query "$expression"; done <queries
}

# bats test_tags=full
@test "Prometheus scrapes every daemon over mutual TLS, answers the dashboard's queries and raises an alert" {
  up --tls --auto
  CANTLE_TLS_CERT=$CLUSTER_DIR/tls/p1.pem CANTLE_TLS_KEY=$CLUSTER_DIR/tls/p1.key start gate httpgate run --listen 127.0.0.1:0
  run ! scrape p1
  run ! fetch -f --cacert "$CANTLE_TLS_CA" "https://$(address p1)/metrics"
  targets=$(for name in p1 p2 p3 m1 r1 splitter routegen gate; do address "$name"; done | jq -Rnc '[inputs]')
  cp "$ROOT/etc/prometheus/alerts.yml" .
  sed -E -e 's/15s/2s/; s/# (scheme|tls_config|  )/\1/' -e "s/targets: .*/targets: $targets/" \
    -e "s|/etc/prometheus/cantle|$CLUSTER_DIR/tls|; s/prometheus\.(pem|key)/admin.\1/" \
    "$ROOT/etc/prometheus/prometheus.yml" >prometheus.yml
  start prometheus prometheus --config.file prometheus.yml --storage.tsdb.path data --web.listen-address 127.0.0.1:0
  partc put q k v
  wait_for 60 logged prometheus 'Listening on'
  wait_for 90 query 'sum(up) == 8'
  wait_for 30 query 'sum(cantle_table_requests_total{table="q", kind="write"}) >= 1'
  expiry=$(date -d "$(openssl x509 -in "$CLUSTER_DIR/tls/p1.pem" -noout -enddate | cut -d= -f2)" +%s)
  wait_for 30 query "cantle_certificate_expiry_timestamp_seconds{certificate='own', instance='$(address p1)'} == $expiry"
  start https env -u CANTLE_TLS_MODE -u CANTLE_TLS_CA -u CANTLE_TLS_CERT -u CANTLE_TLS_KEY httpgate run \
    --listen 127.0.0.1:0 --https-cert "$CLUSTER_DIR/tls/p1.pem" --https-key "$CLUSTER_DIR/tls/p1.key"
  run -0 fetch -f --cacert "$CANTLE_TLS_CA" "https://$(address https)/metrics"
  assert_line "cantle_certificate_expiry_timestamp_seconds{certificate=\"https\"} $expiry"
  dashboard_has_data
  server stop r2
  wait_for 60 query "ALERTS{alertname='CantleReplpushMissing', instance='$(address p2)'}"
  # The table has been idle for seconds, which must not look like a missing leader.
  wait_for 30 query 'sum(cantle_leaderless_replicas) == 0'
}

large_put_is_logged() {
  head -c 1000000 /dev/zero | partc put q secret-key -
  logged "$(leader)" 'slow-request method=put ms=[0-9]+ result=OK table=q partition=[0-9a-f]{32} peer='
}

# bats test_tags=full
@test "slow requests are logged without their keys, and the threshold is reloaded" {
  touch partd.conf
  up --partd-arg "--config=$PWD/partd.conf"
  # This request waits for a map version that never comes.
  run -1 rpc p1 get '{"table": "q", "key": "secret-key", "txnseq": 1000000, "deadline_ms": 700}'
  logged p1 'slow-request method=get ms=[0-9]{3,} result=UNAVAILABLE'
  has p1 cantle_slow_requests_total '== 1'
  echo 'slow-request-ms = 1' >partd.conf
  server kill p1 p2 p3 --signal HUP
  wait_for 30 large_put_is_logged
  run -1 grep secret-key "$CLUSTER_DIR"/run/p?.log
}

top_shows() { partc top --interval 500ms --json "${@:2}" | jq -se "$1"; }

# bats test_tags=full
@test "partc top finds the hot partitions" {
  up
  run -0 partc top --interval 100ms --count 2
  assert_equal "$(grep -c 'active partitions: 0' <<<"$output")" 2
  run -3 partc top missing
  run -64 partc top --interval 0
  splitter split q 1 --at '~'
  hot=$(partc route q a --json | jq .partition)
  start writer partc bench put q --rate 100 --duration 600s --keep-going
  start reader partc bench get t --rate 20 --records 10 --duration 600s --keep-going
  wait_for 60 top_shows "length == 2 and .[0].partition == $hot and .[0].writes_per_s > 0 and .[0].mean_ms > 0" --sort writes
  wait_for 60 top_shows 'length == 1 and .[0].table == "t" and .[0].writes_per_s == 0' --sort reads --limit 1
  wait_for 60 top_shows 'length == 1 and .[0].percent == 100 and (.[0].keys | contains("~"))' q
}

terminal() { tmux -S tmux -f /dev/null "$@"; }
enter() { terminal send-keys "$1" Enter; }
screen_has() { terminal capture-pane -p | grep -E "$1"; }
modes() { stty -g -F "$(terminal display-message -p '#{pane_tty}')"; }
modes_are_original() { [ "$(modes)" = "$MODES" ]; }
modes_are_changed() { ! modes_are_original; }
# Unlike bash, dash does not repair the terminal's modes after a command.
terminal_up() {
  terminal new-session -d -x 80 -y 24 env PS1='ready>' dash -i
  wait_for 30 screen_has 'ready>'
  MODES=$(modes)
}
# top_fits ROWS: the summary, the headings and the busiest partition lead, and no line has wrapped.
top_fits() {
  local lines
  mapfile -t lines < <(terminal capture-pane -p -J | grep .)
  printf '%s\n' "${lines[@]}"
  [[ ${lines[0]} == 'active partitions'* && ${lines[1]} == partition*table* && ${lines[2]} == *' hot '* ]] &&
    ((${#lines[@]} == $1)) && [ "$(terminal capture-pane -p | grep -c .)" = "$1" ]
}

@test "partc top fits the terminal, also after a resize, and q quits" {
  cluster_up --servers 1 --mdservers 1
  zkctl table create sessions --replication quorum --keyspace hash --buckets 32 --replicas 1
  zkctl table create hot --replication quorum --replicas 1
  start many partc bench put sessions --rate 200 --duration 600s --keep-going
  start one partc bench put hot --rate 100 --duration 600s --keep-going
  terminal_up
  enter 'partc top --interval 500ms --limit 0; echo "status $?"'
  wait_for 30 top_fits 23
  terminal resize-window -x 50 -y 10
  wait_for 30 top_fits 9
  terminal send-keys q
  wait_for 30 screen_has '^status 0'
  modes_are_original
}

# bats test_tags=full
@test "partc top restores the terminal after signals, and runs in the background" {
  cluster_up --servers 1 --mdservers 1
  terminal_up
  local signal top='sh -c "echo \$\$ >pid; exec partc top --interval 100ms"'
  for signal in INT TERM HUP USR1; do
    enter "$top"
    wait_for 30 modes_are_changed
    kill -"$signal" "$(<pid)"
    wait_for 30 modes_are_original
    enter "echo $signal=\$?"
    wait_for 30 screen_has "$signal=$((128 + $(kill -l "$signal")))"
  done

  # A stopped job makes no system calls.
  writes() { awk '$1 == "syscw:" { print $2 }' "/proc/$(<pid)/io"; }
  has_written() { (($(writes) > $1)); }
  runs_in_background() {
    wait_for 30 has_written $(($(writes) + 30))
    modes_are_original
  }
  rm pid
  enter "$top &"
  wait_for 30 test -s pid
  runs_in_background
  enter fg
  wait_for 30 modes_are_changed
  terminal send-keys C-z
  wait_for 30 screen_has Stopped
  modes_are_original
  enter bg
  runs_in_background
  enter 'fg; echo "status $?"'
  wait_for 30 modes_are_changed
  terminal send-keys q
  wait_for 30 screen_has '^status 0'
  modes_are_original
}

MARKUP='</code><script>document.title=1</script><i>&amp;'

# A finished split and a blocked one at keys with markup, and a server that is down.
troubled_cluster() {
  up --partd-arg '--rack=<i>rack'
  splitter split q 1 --at "$MARKUP"
  server stop p3
  records input 100
  partc load q input --format tsv
  zkctl table create stuck --replication push --replicas 1 --servers p1
  server stop r1
  partc put stuck k v
  splitter split stuck 1 --at "$MARKUP" --high p2 --no-wait
}

@test "the status page shows servers, lag and operations, and keeps markup as text" {
  troubled_cluster
  wait_for 30 page_matches "$MARKUP.*short of replicas.*p3 missing[^|]*\|[1-9][0-9]{2}\|"
  run -0 page
  assert_line 'p3 is down'
  assert_line --partial 'p3|partd|down|<i>rack|'
  assert_line --partial "split|stuck|1|at \"$MARKUP\"|"
  has m1 'cantle_operations{table="stuck",kind="split"}' '== 1'
  has m1 'cantle_partitions{table="q"}' '== 2'
}

# bats test_tags=slow
@test "Chromium shows the same text as the page's source" {
  command -v chromium || skip "needs chromium"
  troubled_cluster
  page | grep . >expected
  flags=(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking
    --disable-component-update --disable-sync '--host-resolver-rules=MAP * ~NOTFOUND' "--user-data-dir=$PWD/profile")
  if [ "$EUID" = 0 ]; then flags+=(--no-sandbox); fi
  chromium "${flags[@]}" --dump-dom "file://$PWD/page.html" >dom.html 3>&-
  "$ROOT/test/lib/page_text.py" <dom.html | grep . | diff expected -
}
