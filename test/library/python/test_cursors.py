"""Cursors and page tokens that an application hands to its users."""
import base64
import random

import pytest

import cantle

TENANTS = ["acme/", "bolt/", "cove/"]


def by_scan_page(db, table, cursor, **keys):
    page = db.scan_page(table, cursor=cursor or b"", limit=3, **keys)
    return page.records, page.cursor


def by_execute(db, table, cursor, **keys):
    [page] = db.execute(scans=[cantle.Range(table, cursor=cursor or b"", limit=3, **keys)]).pages
    return page.records, page.cursor


def by_token(db, table, token, **keys):
    page = db.page(table, token=token, size=3, **keys)
    assert len(page.records) == 3 or page.next is None
    return page.records, page.next


def contents(cursor):
    return cursor if isinstance(cursor, bytes) else base64.urlsafe_b64decode(cursor + "==")


def like(cursor, data):
    return data if isinstance(cursor, bytes) else base64.urlsafe_b64encode(data).decode().rstrip("=")


@pytest.mark.parametrize("read", [by_scan_page, by_execute, by_token])
@pytest.mark.parametrize("table", ["plain", "hashed"])
def test_no_record_or_cursor_shows_a_key_outside_the_range(db, key, table, read):
    rng = random.Random(1)
    names = [f"{key}{tenant}{n:02}" for tenant in TENANTS for n in range(12)]
    db.execute([cantle.Op.put(table, name, "") for name in names])
    for _ in range(4):
        mine, other = (key + tenant for tenant in rng.sample(TENANTS, 2))
        first = rng.choice([0, 3, 4])
        keys = {"prefix": mine, "begin": f"{mine}{first:02}", "reverse": table == "plain" and rng.random() < 0.5}
        wanted = [name for name in names if name.startswith(mine)][first:]
        found, cursor = [], None
        for _ in range(100):
            records, cursor = read(db, table, cursor, **keys)
            found += [record.name for record in records]
            if not cursor:
                break
            data = contents(cursor)
            assert not [name for name in names if name not in wanted and name.encode() in data]
            at = rng.randrange(len(data))
            altered = data[:at] + bytes([data[at] ^ rng.randrange(1, 256)]) + data[at + 1:]
            for bad in altered, data[:-1], rng.randbytes(len(data)):
                with pytest.raises(cantle.InvalidArgument, match="invalid (cursor|page token)"):
                    read(db, table, like(cursor, bad), **keys)
            foreign = [(table, {**keys, "prefix": other}), (table, {**keys, "begin": ""}),
                       ("hashed" if table == "plain" else "plain", {**keys, "reverse": False})]
            if table == "plain":
                foreign.append((table, {**keys, "reverse": not keys["reverse"]}))
            for name, arguments in foreign:
                with pytest.raises(cantle.InvalidArgument, match="another table, range, box or direction"):
                    read(db, name, cursor, **arguments)
        assert not cursor
        assert (sorted(found) if table == "hashed" else found) == wanted[::-1 if keys["reverse"] else 1]


def test_a_hash_scan_passes_many_foreign_keys_without_showing_them(db, key):
    db.create_table("tenants", keyspace="hash", buckets=2)
    db.execute([cantle.Op.put("tenants", f"{key}{tenant}secret{n}", "") for tenant in ("acme/", "cove/")
                for n in range(3000)])
    wanted = [f"{key}bolt/{n}" for n in range(8)]
    db.execute([cantle.Op.put("tenants", name, "") for name in wanted])
    for read in by_scan_page, by_execute, by_token:
        found, cursor = [], None
        while cursor is None or cursor:
            records, cursor = read(db, "tenants", cursor, prefix=key + "bolt/")
            found += [record.name for record in records]
            cursor = cursor or b""
            assert b"secret" not in contents(cursor)
        assert sorted(found) == wanted


@pytest.mark.parametrize("read", [by_scan_page, by_execute, by_token])
def test_a_hash_table_refuses_a_reverse_scan(db, read):
    with pytest.raises(cantle.InvalidArgument, match="a hash table has no key order"):
        read(db, "hashed", None, reverse=True)
