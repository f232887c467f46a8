"""table_changes.py CHECK [ARGUMENT]: the checks of table_changes.bats."""
import collections
import sys
import time

import cantle
from cantle import Op

db = cantle.Client(timeout=60)


def expiry_comes_first():
    """The table has two partitions, and its key "a" is in the first."""
    writes = {
        "put": lambda key: db.put("leases", key, "1"),
        "put if absent": lambda key: db.put("leases", key, "1", if_exists=False),
        "delete": lambda key: db.delete("leases", key),
        "increment": lambda key: db.increment("leases", key),
        "append": lambda key: db.append("leases", key, "1"),
        "batch": lambda key: db.put_many("leases", [("z", "1"), (key, "1")]),
        "transaction, coordinator": lambda key: db.execute([Op.put("leases", key, "1"), Op.put("leases", "a", "1")]),
        "transaction, participant": lambda key: db.execute([Op.put("leases", "a", "1"), Op.put("leases", key, "1")]),
    }
    events, expected = collections.defaultdict(list), {}
    with db.watch("leases") as watch:
        for ttl in 0.05, 3:  # the records expire in the memtable, or after they were flushed to the index
            keys = {f"n/{ttl}/{name}": name for name in writes}
            db.execute([Op.put("leases", key, "7", ttl=ttl) for key in keys])
            time.sleep(ttl + 0.01)
            for key, name in keys.items():
                writes[name](key)
                expected[key] = ["put", "expire", "delete" if name == "delete" else "put"]
        db.put("leases", "zz", "the last event")
        while "zz" not in events:
            event = next(watch)
            events[event.name].append(event.type)
    assert {key: events[key] for key in expected} == expected, events


def scans_end_with_their_table(replication):
    def create(name, keyspace, count):
        db.create_table(name, replication=replication, keyspace=keyspace)
        db.put_many(name, ((f"k{n:05}", name.ljust(4000)) for n in range(count)))

    for old, new in ("range", "hash"), ("hash", "range"), ("range", "range"):
        name = f"{replication}_{old}_{new}"
        create(name, old, 4000)  # more than a scan reads ahead
        scan = db.scan(name)
        next(scan)
        whole, limited = db.scan_page(name).cursor, db.scan_page(name, limit=10).cursor
        token = db.page(name, size=10).next
        db.drop_table(name)
        create(name, new, 100)
        for read, rest in {
            "an iterator": lambda: list(scan),
            "a cursor": lambda: db.scan_page(name, cursor=whole),
            "a cursor with a limit": lambda: db.scan_page(name, cursor=limited, limit=10),
        }.items():
            try:
                rest()
            except cantle.Error as error:
                assert "created again" in str(error), error
            else:
                raise AssertionError(f"{read} of {name} continued in the new table")
        # A page token holds only the last key, so that links survive a restore.
        assert all(record.name.startswith("k") for record in db.page(name, size=10, token=token).records)
        assert len(list(db.scan(name))) == 100


globals()[sys.argv[1]](*sys.argv[2:])
