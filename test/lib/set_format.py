#!/usr/bin/python3
"""set_format.py WHAT DATA_DIR FORMAT: relabel stored data with another format number and valid checksums.

WHAT is id, frame, block, root, index or metadata. Relabelling with the original format gives readable data again.
"""
import hashlib
import pathlib
import struct
import subprocess
import sys

import msgpack

FRAME, HEADER, ROOT_SLOT = 56, 104, 4096


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def with_format(body, number):
    return msgpack.packb({**msgpack.unpackb(body), "format": number})


def set_id(directory, number):
    path = directory / "id"
    text = b"cantle-id %d\n" % number + b"".join(path.read_bytes().splitlines(True)[1:-1])
    path.write_bytes(text + b"crc=%08x\n" % crc32c(text))


def set_journal(directory, frame_format, block_format):
    with open(min(directory.glob("journal/*.seg")), "r+b") as file:
        data = bytearray(file.read(1 << 20))
        at = 0
        while data[at:at + 4] == b"CRFM":
            block = at + FRAME
            struct.pack_into("<H", data, block + 4, block_format)
            crc = crc32c(data[block:block + HEADER - 4])
            struct.pack_into("<I", data, block + HEADER - 4, crc)
            struct.pack_into("<H", data, at + 4, frame_format)
            struct.pack_into("<I", data, at + 44, crc)
            struct.pack_into("<I", data, block - 4, crc32c(data[at:block - 4]))
            at = (block + struct.unpack_from("<I", data, at + 40)[0] + 7) // 8 * 8
        file.seek(0)
        file.write(data)


def set_root(directory, number):
    path = directory / "journal/root"
    data = bytearray(path.read_bytes())
    at = data.index(b"CTR1")
    body = with_format(data[at + 12:at + 12 + struct.unpack_from("<I", data, at + 8)[0]], number)
    rest = (struct.pack("<I", len(body)) + body).ljust(ROOT_SLOT - 8, b"\0")
    data[at + 4:at + ROOT_SLOT] = struct.pack("<I", crc32c(rest)) + rest
    path.write_bytes(data)


def edit_rows(environment, database, edit):
    head, body = subprocess.check_output(["mdb_dump", "-s", database, environment], text=True).split("HEADER=END\n")
    cells = [bytes.fromhex(line) for line in body.splitlines()[:-1]]
    rows = [edit(key, value) for key, value in zip(cells[::2], cells[1::2])]
    text = head + "HEADER=END\n" + "".join(f" {k.hex()}\n {v.hex()}\n" for k, v in rows) + "DATA=END\n"
    subprocess.run(["mdb_load", "-s", database, environment], input=text, text=True, check=True)


def set_index(directory, number):
    def edit(key, value):
        body = with_format(value[4:], number) if key == b"state" else value[4:]
        return key, struct.pack(">I", crc32c(body)) + body

    edit_rows(directory / "index", "meta", edit)


def set_metadata(directory, number):
    renamed = {}

    def edit_node(key, value):
        before, mark, after = value.partition(b"\xafcantle metadata")
        if mark:
            value = before + mark + bytes([number]) + after[1:]
        renamed[key] = hashlib.sha256(value).digest()
        return renamed[key], value

    def edit_entry(key, value):
        entry = msgpack.unpackb(value)
        return key, value.replace(entry["hash"], renamed[entry["hash"]]) if "hash" in entry else value

    edit_rows(directory / "meta", "records", edit_node)
    edit_rows(directory / "meta", "meta", edit_entry)


EDITS = {
    "id": set_id,
    "frame": lambda directory, number: set_journal(directory, number, 1),
    "block": lambda directory, number: set_journal(directory, 1, number),
    "root": set_root,
    "index": set_index,
    "metadata": set_metadata,
}
EDITS[sys.argv[1]](pathlib.Path(sys.argv[2]), int(sys.argv[3]))
