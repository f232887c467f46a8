#!/usr/bin/python3
"""Edits and reads the segments of a local archive.

segments.py extend DIR COUNT   replaces the only segment with COUNT segments, 10 s apart and ending at its time
segments.py gap DIR FIRST      prints the longest time between the instants from segment FIRST on, in milliseconds
"""
import pathlib
import struct
import sys

import msgpack

TABLE = list(range(256))
for _ in range(8):
    TABLE = [(n >> 1) ^ (0x82F63B78 if n & 1 else 0) for n in TABLE]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = TABLE[(crc ^ byte) & 0xFF] ^ (crc >> 8)
    return crc ^ 0xFFFFFFFF


def read(path):
    data = path.read_bytes()
    (length,) = struct.unpack(">I", data[-16:-12])
    return msgpack.unpackb(data[-16 - length:-16])


def extend(directory, count):
    segment = read(directory / "000001.segment")
    end = segment["time_ms"]
    for number in range(1, count + 1):
        segment.update(number=number, id=number, previous_id=number - 1, time_ms=end - (count - number) * 10000)
        for table in segment["tables"]:
            table["continues"] = number > 1
        data = msgpack.packb(segment)
        trailer = struct.pack(">II", len(data), crc32c(data)) + b"CNTLSEG\n"
        (directory / f"{number:06}.segment").write_bytes(data + trailer)


def gap(directory, first):
    times = sorted(read(path)["time_ms"] for path in directory.glob("*.segment") if int(path.stem) >= first)
    print(max(later - earlier for earlier, later in zip(times, times[1:])))


{"extend": extend, "gap": gap}[sys.argv[1]](pathlib.Path(sys.argv[2]), int(sys.argv[3]))
