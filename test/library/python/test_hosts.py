"""The client inside gunicorn, an RQ worker, a multiprocessing pool and gevent."""
import os
import socket
import subprocess
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
import rq

from cantle.testing import Cluster

HERE = os.path.dirname(__file__)
CALLS = 60


def with_application(environment):
    return {**environment, "PYTHONPATH": os.pathsep.join([HERE, environment.get("PYTHONPATH", "")])}


def counts(db, key):
    return [int(record.value) for record in db.get_many("hosted", [key + "txn", key + "locked"])]


@pytest.mark.parametrize("worker", ["sync", "gthread", "gevent"])
def test_gunicorn_with_a_client_from_before_the_fork(cantle_cluster, db, key, worker):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/?{key}"
        server = subprocess.Popen(
            [sys.executable, "-m", "gunicorn", "--preload", "--workers=3", "--max-requests=8", "--worker-class", worker,
             f"--bind=fd://{listener.fileno()}", "hosted:web"],
            env=with_application(cantle_cluster.environment), pass_fds=[listener.fileno()])
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            pids = []
            with ThreadPoolExecutor(6) as pool:
                while len(set(pids)) <= 3:  # until one is replaced; a gevent worker exits up to a second late
                    pids += pool.map(lambda _: direct.open(url, timeout=60).read(), range(CALLS))
        finally:
            server.terminate()
            status = server.wait(timeout=60)
    assert (counts(db, key), status) == ([len(pids)] * 2, 0)


def test_an_rq_worker_enforces_its_time_limit():
    with Cluster("--servers", "1", "--mdservers", "1", "--resp") as cluster, cluster.client() as db:
        url = cluster.environment["CANTLE_RESP"]
        queue = rq.Queue(connection=redis.Redis.from_url(url))
        late = [queue.enqueue("hosted.overrun_in_" + wait, "", job_timeout=1) for wait in ("transaction", "lock_wait")]
        for _ in range(5):
            queue.enqueue("hosted.work", "")
        db.create_table("hosted")
        with db.lock("hosted", "busy"):
            subprocess.run([sys.executable, "-c", "import hosted, rq.cli; rq.cli.main()", "worker", "-b", "-u", url],
                           env=with_application(cluster.environment), check=True, timeout=100)
        for job in late:
            assert "JobTimeoutException" in job.latest_result().exc_string.splitlines()[-1]
        assert (db.get("hosted", "runs").text, db.get("hosted", "partial")) == ("1", None)
        assert counts(db, "") == [5, 5]


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
def test_a_multiprocessing_pool(cantle_cluster, db, spawn, key, method):
    child = spawn(f"""
        import multiprocessing, hosted
        with hosted.db.lock("hosted", {key!r} + "parent") as lock:
            with multiprocessing.get_context({method!r}).Pool(3, maxtasksperchild=10) as pool:
                pids = set(pool.map(hosted.work, [{key!r}] * {CALLS}, chunksize=1))
            print(len(pids) > 3, lock.held)
        """, with_application(cantle_cluster.environment))
    assert child.communicate(timeout=120) == ("True True\n", "")
    assert counts(db, key) == [CALLS, CALLS]


def test_greenlets(cantle_cluster, db, spawn, key):
    child = spawn(f"""
        import gevent.monkey, gevent.pool
        gevent.monkey.patch_all(ssl=False)
        import hosted
        gevent.pool.Pool(20).map(hosted.work, [{key!r}] * {CALLS})
        """, with_application(cantle_cluster.environment))
    assert child.communicate(timeout=120) == ("", "")
    assert counts(db, key) == [CALLS, CALLS]
