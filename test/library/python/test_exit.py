"""The end of a process, and of a forked child."""
import subprocess
import sys

import pytest

HANDLERS = {
    "atexit, registered before the import": "import atexit; atexit.register(lambda: finish())",
    "weakref.finalize, registered before the import": "import weakref; weakref.finalize(sys, lambda: finish())",
    "a finalizer of a global": "class Last:\n  def __del__(self): self.finish()\nlast = Last()",
}


@pytest.mark.parametrize("handler", HANDLERS)
def test_an_exit_handler_keeps_the_client_and_its_lock(cantle_cluster, db, key, handler):
    source = f"""import sys
{HANDLERS[handler]}
import cantle
db = cantle.Client()
lock = db.lock("plain", {key!r}, ttl=3600)
lock.acquire()
def finish(db=db, lock=lock):
    db.execute([lock.check(), cantle.Op.put("plain", {key!r} + "done", str(lock.held))])
if "last" in globals():
    last.finish = finish
"""
    child = subprocess.run([sys.executable, "-c", source], env=cantle_cluster.environment, capture_output=True,
                           text=True, timeout=60)
    assert (child.stderr, child.returncode) == ("", 0)
    assert db.get("plain", key + "done").text == "True"
    assert db.get("plain", key) is None


def test_daemon_threads_may_be_inside_requests_at_exit(spawn):
    for _ in range(5):
        child = spawn("""
            import threading
            db = cantle.Client()
            def keys():
                time.sleep(0.001)
                yield "k"
            def work():
                while True:
                    db.get_many("plain", keys())
                    db.transact(lambda txn: txn.get("plain", "k"))
            for _ in range(8):
                threading.Thread(target=work, daemon=True).start()
            time.sleep(0.05)
            """)
        assert (child.communicate(timeout=60), child.returncode) == (("", ""), 0)


def test_a_child_that_exits_leaves_the_parents_scan_running(spawn, key):
    child = spawn(f"""
        db = cantle.Client()
        for chunk in range(6):
            db.execute(cantle.Op.put("plain", f"{key}{{chunk}}/{{n}}", "v" * 1000) for n in range(500))
        scan = db.scan("plain", prefix={key!r}, consistent=True)
        next(scan)
        if os.fork() == 0:
            scan.close()
            db.close()
            sys.exit()
        print(os.wait()[1], 1 + sum(1 for _ in scan), db.delete_prefix("plain", {key!r}))
        """)
    assert child.communicate(timeout=60) == ("0 3000 3000\n", "")
