"""A minimal RESP client that keeps each reply's wire type."""
import random
import socket
from urllib.parse import urlsplit


def encode(args):
    parts = [a if isinstance(a, bytes) else str(a).encode() for a in args]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)


class Connection:
    """A reply is (type character, content). Content is bytes, a list of replies, or None.

    Of several URLs, separated by commas, it uses a random one.
    """

    def __init__(self, url):
        parts = urlsplit(random.choice(url.split(",")))
        self.socket = socket.socket(socket.AF_UNIX if parts.scheme == "unix" else socket.AF_INET)
        self.socket.settimeout(240)
        self.socket.connect(parts.path if parts.scheme == "unix" else (parts.hostname, parts.port))
        self.input = self.socket.makefile("rb")

    def read(self):
        line = self.input.readline()
        if not line.endswith(b"\r\n"):
            raise EOFError("the server closed the connection")
        kind, text = chr(line[0]), line[1:-2]
        if kind not in "$=*~%>":
            return kind, text
        if text == b"-1":
            return kind, None
        if kind in "$=":
            return kind, self.input.read(int(text) + 2)[:-2]
        return kind, [self.read() for _ in range(int(text) * (2 if kind == "%" else 1))]

    def pipeline(self, commands):
        self.socket.sendall(b"".join(map(encode, commands)))
        return [self.read() for _ in commands]

    def call(self, *args):
        return self.pipeline([args])[0]
