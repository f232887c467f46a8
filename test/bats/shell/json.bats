#!/usr/bin/env bats
# Records keep their keys, values and expiry times on the way through JSON output, a filter and a load.
load ../../lib/cluster

setup_file() { cluster_up --servers 1 --mdservers 1 --http; }
teardown_file() { cluster_down; }
setup() {
  cd "$BATS_TEST_TMPDIR" || return
  export PYTHONDONTWRITEBYTECODE=1
  T=t$BATS_TEST_NUMBER
  zkctl table create "$T" --keyspace range --replicas 1 >/dev/null
}
teardown() { cluster_diagnose; }

@test "a filter that picks fields changes every random record, or the load fails" {
  "$BATS_TEST_DIRNAME/json_filters.py" "$T" "${SEED:-1}" 4
}

# bats test_tags=full
@test "a filter that picks fields changes many random records, or the load fails" {
  "$BATS_TEST_DIRNAME/json_filters.py" "$T" "${SEED:-2}" 40
}

@test "every JSON output has binary keys and values only in base64, and the output of 1.0 still loads" {
  local get="{\"get\": {\"table\": \"$T\", \"key_b64\": \"/w==\"}}" url=$CANTLE_HTTP/v1/tables/$T
  partc load "$T" <<<'{"key":"%ff","key_b64":"/w==","value":"%80","value_b64":"gA==","version":"0"}'
  {
    partc get "$T" --escaped %ff --json
    partc watch "$T" --initial --until-synced --json | jq 'select(.type == "put")'
    partc txn --json <<<"$get" | jq '.records[]'
    curl -fsS "$url/get" -d '[{"key_b64": "/w=="}]'
    curl -fsS "$CANTLE_HTTP/v1/txn" -d "$get" | jq '.records[]'
  } >records
  jq -es 'length == 5 and all([.key, .key_b64, .value, .value_b64] == [null, "/w==", null, "gA=="])' records
  run -1 partc load "$T" < <(jq -c '{key, value: "new"}' records)
  assert_output --partial key_b64
}

@test "a copy of any JSON output keeps its expiry times without the version" {
  local url=$CANTLE_HTTP/v1/tables source
  local scan="{\"scan\": {\"table\": \"$T\"}}" get="{\"get\": {\"table\": \"$T\", \"key\": \"%s\"}}\n"
  zkctl table create copy --replicas 1 --option ttl=12h
  partc put "$T" brief v --ttl 1h
  partc put "$T" lasting v
  expiries() { partc scan "$1" --json | jq -c '[.key, .expires_ms]'; }
  partc scan "$T" --json >from_scan
  partc get "$T" brief lasting --json >from_get
  partc watch "$T" --initial --until-synced --json | jq 'select(.key) | del(.type)' >from_watch
  curl -fsS "$url/$T/scan" >from_http_scan
  curl -fsS "$url/$T/get" -d '["brief", "lasting"]' >from_http_get
  partc txn --json <<<"$scan" | jq '.scans[].records[]' >from_txn_scan
  # shellcheck disable=SC2059
  printf "$get" brief lasting | partc txn --json | jq '.records[] | del(.table, .found)' >from_txn_get
  spawn events curl -sN "$url/$T/watch?initial"
  wait_for 30 grep -q synced events
  kill "$SPAWN_PID"
  jq 'select(.key) | del(.type)' events >from_http_watch
  for source in from_*; do
    jq -c 'del(.version)' "$source" >records
    partc load copy records
    assert_equal "$source: $(expiries copy)" "$source: $(expiries "$T")"
  done
  curl -fsS "$url/copy/batch" --data-binary @records
  assert_equal "$(expiries copy)" "$(expiries "$T")"
  jq -c '{put: (.table = "copy")}' records | partc txn
  assert_equal "$(expiries copy)" "$(expiries "$T")"
  partc scan "$T" --json --show-ttl | jq -c 'del(.version)' | partc load copy
  assert_equal "$(expiries copy)" "$(expiries "$T")"
}
