"""Builds large collections quickly, for tests and benchmarks."""
import ctypes

BATCH = 5000


def members(count):
    """Names as redis-benchmark expands key:__rand_int__, in the order of the gateway's pages.

    In any other order, each new member of a large hash or sorted set rewrites a page.
    """
    xxh32 = ctypes.CDLL("libxxhash.so.0").XXH32
    xxh32.argtypes, xxh32.restype = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint32], ctypes.c_uint32
    return sorted((b"key:%012d" % n for n in range(count)), key=lambda name: xxh32(name, len(name), 0))


def checked(reply):
    kind, content = reply
    assert kind != "-", content
    if isinstance(content, list):
        return [checked(item) for item in content]
    return int(content) if kind == ":" else content


def load(connection, kind, key, names, value_bytes):
    """A value is its padded name, and a score is the name's index."""
    for start in range(0, len(names), BATCH):
        batch = names[start:start + BATCH]
        values = [name.ljust(value_bytes) for name in batch]
        if kind == "list":
            commands = [["rpush", key, *values]]
        elif kind == "hash":
            commands = [["hset", key, *[word for pair in zip(batch, values) for word in pair]]]
        elif kind == "zset":
            commands = [["zadd", key, *[word for pair in enumerate(batch, start) for word in pair]]]
        else:
            commands = [["multi"], *[["xadd", key, "*", "field", value] for value in values], ["exec"]]
        checked(connection.pipeline(commands)[-1])
