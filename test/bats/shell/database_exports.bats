#!/usr/bin/env bats
# partc load reads what real database servers export. database_exports.py starts the servers.
load ../../lib/cluster

setup_file() { cluster_up --servers 1 --mdservers 1; }
teardown_file() { cluster_down; }
teardown() { cluster_diagnose; }

check_exports() {
  zkctl table create "$1" --replicas 1
  PYTHONDONTWRITEBYTECODE=1 "$BATS_TEST_DIRNAME/database_exports.py" "$1" "$1"
}

# bats test_tags=full
@test "each text and CSV export of MariaDB loads exactly or is refused, and its flags load it" {
  [ -x /usr/sbin/mariadbd ] || skip "needs mariadb-server-core: make databases-deps"
  command -v mariadb >/dev/null || skip "needs mariadb-client-core: make databases-deps"
  check_exports mariadb
}

# bats test_tags=full
@test "each text and CSV export of PostgreSQL loads exactly or is refused, and its flags load it" {
  compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || skip "needs postgresql: make databases-deps"
  check_exports postgresql
}
