"""DUMP and RESTORE. The servers encode values differently, so each restores the payloads of the other."""
from replies import shape


def payload(body, version=10):
    data, crc = body + version.to_bytes(2, "little"), 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95AC9329AC4BC9B5 if crc & 1 else 0)
    return data + crc.to_bytes(8, "little")


TEMPLATES = """
dump K
restore K 0|PTTL|-1 PAYLOAD [replace] [idletime,AGE|freq,AGE] [idletime,AGE|freq,AGE]
restore-asking K PAT|0 PAYLOAD absttl replace
"""
# Redis does not check the TTL for overflow.
WORDS = {
    "PTTL": lambda run: run.ttls.pop() * 1000,
    "AGE": [0, 5, 255, 256, -1, "x"],
    "PAYLOAD": [payload(b"\0\1x"), payload(b"\0\xc0\7", 6), payload(b"\1\2\1a\1b"), payload(b"\2\1\1a"),
                payload(b"\3\2\1a\0031.5\1b\xff"), payload(b"\4\1\1a\1b"), payload(b"\0\1x", 99), payload(b"\x63\1x"),
                payload(b"\2\2\1a\1a"), payload(b"\0\1x")[:-1] + b"?", ""],
}
NORMALISE = {"dump": shape}
ELSEWHERE = {"dumppart": "test/unit/respgate/rdb_test.cc", "restorepart": "test/unit/respgate/rdb_test.cc",
             "dumpsnapshot": "test/bats/redis/transfer.bats",
             "expiryclock": "test/bats/redis/transfer.bats", "ready": "test/bats/gateways/readiness.bats"}


def check(run):
    for key in run.all_keys:
        payloads = [server.call("dump", key)[1] for server in run.servers]
        for server, other in zip(run.servers, reversed(payloads)):
            if other:
                reply = server.call("restore", key, 0, other, "replace")
                assert reply == ("+", b"OK"), f"restore {key}: {reply}"
    run.compare_data()
