"""stalled_readers.py CHECK INDEX_DIR SEED: overwrites a table while readers open, stall and resume at random.

The index is on a disk of 200 MiB. The overwrites add up to several times that, so they fit only if the server ends
stalled readers in time. A reader may fail only with CursorExpired, and one that finishes must have seen one state.
"""
import itertools
import random
import shutil
import subprocess
import sys
import time

import cantle

RECORDS, VALUE_BYTES, COUNTED = 3000, 4000, 6000
ROUNDS = 60

check, index, seed = sys.argv[1:]
print("SEED=" + seed, flush=True)
rng = random.Random(seed)
writer, reader, counter = (cantle.Client(timeout=30) for _ in range(3))


def zkctl(*arguments):
    subprocess.run(["zkctl", *arguments], check=True, stdout=subprocess.DEVNULL)


def used_mib():
    return shutil.disk_usage(index).used >> 20


def overwrite(table, count, generation):
    writer.put_many(table, ((f"{n:05}", bytes([generation]) + rng.randbytes(VALUE_BYTES)) for n in range(count)))


def leave_holes():
    """The index then refills these holes, so its file takes more space without getting longer."""
    writer.create_table("dropped")
    overwrite("dropped", 35_000, 0)
    writer.drop_table("dropped")
    deadline = time.monotonic() + 60
    while used_mib() > 20:
        assert time.monotonic() < deadline
        zkctl("trash", "purge", "--accept-loss")
        zkctl("node", "compact")


class StalledScan:
    def __init__(self, generation):
        self.scan, self.generation, self.left = reader.scan("hot"), generation, RECORDS
        self.resume(1)

    def resume(self, count):
        """Returns whether the scan is still open."""
        try:
            generations = [record.value[0] for record in itertools.islice(self.scan, count)]
        except cantle.CursorExpired:
            return False
        assert generations == [self.generation] * min(count, self.left)
        self.left -= len(generations)
        return self.left > 0


def space_stays_free():
    leave_holes()
    writer.create_table("hot")
    for generation in range(ROUNDS // 2):
        overwrite("hot", RECORDS, generation)
        time.sleep(0.25)
        assert used_mib() < 110


def readers_stall():
    leave_holes()
    for table in "hot", "counted":
        writer.create_table(table)
    writer.put_many("counted", ((f"{n:05}", "v") for n in range(COUNTED)))
    overwrite("hot", RECORDS, 0)
    never_resumed, scans, most = [], [], 0
    for generation in range(ROUNDS):
        if generation % (ROUNDS // 2) == 0:
            never_resumed.append(StalledScan(generation))
        scans += [StalledScan(generation) for _ in range(rng.choice([0, 0, 1, 3]))]
        scans = [scan for scan in scans if rng.random() < 0.8 or scan.resume(rng.randrange(1, RECORDS))]
        if scans and rng.random() < 0.1:
            scans.pop(rng.randrange(len(scans))).scan.close()
        if rng.random() < 0.15:
            zkctl("node", "compact")
        overwrite("hot", RECORDS, generation + 1)
        most = max(most, used_mib())
        assert counter.count("counted") == COUNTED
    print(f"the index took at most {most} MiB")


globals()[check]()
