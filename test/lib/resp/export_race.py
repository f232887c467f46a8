"""export_race.py URL CHANGES export|import FILE: transfers through a proxy that writes between two parts of "big".

It changes that string, and renames the keys todo:N of database 1.
"""
import select
import socket
import subprocess
import sys

from resp import Connection

url, changes, subcommand, path = sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4]
writer, upstream = Connection(url), Connection(url).socket
listener = socket.create_server(("127.0.0.1", 0))
listener.settimeout(120)
proxy = f"redis://127.0.0.1:{listener.getsockname()[1]}"
transfer = subprocess.Popen(["respgate", subcommand, path, "--gateway", proxy])
for _ in range(2 if subcommand == "import" else 1):  # an import first only checks that it can connect
    client = listener.accept()[0]
    while data := (ready := select.select([client, upstream], [], [], 240)[0][0]).recv(1 << 20):
        if changes > 0 and data.startswith(b"*3\r\n$8\r\ndumppart") and not data.endswith(b"$0\r\n\r\n"):
            changes -= 1
            writer.call("setrange", "big", 0, changes)
            writer.call("select", 1)
            for number in (1, 2):
                writer.call("rename", f"todo:{number}", f"done:{number}")
            writer.call("select", 0)
        (upstream if ready is client else client).sendall(data)
sys.exit(transfer.wait())
