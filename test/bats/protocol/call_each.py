#!/usr/bin/python3
"""call_each.py ADDRESS PARAMS: calls each method named on stdin, and prints its name and OK or the error."""
import json
import sys

import msgpack

from rpc import answers, connect, plain

link = connect(sys.argv[1])
replies = answers(link)
for method in sys.stdin.read().split():
    link.sendall(msgpack.packb([0, 1, method, [json.loads(sys.argv[2])]]))
    error = plain(next(reply for reply in replies if reply[0] == 1)[2])
    print(method, f"{error['code']}: {error['text']}" if error else "OK")
