import subprocess
import sys
import textwrap

import pytest

from cantle.testing import Cluster


@pytest.mark.parametrize("server", ["p1", "p2"])
def test_each_test_starts_with_all_servers_and_no_table(cantle_cluster, cantle_client, server):
    cantle_cluster.run("cantle-local", "status")
    assert cantle_client.tables() == []
    cantle_client.create_table("orders")
    cantle_cluster.kill(server)
    cantle_client.put("orders", "k", "v", timeout=60)


def test_a_cluster_that_cannot_start_says_why():
    with pytest.raises(RuntimeError, match="--no-such-flag"):
        Cluster("--no-such-flag")


def test_the_applications_own_clients_use_the_temporary_cluster(tmp_path):
    (tmp_path / "test_shop.py").write_text(textwrap.dedent("""
        import cantle
        imported = cantle.Client()
        imported.ping()
        def test_clear(cantle_client):
            cantle_client.create_table("orders")
            for db in imported, cantle.Client():
                cantle_client.put("orders", "temporary", "")
                assert db.delete_existing("orders", "temporary")
                db.delete("orders", "precious")
        """))
    with Cluster("--servers", "1", "--mdservers", "1", "--roles") as outer, outer.client() as db:
        db.create_table("orders")
        db.put("orders", "precious", "")
        subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, check=True,
                       env={**outer.environment, "CANTLE_ENDPOINTS": outer.endpoints})
        assert db.get("orders", "precious")
