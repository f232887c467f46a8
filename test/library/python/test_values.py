"""Conditions, pickling, and the conversions of the compiled module."""
import copy
import dataclasses
import gc
import pickle
import sys

import pytest

import cantle
from cantle import Key, Op, Range


@pytest.mark.parametrize("condition", ["if_version", "if_value"])
def test_none_is_refused_as_a_condition(db, key, condition):
    db.put("plain", key, "theirs")
    with pytest.raises(cantle.InvalidArgument, match=f"{condition} must not be None"):
        db.put("plain", key, "mine", **{condition: None})
    with pytest.raises(cantle.InvalidArgument, match=f"{condition} must not be None"):
        db.delete("plain", key, **{condition: None})
    assert db.get("plain", key).text == "theirs"


def test_no_cursor_and_no_operations_are_valid(db, key):
    db.put("plain", key, "v")
    assert [record.name for record in db.scan_page("plain", prefix=key, cursor=None).records] == [key]
    assert db.execute([]) == cantle.Executed([], [], [], b"", False)


def test_values_survive_pickling(db, key):
    place = Key(key, (1.5, 2.5))
    ops = [Op.check("plain", key, exists=False), Op.put("places", place, b"\xff", ttl=600), Op.increment("plain", key)]
    with db.watch("plain", prefix=key) as watch:
        executed = db.execute(pickle.loads(pickle.dumps(ops)))
        values = [*ops, place, executed, next(watch), db.get("places", place), Range("plain", prefix=key),
                  db.scan_page("plain", prefix=key), db.page("plain", prefix=key), *db.tables()]
    assert (executed.numbers, db.get("places", place).value) == ([1], b"\xff")
    for protocol in range(2, pickle.HIGHEST_PROTOCOL + 1):
        assert pickle.loads(pickle.dumps(values, protocol)) == values
    assert copy.deepcopy(values) == values


def test_errors_survive_pickling(db, key):
    db.put("plain", key, "v")
    with pytest.raises(cantle.ConditionFailed) as failed:
        db.execute([Op.get("plain", key), Op.check("plain", key, exists=False)])
    copied = pickle.loads(pickle.dumps(failed.value))
    assert (copied.index, copied.current.text, str(copied)) == (1, "v", str(failed.value))
    for kind in vars(cantle).values():
        if isinstance(kind, type) and issubclass(kind, cantle.Error):
            assert repr(pickle.loads(pickle.dumps(kind("text")))) == repr(kind("text"))


def test_a_record_is_an_ordinary_dataclass(db, key):
    version = db.put("plain", key, "v")
    assert dataclasses.astuple(db.get("plain", key)) == (key.encode(), b"v", version, (), None, 1)


def test_operations_and_scans_copy_their_arguments(db, key):
    name, value, low = bytearray(key.encode()), bytearray(b"first"), [7.25, 7.25]
    op = Op.put("places", Key(name, low), value)
    scan = db.scan("places", box=(low, iter(low)))
    name[:], value[:], low[:] = b"other", b"second", [0, 0]
    db.execute([op])
    assert [(record.name, record.text) for record in scan] == [(key, "first")]


def test_an_error_of_an_argument_propagates(db):
    def keys():
        yield "k"
        raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        db.get_many("plain", keys())


def test_requests_leak_no_references(db, key):
    value, place = key.encode() * 2, Key(key, (3.5, 4.5))

    def use():
        db.execute([Op.put("places", place, value), Op.increment("plain", key)])
        db.get_many("places", [place, db.get("places", place)])
        db.execute(scans=[Range("plain", prefix=bytearray(key.encode()))])
        assert list(db.scan("places", box=(place.point, place.point)))
        for wrong in [Op.put("plain", key, value), value], [Op.check("plain", key, value=value)]:
            try:
                db.execute(wrong)
            except (TypeError, cantle.ConditionFailed):
                pass

    def usage():
        gc.collect()
        counted = [key, value, place, place.point, None, (), cantle.Record]
        return sys.getallocatedblocks(), *map(sys.getrefcount, counted)

    for _ in range(50):
        use()
    before = usage()
    for _ in range(200):
        use()
    assert all(abs(now - then) < 100 for now, then in zip(usage(), before)), (before, usage())
