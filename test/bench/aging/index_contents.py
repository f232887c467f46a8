"""What an index holds: for each LMDB database, the size of its rows and of the pages that they occupy."""
import mmap
import re
import subprocess

from cluster import MIB, TIMEOUT


def output(*command):
    return subprocess.check_output(command, text=True, timeout=TIMEOUT)


def describe(index):
    for database in output("mdb_dump", "-l", index).split():
        stat = output("mdb_stat", "-s", database, index).partition(f"Status of {database}")[2]
        pages = sum(map(int, re.findall(r" pages: (\d+)", stat)))
        fields = re.findall(r"^ (\w*)$", output("mdb_dump", "-s", database, index), re.M)  # keys and values, in hex
        yield (f"{database}: {len(fields) // 2} rows of {sum(map(len, fields)) / 2 / MIB:.2f} MiB "
               f"in {pages * mmap.PAGESIZE / MIB:.2f} MiB of pages")
