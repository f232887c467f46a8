"""Twenty clients build large replies at once, and all must succeed.

usage: large_replies.py URL
"""
import sys
from concurrent.futures import ThreadPoolExecutor

from resp import Connection

CLIENTS, ELEMENTS = 20, 3000
SCRIPT = "return #redis.call('lrange', 'list', 0, -1) + redis.call('incr', KEYS[1])"


def run(client):
    return Connection(sys.argv[1]).call("eval", SCRIPT, 1, f"runs{client}")


Connection(sys.argv[1]).pipeline([["rpush", "list", *[b"x" * 10000] * 100]] * (ELEMENTS // 100))
with ThreadPoolExecutor(CLIENTS) as pool:
    for reply in pool.map(run, range(CLIENTS)):
        assert reply == (":", b"%d" % (ELEMENTS + 1)), reply
