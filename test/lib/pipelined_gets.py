#!/usr/bin/python3
"""pipelined_gets.py ADDRESS TABLE <KEYS: sends a majority get for each line of KEYS in one write.

Prints KEY<tab>VALUE, or KEY<tab>ERROR_CODE, in the order of the input.
"""
import itertools
import sys

import msgpack

sys.dont_write_bytecode = True
import rpc  # noqa: E402

MAJORITY = 2


def main():
    address, table = sys.argv[1:]
    keys = sys.stdin.read().splitlines()
    requests = ({"table": table, "key": key.encode(), "level": MAJORITY} for key in keys)
    with rpc.connect(address) as s:
        s.sendall(b"".join(msgpack.packb([0, n, "get", [params]]) for n, params in enumerate(requests)))
        answers = sorted(rpc.plain(answer) for answer in itertools.islice(rpc.answers(s), len(keys)))
    for _, n, error, result in answers:
        print(keys[n], error["code"] if error else result["value"], sep="\t")


if __name__ == "__main__":
    main()
