"""Another client gets replies while a script of 45 million instructions runs on $CANTLE_RESP."""
import os
import select

from resp import Connection, encode

slow, other = (Connection(os.environ["CANTLE_RESP"]) for _ in range(2))
assert slow.call("ping") == other.call("ping")
slow.socket.sendall(encode(["eval", "for i = 1, 45e6 do end return 1", 0]))
answered = 0
while not select.select([slow.socket], [], [], 0)[0]:
    other.call("ping")
    answered += 1
assert slow.read() == (":", b"1")
assert answered > 3, answered
