#!/usr/bin/env bats
# Collections that together are larger than the gateway's memory. ELEMENTS sets their size.
# It runs alone, because its largest commands must finish within the default timeout.
# bats file_tags=full,timed
load ../../lib/cluster
load ../../lib/resp

export BATS_TEST_TIMEOUT=900

setup_file() { cluster_up --servers 1 --mdservers 1 --resp; }
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

@test "a list, a hash and a sorted set of 2 million elements each work with the gateway under 256 MiB" {
  local pid peak
  read -r pid _ <"$CLUSTER_DIR/run/respgate.pid"
  resp_python resp/large.py "$CANTLE_RESP" "${ELEMENTS:-2000000}"
  peak=$(peak_mib "$pid")
  echo "# peak memory of the gateway: $peak MiB" >&3
  assert [ "$peak" -lt 256 ]
}
