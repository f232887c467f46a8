"""The process belongs to the application: its descriptors, its signals and its process IDs."""
import os
import subprocess
import sys

import pytest


@pytest.mark.parametrize("forks", [1, 2, 3])
def test_a_daemon_and_its_workers_keep_their_files(spawn, tmp_path, forks):
    child = spawn(f"""
        import ctypes
        def continue_in_child():
            if os.fork():
                os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
        with cantle.Client() as db:
            db.ping()
        for _ in range({forks}):
            continue_in_child()
        os.closerange(3, 1024)
        libc = ctypes.CDLL(None)
        libc.fopen.restype = ctypes.c_void_p
        files = [ctypes.c_void_p(libc.fopen(f"{tmp_path}/{{n}}".encode(), b"w")) for n in range(24)]
        for _ in range({forks}):
            continue_in_child()
        cantle.Client().ping()
        for file in files:
            libc.fputs(b"flushed at exit", file)
        """)
    assert (child.communicate(timeout=60), child.returncode) == (("", ""), 0)
    assert [path.read_text() for path in tmp_path.iterdir()] == ["flushed at exit"] * 24


def test_forks_leak_no_descriptor_and_leave_stdin_closed(spawn):
    child = spawn("""
        cantle.Client().close()
        os.close(0)
        counts = set()
        for _ in range(5):
            if os.fork():
                os._exit(os.waitstatus_to_exitcode(os.wait()[1]))
            counts.add(len(os.listdir("/proc/self/fd")))
        print(len(counts), os.open(os.devnull, os.O_RDONLY))
        """)
    assert child.communicate(timeout=60) == ("1 0\n", "")


def test_sigpipe_keeps_its_action(spawn):
    child = spawn("""
        import signal
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        cantle.Client().ping()
        reader, writer = os.pipe()
        os.close(reader)
        os.write(writer, b"x")
        """)
    assert child.wait(timeout=60) == -13


def test_thousands_of_open_files(spawn):
    child = spawn("""
        import resource, cantle.testing
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        files = [os.open(os.devnull, os.O_RDONLY) for _ in range(3000)]
        with cantle.testing.Cluster("--servers", "1", "--mdservers", "1") as cluster:
            cluster.client().create_table("t")
            print(asyncio.run(cluster.async_client().increment("t", "k")))
        """)
    assert child.communicate(timeout=120) == ("1\n", "")


def test_a_worker_with_the_process_id_of_the_clients_creator(cantle_cluster, db, key):
    namespace = ["unshare", "--map-root-user"][:1 if os.geteuid() == 0 else 2] + ["-pf", "--mount-proc", "--kill-child"]
    if subprocess.run([*namespace, "true"], capture_output=True).returncode:
        pytest.skip("cannot create a PID namespace")
    program = f"""if True:
        import os, signal, time, cantle
        db, first = cantle.Client(), os.getpid()
        db.ping()
        if os.fork():
            os._exit(0)
        while os.path.exists(f"/proc/{{first}}"):
            time.sleep(0.01)
        with open("/proc/sys/kernel/ns_last_pid", "w") as last:
            last.write(str(first - 1))
        if os.fork() == 0:
            signal.alarm(10)
            print(os.getpid() == first, db.increment("plain", {key!r}), flush=True)
        else:
            os.wait()
        os._exit(0)
        """
    done = subprocess.run([*namespace, "sh", "-c", '"$0" -Wignore -c "$1" | cat', sys.executable, program],
                          env=cantle_cluster.environment, capture_output=True, text=True, timeout=60)
    assert (done.stdout, done.stderr) == ("True 1\n", "")
