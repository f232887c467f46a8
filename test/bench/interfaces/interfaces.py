"""Pairs each of cantle's interfaces with its peer."""
import asyncio
import functools
import inspect
import re
import subprocess
import tempfile
from collections import namedtuple
from pathlib import Path

import cantle
import http_cantle
import http_etcd
import python_cantle
import python_redis
import shell
from stores import Cantle, Etcd, Respgate, Valkey
from trial import check

HERE = Path(__file__).resolve().parent
Side = namedtuple("Side", "store jobs run")  # the class of its store, its jobs by name, and run(job, trial)
BLOCKING = {r"\b(async|await) ": "", r"\.asyncio\b": "", "AsyncClient": "Client", "anext": "next", "aclose": "close",
            "in_tasks": "in_threads"}


def side(store, names):
    return Side(store, names, names["run"])


def asynchronous(store, module):
    return Side(store, vars(module), lambda job, trial: asyncio.run(module.run(job, trial)))


def blocking(store, module):
    """Runs the module's text without its asyncio keywords, so that each job is written once for both interfaces."""
    text, names = inspect.getsource(module), {}
    for pattern, replacement in BLOCKING.items():
        text = re.sub(pattern, replacement, text)
    exec(compile(text, module.__file__, "exec"), names)
    return side(store, names)


@functools.cache
def compiled():
    """Returns a temporary directory with the C++ program, linked to the library that the Python package uses."""
    directory, lib = tempfile.TemporaryDirectory(), Path(cantle.__file__).parents[2] / "lib"
    sources = "".join(f'#include "{path}"\n' for path in (HERE / "cpp").glob("*.cc"))  # one unit compiles faster
    subprocess.run(["g++", "-std=c++23", "-O2", f"-I{HERE.parents[2]}/lib/api", "-o", directory.name + "/jobs", "-xc++",
                    "-", f"-L{lib}", "-l:libcantle.so.1", f"-Wl,-rpath,{lib}", "-lhiredis"], input=sources.encode(),
                   check=True)
    return directory


def run_cpp(job, t):
    """cpp/main.cc describes the arguments, input and output."""
    is_cantle = isinstance(t.store, Cantle)
    server = ["cantle", t.store.endpoints, t.table, t.store.cursor] if is_cantle else [
        "valkey", t.store.port, t.store.database(t.table), ""]
    done = subprocess.run([compiled().name + "/jobs", *map(str, server), job, t.key, str(t.limit)], capture_output=True,
                          input=b"".join(b"%s %s\n" % pair for pair in t.pairs + t.fresh))
    check(done.returncode == 0, done.stderr.decode())
    handled, timed, seconds, cpu, *found = done.stdout.split()
    t.done, t.result = int(handled), (int(timed), float(seconds), float(cpu))
    return dict(zip(found[::2], found[1::2]))


CPP_JOBS = {name: name for name in re.findall(r'\{"(\w+)", ', (HERE / "cpp/cantle_jobs.cc").read_text())}

INTERFACES = {
    "shell": (side(Cantle, vars(shell)), side(Valkey, vars(shell))),
    "cpp": (Side(Cantle, CPP_JOBS, run_cpp), Side(Valkey, CPP_JOBS, run_cpp)),
    "python": (blocking(Cantle, python_cantle), blocking(Valkey, python_redis)),
    "asyncio": (asynchronous(Cantle, python_cantle), asynchronous(Valkey, python_redis)),
    "http": (side(Cantle, vars(http_cantle)), side(Etcd, vars(http_etcd))),
    "redis": (blocking(Respgate, python_redis), blocking(Valkey, python_redis)),
}
