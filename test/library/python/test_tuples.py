"""Tuple keys: the encoding, its order, and the requests that take them."""
import math
import random
import typing
import uuid

import pytest

import cantle
from cantle import Float32, pack, unpack

# The first five are the examples in FoundationDB's specification. The others follow from its rules.
VECTORS = [
    ((b"foo\0bar",), "01 666f6f 00ff 626172 00"),
    (("F\xd4O\0bar",), "02 46c3944f 00ff 626172 00"),
    (((b"foo\0bar", None, ()),), "05 01 666f6f 00ff 626172 00 00ff 0500 00"),
    ((-5551212,), "11 ab4b93"),
    ((Float32(-42),), "20 3dd7ffff"),
    ((), ""),
    ((None, False, True), "00 26 27"),
    ((0, -1, 255, 256, -255, -256), "14 13fe 15ff 160100 1300 12feff"),
    ((2**63 - 1, 2**63, -2**63, -2**63 - 1),
     "1c7fffffffffffffff 1c8000000000000000 0c7fffffffffffffff 0c7ffffffffffffffe"),
    ((2**64 - 1, 2**64, -2**64), "1cffffffffffffffff 1d09010000000000000000 0bf6feffffffffffffffff"),
    ((1.5, -0.0, math.inf), "21bff8000000000000 217fffffffffffffff 21fff0000000000000"),
    ((uuid.UUID(int=0x0102),), "30" + "00" * 14 + "0102"),
]
TYPE_ORDER = [type(None), bytes, str, tuple, int, Float32, float, bool, uuid.UUID]


def random_tuple(rng, depth=0):
    """Uses few different values, so that many tuples share a prefix."""
    def element():
        size = rng.randrange(3)
        real = rng.choice([0.0, 0.5, 3.0, 2.0**100, math.inf]) * rng.choice([1, -1])
        return rng.choice([
            None, bytes(rng.choices(b"\0\x01\xff", k=size)), "".join(rng.choices("\0a\xff\uffff\U00010000", k=size)),
            random_tuple(rng, depth + 1) if depth < 2 and rng.random() < 0.3 else (None,) * size,
            (2**rng.choice([0, 8, 56, 63, 64, 72, 2032]) + size - 1) * rng.choice([1, -1]),
            Float32(real), real, size == 0, uuid.UUID(int=255 * size << 8)])
    return tuple(element() for _ in range(rng.randrange(4)))


def order(value):
    """Compares by type and then by value, so 1, 1.0 and True differ. So do 0.0 and -0.0."""
    rank = TYPE_ORDER.index(type(value))
    if isinstance(value, float):
        return rank, value, math.copysign(1, value)
    return rank, tuple(map(order, value)) if isinstance(value, tuple) else value


def starts_with(elements, prefix):
    return order(elements[:len(prefix)]) == order(prefix)


@pytest.mark.parametrize("elements, text", VECTORS)
def test_known_encodings(elements, text):
    assert pack(elements) == bytes.fromhex(text)
    assert order(unpack(bytes.fromhex(text))) == order(elements)


def test_the_long_form_of_the_largest_eight_byte_integer_is_read():
    assert unpack(bytes.fromhex("1d08" + "ff" * 8 + "0bf7" + "00" * 8)) == (2**64 - 1, 1 - 2**64)


def test_packed_tuples_sort_as_the_tuples_do():
    rng = random.Random(1)
    tuples = [random_tuple(rng) for _ in range(10_000)]
    assert [order(unpack(key)) for key in sorted(map(pack, tuples))] == sorted(map(order, tuples))


def test_a_damaged_key_is_refused_or_is_another_tuple():
    rng, refused = random.Random(2), 0
    for _ in range(5000):
        key = bytearray(pack(random_tuple(rng) + (1,)))
        at = rng.randrange(len(key))
        key[at:at + rng.choice([0, 1, 999])] = rng.choice([b"", b"\0", b"\xff", b"\x05", rng.randbytes(1)])
        try:
            elements = unpack(key)
        except cantle.InvalidArgument as error:
            assert "is not a packed tuple" in str(error)
            refused += 1
        else:
            assert pack(elements) == key or "nan" in repr(elements)
    assert 1000 < refused < 4000


def test_limits_and_wrong_elements(db):
    nested = ()
    for _ in range(64):
        nested = (nested,)
    largest = (nested[0], 2**2040 - 1, 1 - 2**2040)
    assert unpack(pack(largest)) == largest
    for call, message in [(lambda: pack((nested,)), "nested"), (lambda: unpack(b"\x05" * 10**6), "nested"),
                          (lambda: pack((2**2040,)), "limit 255"), (lambda: unpack(b"\x02\xc3\0"), "UTF-8"),
                          (lambda: unpack(b"\x16\0\x01"), "shortest form")]:
        with pytest.raises(cantle.InvalidArgument, match=message):
            call()
    for call in lambda: pack([1]), lambda: pack(([1],)), lambda: db.get("plain", ["a"]), lambda: db.get("plain", ({},)):
        with pytest.raises(TypeError, match="tuple"):
            call()
    assert "point" in typing.get_type_hints(cantle.Record)


@pytest.mark.parametrize("table", ["plain", "hashed", "pushed"])
def test_a_prefix_matches_whole_elements_only(db, key, table):
    rng = random.Random(3)
    tricky = [("a",), ("a", 1), ("a\0b",), ((),), ((None,),), (b"",), (b"\0",)]
    tuples = [(key, *rest) for rest in tricky + [random_tuple(rng) for _ in range(300)]]
    stored = {pack(elements): elements for elements in tuples if len(pack(elements)) <= 480}
    db.put_many(table, dict.fromkeys(stored, ""), level="majority")
    byte_matches = 0
    for elements in list(stored.values())[:40]:
        prefix = elements[:2]
        expected = {packed for packed, other in stored.items() if starts_with(other, prefix)}
        byte_matches += sum(packed.startswith(pack(prefix)) for packed in stored) - len(expected)
        assert {record.key for record in db.scan(table, prefix=prefix)} == expected
        assert {record.key for record in db.page(table, prefix=prefix, size=1000).records} == expected
        assert db.count(table, prefix=prefix) == db.delete_range(table, prefix=prefix, dry_run=True) == len(expected)
        if table != "pushed":
            assert {record.key for record in db.transact(lambda txn: txn.scan(table, prefix=prefix))} == expected
    assert byte_matches > 0, "no key tells a tuple prefix from a byte prefix"
    assert db.delete_prefix(table, (key, "a")) == sum(starts_with(other, (key, "a")) for other in stored.values())
    assert db.get(table, (key, "a\0b"), level="majority")


def test_a_watch_and_its_cursor_match_whole_elements(db, key):
    def write(number):
        for tenant in "a\0b", "a":
            db.put("plain", (key, tenant, number), "")

    def until(watch, number):
        seen = []
        while ("a", number) not in seen:
            seen += [event.tuple[1:] for event in watch.poll(timeout=1)]
        return seen

    write(1)
    with db.watch("plain", prefix=(key, "a"), initial=True) as watch:
        assert until(watch, 1) == [("a", 1)]
        write(2)
        assert until(watch, 2) == [("a", 2)]
    write(3)
    for options in {}, {"prefix": (key, "a")}:
        with db.watch("plain", cursor=watch.cursor, **options) as resumed:
            assert until(resumed, 3) == [("a", 3)]
    with pytest.raises(cantle.InvalidArgument, match="tuple prefix"):
        db.watch("plain", prefix=pack((key, "a")), cursor=watch.cursor).poll(timeout=1)


def test_consumers_snapshots_and_atomic_deletes_match_whole_elements(db, key):
    db.put_many("plain", {(key, "a", 1): "", (key, "a\0b", 1): ""})
    seen = []
    db.consume("plain", lambda txn, events: seen.extend(events), checkpoint=("hashed", key), prefix=(key, "a"),
               initial=True, until_synced=True)
    seen += db.transact(lambda txn: txn.snapshot.scan("plain", prefix=(key, "a")))
    assert [record.tuple for record in seen] == [(key, "a", 1)] * 2
    db.transact(lambda txn: txn.delete_range("plain", prefix=(key, "a")))
    assert [record.tuple for record in db.scan("plain", prefix=(key,))] == [(key, "a\0b", 1)]


def test_keys_and_bounds_can_be_tuples(db, key):
    for number in 10, 9, -1, 100:
        db.put("plain", (key, number), str(number))
    assert [record.tuple[1] for record in db.scan("plain", prefix=(key,), reverse=True)] == [100, 10, 9, -1]
    assert [record.text for record in db.scan("plain", begin=(key, 9), end=(key, 100))] == ["9", "10"]
    assert [record and record.text for record in db.get_many("plain", [(key, 9), (key, 9.0)])] == ["9", None]
    assert db.execute([cantle.Op.increment("plain", (key, 9))]).numbers == [10]
    db.put("places", cantle.Key((key, 1), (1, 2)), "here")
    assert db.get("places", cantle.Key((key, 1), (1, 2))).tuple == (key, 1)
    db.delete("places", cantle.Key((key, 1), (1, 2)))
    with db.lock("plain", (key, "lock")):
        assert db.get("plain", pack((key, "lock")))
