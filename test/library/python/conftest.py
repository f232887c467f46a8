import os
import signal
import subprocess
import sys
import textwrap
import uuid

import pytest


@pytest.fixture(autouse=True)
def deadline():
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail("the test took too long"))
    signal.alarm(int(os.environ.get("TEST_SECONDS", 240)))
    yield
    signal.alarm(0)


@pytest.fixture(scope="session")
def db(cantle_cluster):
    with cantle_cluster.client(timeout=60) as client:
        client.create_table("plain")
        client.create_table("hashed", keyspace="hash", buckets=4)
        client.create_table("places", keyspace="space:2")
        client.create_table("pushed", replication="push")
        yield client


@pytest.fixture
def key():
    """A key, or a prefix, that no other test uses."""
    return uuid.uuid4().hex[:12] + "/"


@pytest.fixture
def spawn(cantle_cluster, db):
    """Starts a Python program in which cantle.Client() finds the cluster."""
    children = []

    def start(source, environment=None):
        children.append(subprocess.Popen(
            [sys.executable, "-Wignore:This process", "-uc",  # Python 3.12 warns of a fork beside other threads
             "import asyncio, os, sys, time, cantle\n" + textwrap.dedent(source)],
            env=environment or cantle_cluster.environment, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        return children[-1]

    yield start
    for child in children:
        child.kill()
        child.communicate()
