"""Lists all znodes over ZooKeeper's client protocol. zkctl ls would need one process for each."""
import io
import socket
import struct

GET_CHILDREN_AND_STAT, CLOSE_SESSION, NO_NODE = 12, -11, -101


def unpack(stream, layout):
    return struct.unpack(layout, stream.read(struct.calcsize(layout)))[0]


def read_buffer(stream):
    return stream.read(unpack(stream, ">i"))


def buffer(data):
    return struct.pack(">i", len(data)) + data


def value_sizes(url, root):
    """Returns {path: bytes of its value} for `root` and everything below it."""
    host, port = url.removeprefix("zk://").split(",")[0].split(":")
    with socket.create_connection((host, int(port)), 60) as server, server.makefile("rb") as replies:
        def call(request):
            server.sendall(buffer(request))
            return io.BytesIO(read_buffer(replies))

        call(struct.pack(">iqiq", 0, 0, 30000, 0) + buffer(bytes(16)))  # a new session with a timeout of 30 s
        sizes, pending = {}, [root]
        while pending:
            path = pending.pop()
            reply = call(struct.pack(">ii", 1, GET_CHILDREN_AND_STAT) + buffer(path.encode()) + b"\0")
            error = unpack(reply, ">12xi")
            if error == NO_NODE and path != root:
                continue
            if error:
                raise RuntimeError(f"ZooKeeper error {error} for {path}")
            pending += [f"{path}/{read_buffer(reply).decode()}" for _ in range(unpack(reply, ">i"))]
            sizes[path] = unpack(reply, ">52xi")  # Stat.dataLength
        call(struct.pack(">ii", 1, CLOSE_SESSION))
    return sizes
