#!/usr/bin/python3
"""zk_members.py PORT SRVR_REPLY: prints the addresses of two imitated members of an ensemble.

The first answers srvr at once and refuses sessions. The second is the ZooKeeper server on PORT, over a slow link.
"""
import select
import socket
import socketserver
import sys
import threading
import time


class Refusing(socketserver.BaseRequestHandler):
    def handle(self):
        if self.request.recv(4) == b"srvr":
            self.request.sendall(sys.argv[2].encode() + b"\n")


class Distant(socketserver.BaseRequestHandler):
    def handle(self):
        time.sleep(0.7)
        with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as server:
            other = {server: self.request, self.request: server}
            while True:
                ready = select.select(other, [], [])[0][0]
                if not (data := ready.recv(65536)):
                    return
                other[ready].sendall(data)


members = [socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler) for handler in (Refusing, Distant)]
print(",".join("%s:%d" % member.server_address for member in members), flush=True)
threading.Thread(target=members[0].serve_forever).start()
members[1].serve_forever()
