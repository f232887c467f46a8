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
