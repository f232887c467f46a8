#!/usr/bin/python3
"""Box queries against Redis GEOSEARCH BYBOX. Needs the cantle programs on PATH.

It queries 500 boxes of 0.1% of the area three times, among 1,000,000 uniform points within 10 degrees of 0,0. Times are
medians up to the last byte, on one connection. cantle's linearizable scan returns names, points and versions;
`GEOSEARCH BYBOX`, on one Redis server, returns only names.
"""
import argparse
import contextlib
import json
import random
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from typing import Any

import msgpack  # type: ignore[import]

SPAN = 10  # points lie within this many degrees of 0,0, where a box in kilometres is nearly one in degrees
SIDE = 2 * SPAN * 0.001 ** 0.5
KM_PER_DEGREE = 111.2263
Point = tuple[float, float]


def connect(address: str) -> socket.socket:
    host, port = address.rsplit(":", 1)
    deadline = time.monotonic() + 10
    while True:
        try:
            return socket.create_connection((host, int(port)), timeout=60)
        except ConnectionRefusedError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def receive(link: socket.socket) -> bytes:
    data = link.recv(120_000)
    if not data:
        raise ConnectionError("the server closed the connection")
    return data


class Cantle:
    def __init__(self, stack: contextlib.ExitStack, directory: str, points: list[Point]) -> None:
        def run(command: str, text: str = "") -> str:
            script = f'eval "$(cantle-local env --dir "$0")" && {command}'
            return subprocess.check_output(["bash", "-c", script, directory], input=text, text=True)

        stack.callback(subprocess.run, ["cantle-local", "down", "--dir", directory], capture_output=True)
        subprocess.run(["cantle-local", "up", "--dir", directory, "--servers", "3"], check=True)
        run("zkctl table create places --keyspace space:2 --replication quorum")
        run("partc load places --format tsv", "".join(f"p{i}\t{x},{y}\t\n" for i, (x, y) in enumerate(points)))
        run("partc verify places --quick")
        leader = json.loads(run("routegen table places --json"))["leader"]
        self.link = connect(next(n["tcp"] for n in json.loads(run("zkctl tree --json"))["nodes"] if n["id"] == leader))

    def query(self, centre: Point) -> bytes:
        box = ",".join(f"{x - SIDE / 2}:{x + SIDE / 2}" for x in centre)
        self.link.sendall(msgpack.packb([0, 1, "scan", [{"table": "places", "box": box, "level": 4}]]))
        # The response ends with this field and a small number.
        data = receive(self.link)
        while b"\xa6txnseq" not in data[-10:-1]:
            data += receive(self.link)
        return data


class Redis:
    def __init__(self, stack: contextlib.ExitStack, directory: str, points: list[Point]) -> None:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            port = probe.getsockname()[1]
        command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", directory]
        stack.callback(stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL)).terminate)
        self.link = connect(f"127.0.0.1:{port}")
        for at in range(0, len(points), 500):
            self.call("GEOADD places " + " ".join(f"{x} {y} p{i}" for i, (x, y) in enumerate(points[at:at + 500], at)))

    def call(self, command: str) -> bytes:
        self.link.sendall(f"{command}\r\nPING\r\n".encode())
        data = receive(self.link)
        while not data.endswith(b"+PONG\r\n"):
            data += receive(self.link)
        return data

    def query(self, centre: Point, option: str = "") -> bytes:
        km = SIDE * KM_PER_DEGREE
        return self.call(f"GEOSEARCH places FROMLONLAT {centre[0]} {centre[1]} BYBOX {km} {km} km {option}")


def measure(queries: dict[str, Callable[[Point], bytes]], centres: list[Point]) -> dict[str, float]:
    """Median microseconds. The stores take turns, so that both see the same machine."""
    times: dict[str, list[float]] = {name: [] for name in queries}
    for centre in centres * 3:
        for name, query in queries.items():
            began = time.perf_counter()
            query(centre)
            times[name].append(time.perf_counter() - began)
    return {name: round(statistics.median(samples) * 1e6) for name, samples in times.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--points", type=int, default=1_000_000)
    parser.add_argument("--boxes", type=int, default=500)
    args = parser.parse_args()
    uniform = random.Random(1).uniform
    points = [(uniform(-SPAN, SPAN), uniform(-SPAN, SPAN)) for _ in range(args.points)]
    centres = [(uniform(SIDE - SPAN, SPAN - SIDE), uniform(SIDE - SPAN, SPAN - SIDE)) for _ in range(args.boxes)]
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory())
        cantle, redis = Cantle(stack, directory + "/cluster", points), Redis(stack, directory, points)
        counts = []
        for centre in centres:
            page = msgpack.unpackb(cantle.query(centre))[3]
            assert not page["cursor"], "a box needs more than one page"
            counts.append((page["examined"], len(page["records"]), int(redis.query(centre).split()[0][1:])))
        for (a, b), count in zip(centres[:5], counts):
            assert count[1] == sum(abs(x - a) <= SIDE / 2 and abs(y - b) <= SIDE / 2 for x, y in points)
        examined, returned, redis_returned = map(sum, zip(*counts))
        result: dict[str, Any] = measure({"cantle_us": cantle.query, "redis_us": redis.query,
                                          "redis_withcoord_us": lambda c: redis.query(c, "WITHCOORD")}, centres)
        result.update(time_ratio=round(result["cantle_us"] / result["redis_us"], 2),
                      records_per_box=returned / args.boxes, redis_records_per_box=redis_returned / args.boxes,
                      examined_per_returned=round(examined / returned, 2),
                      worst_examined_per_returned=round(max(e / max(r, 1) for e, r, _ in counts), 2))
        print(json.dumps(result, indent=1))


if __name__ == "__main__":
    main()
