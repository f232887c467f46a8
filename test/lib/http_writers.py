"""Appends numbers through HTTP gateways until STOP_FILE exists, then checks that each was applied once.

usage: http_writers.py TABLE STOP_FILE URL...

Every attempt goes to a random gateway. Some responses are abandoned, so that applied writes are retried.
"""
import concurrent.futures
import http.client
import json
import os
import random
import sys
import time
import uuid

table, stop_file, *urls = sys.argv[1:]


def call(rng, method, path, body=None, headers=None):
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        connection = http.client.HTTPConnection(rng.choice(urls).removeprefix("http://"), timeout=3)
        try:
            connection.request(method, f"/v1/tables/{table}/{path}?timeout=1s", body, headers or {})
            if rng.random() < 0.2:
                continue
            response = connection.getresponse()
            data = response.read().decode()
            if response.status == 200:
                return data
            assert response.status in (503, 504) and response.getheader("Retry-After"), (response.status, data)
        except (OSError, http.client.HTTPException):
            pass
        finally:
            connection.close()
        time.sleep(0.02)
    raise TimeoutError(f"{method} {path}")


def write(key):
    rng, client = random.Random(key), str(uuid.uuid4())
    expected, series, repeats = "", 0, 0
    while not os.path.exists(stop_file):
        series += 1
        expected += f"{series},"
        headers = {"Cantle-Client": client, "Cantle-Series": str(series)}
        reply = json.loads(call(rng, "POST", f"append/{key}", f"{series},", headers))
        assert reply["length"] == len(expected), (key, series, reply)
        repeats += reply["repeat"]
        time.sleep(0.01)
    assert call(rng, "GET", f"records/{key}") == expected, key
    return series, repeats


with concurrent.futures.ThreadPoolExecutor(4) as pool:
    writes, duplicates = map(sum, zip(*pool.map(write, "agtz")))
print(f"{writes} writes, {duplicates} answered as duplicates")
assert duplicates > 0
