#!/usr/bin/env bats
# The shared limits of cantle-security(7). See test/lib/rights/quotas.py.
load ../../lib/cluster
load ../../lib/resp

check() { resp_python rights/quotas.py "$@"; }

setup_file() {
  cd "$BATS_FILE_TMPDIR" || return
  cluster_up --servers 2 --mdservers 1 --roles --resp --partd-arg --max-connections=50 --respgate-arg --timeout=120s
  export P1=$CLUSTER_DIR/run/p1.sock
  cp "$CANTLE_TOKEN_FILE" admin.token
  for who in greedy greedy2 modest; do zkctl token create "${who%2}" --writer '*' >"$who.token"; done
  server reload
  zkctl table create plain --replication quorum --replicas 1
  for key in a b c; do partc put plain "$key" v; done
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_FILE_TMPDIR" || return; }
teardown() { cluster_diagnose; }

@test "one principal cannot use up a server's snapshots, even through another server" {
  check snapshots "$CLUSTER_DIR"/run/p{1,2}.sock
}

# bats test_tags=full
@test "one principal cannot use up the memory for watches" {
  check watches "$CLUSTER_DIR"/run/p{1,2}.sock
}

# bats test_tags=full
@test "one principal cannot use up the list of gateways" {
  check reports "$P1"
}

# bats test_tags=full
@test "one principal cannot use up a server's connections" {
  check connections "$P1"
}

# bats test_tags=full
@test "one principal cannot use up a server's input buffers" {
  check frames "$P1"
}

# bats test_tags=full
@test "one principal cannot use up the room for requests that await a map" {
  check parked "$P1"
}

@test "one principal cannot use up or flush a gateway's scripts" {
  check scripts "$CANTLE_RESP"
}

# bats test_tags=full
@test "one principal cannot use up a gateway's patterns" {
  check patterns "$CANTLE_RESP"
}

# bats test_tags=full
@test "one principal cannot use up a gateway's awaited keys" {
  check blocked "$CANTLE_RESP"
}
