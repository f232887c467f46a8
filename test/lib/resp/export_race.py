"""export_race.py URL CHANGES FILE [old]: exports through a proxy that writes between two parts of the string "big".

It changes that string, and renames the keys todo:N of database 1. With "old", the gateway seems to lack DUMPSNAPSHOT.
"""
import select
import socket
import subprocess
import sys

from resp import Connection

url, changes, path = sys.argv[1], int(sys.argv[2]), sys.argv[3]
writer, upstream = Connection(url), Connection(url).socket
listener = socket.create_server(("127.0.0.1", 0))
listener.settimeout(120)
export = subprocess.Popen(["respgate", "export", path, "--gateway", f"redis://127.0.0.1:{listener.getsockname()[1]}"])
client = listener.accept()[0]
while data := (ready := select.select([client, upstream], [], [], 240)[0][0]).recv(1 << 20):
    if changes > 0 and data.startswith(b"*3\r\n$8\r\ndumppart") and not data.endswith(b"$0\r\n\r\n"):
        changes -= 1
        writer.call("setrange", "big", 0, changes)
        writer.call("select", 1)
        for number in (1, 2):
            writer.call("rename", f"todo:{number}", f"done:{number}")
        writer.call("select", 0)
    if sys.argv[4:] == ["old"]:
        data = data.replace(b"dumpsnapshot", b"x" * len("dumpsnapshot"))
    (upstream if ready is client else client).sendall(data)
sys.exit(export.wait())
