"""pytest fixtures. pytest finds them by itself once the package is installed."""

from __future__ import annotations

import os
from collections.abc import Iterator

import pytest

from ._client import Client
from .testing import Cluster


@pytest.fixture(scope="session")
def cantle_cluster() -> Iterator[Cluster]:
    """A temporary cluster with the servers p1, p2 and p3, which all tests share.

    For the rest of the session, the application's own Client() and its child processes use this cluster.
    """
    with Cluster("--mdservers", "1") as cluster, pytest.MonkeyPatch.context() as patch:
        for name in {*os.environ, *cluster.environment}:
            if name.startswith("CANTLE_"):
                patch.setenv(name, cluster.environment[name]) if name in cluster.environment else patch.delenv(name)
        Client._follow_environment()
        yield cluster


@pytest.fixture
def cantle_client(cantle_cluster: Cluster) -> Iterator[Client]:
    """A client of that cluster. After the test, servers that are down are started, and all tables are dropped."""
    with cantle_cluster.client() as client:
        yield client
    cantle_cluster.run("cantle-local", "up")
    with cantle_cluster.client() as client:
        for table in client.tables():
            client.drop_table(table.name)
