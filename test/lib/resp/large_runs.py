"""Large scripts and MULTI blocks on $CANTLE_RESP. Usage: large_runs.py script|multi|busy KEYS [OTHER_GATEWAY]"""
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from resp import Connection

URL = os.environ["CANTLE_RESP"]
KEYS = int(sys.argv[2])
VALUE = b"x" * 135  # 500,000 of them exceed 64 MiB
SLOWDOWN = int(os.environ.get("SLOWDOWN", 1))
CLIENT = Connection(URL)


def while_calling(url, command, work):
    """Runs `work` while another client repeats the command. Returns its result and that client's delays."""
    other, delays, start = Connection(url), [], time.monotonic()
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(work)
        while not result.done():
            sent = time.monotonic()
            reply = other.call(*command)
            assert reply[0] != "-", reply
            delays.append(time.monotonic() - sent)
            time.sleep(0.02 * SLOWDOWN)
    took = time.monotonic() - start
    print(f"# {took:.1f} s; the slowest of {len(delays)} other commands took {max(delays):.2f} s")
    assert took < 60 * SLOWDOWN
    return result.result(), delays


def write(work, expected):
    reply, delays = while_calling(URL, ["incr", "other"], work)
    assert reply == expected, str(reply)[:500]
    assert max(delays) < 5 * SLOWDOWN
    for first in range(0, KEYS, 20000):
        keys = range(KEYS)[first:first + 20000]
        reply = CLIENT.call("mget", *keys)
        assert reply == ("*", [("$", VALUE)] * len(keys)), str(reply)[:500]


def script():
    source = "for i = 0, ARGV[1] - 1 do redis.call('set', i, ARGV[2]) end return 1"
    write(lambda: CLIENT.call("eval", source, 0, KEYS, VALUE), (":", b"1"))


def multi():
    commands = [["multi"], *(["set", n, VALUE] for n in range(KEYS)), ["exec"]]
    write(lambda: CLIENT.pipeline(commands)[-1], ("*", [("+", b"OK")] * KEYS))


def busy():
    """Deletes the keys while another gateway keeps changing a counter that the script also changes."""
    source = """redis.call('incr', KEYS[1]) local n = 0
        for i = 1, ARGV[1] do n = n + redis.call('del', i - 1) end return n"""
    reply, delays = while_calling(sys.argv[3], ["incr", "busy"], lambda: CLIENT.call("eval", source, 1, "busy", KEYS))
    assert reply == (":", b"%d" % KEYS), reply
    assert int(CLIENT.call("getdel", "busy")[1]) == len(delays) + 1
    assert CLIENT.call("exists", *range(0, KEYS, 100)) == (":", b"0")


{"script": script, "multi": multi, "busy": busy}[sys.argv[1]]()
