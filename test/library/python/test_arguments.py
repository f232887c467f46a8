"""Wrong arguments raise an exception of the expected kind, and never crash the interpreter."""
import inspect
import math
import pickle
import random

import pytest

import cantle
from cantle import Key, Op, Range

ODD = [None, True, 0, -1, 1, 2**31, 2**64, -2**63, 10**400, 0.001, math.nan, math.inf, -math.inf, "", "plain", "places",
       "pushed", "a\0b", "\ud800", "x" * 70_000, "0" * 40, b"", b"\xff" * 40, bytearray(3), [], [None], ["a", 1],
       [[]], (1, 2), ((1, 2), (3, 4)), ((1,), (2, 3)), ((math.nan, 0), (0, 0)), {}, {"a": None}, object(), Key("k", ()),
       Key("k", (1, 2)), Key(None, None), Key("k", [1] * 9), Key("k", (math.nan, 1e999)), Key("k", "ab"),
       [Op.get("plain", "k")], [Op.unchanged(b"\x93\x01")], [Op.delete("places", "k")], Op.get("", ""),
       [Range("plain", cursor=b"\x01\x02")], [Range("places", box=((), ()))], "one", "any"]
USUAL = {"table": "plain", "name": "plain", "key": "odd", "keys": ["odd"], "value": "1", "prefix": "odd", "ttl": 60,
         "ops": [Op.put("plain", "odd", "1")], "stamp": b"", "condition": Op.check("plain", "odd", exists=True),
         "records": {"odd": "1"}}
EXPECTED = (cantle.Error, TypeError, ValueError)


def odd_calls(target, names, rng):
    """Yields each method with valid arguments, except for one or two."""
    for name in names:
        method = getattr(target, name)
        parameters = inspect.signature(method).parameters
        required = {p: USUAL[p] for p in parameters if parameters[p].default is inspect.Parameter.empty}
        for parameter in parameters:
            for value in ODD:
                extra = {rng.choice(list(parameters)): rng.choice(ODD)} if rng.random() < 0.2 else {}
                yield method, {**required, **extra, parameter: value}


def use(result):
    if inspect.isgenerator(result):
        next(result, None)
    if isinstance(result, cantle.Watch):
        result.poll(0.01)


def test_requests(cantle_cluster, db):
    client, outcomes = cantle_cluster.client(), set()
    names = [name for name in dir(client) if not name.startswith("_")
             and name not in ("close", "transact", "consume", "create_table", "drop_table")]
    for method, arguments in odd_calls(client, names, random.Random(1)):
        try:
            use(method(**arguments))
            outcomes.add(None)
        except EXPECTED as error:
            assert not isinstance(error, cantle.ServerError), (method, arguments)
            outcomes.add(type(error))
    assert {None, TypeError, cantle.InvalidArgument, cantle.TooLarge} <= outcomes
    client.ping()


def test_transactions(db):
    rng, refused = random.Random(2), 0
    for name in ["get", "get_many", "head", "scan", "put", "delete", "increment", "append", "check", "delete_range"]:
        for _, arguments in odd_calls(db.transact(lambda txn: txn), [name], rng):
            try:
                db.transact(lambda txn: getattr(txn, name)(**arguments))
            except EXPECTED as error:
                assert not isinstance(error, cantle.ServerError), (name, arguments)
                refused += 1
    assert refused > 100


@pytest.mark.parametrize("call, message", [
    (lambda db: db.put("plain", "k", 5), "the value must be str or bytes, not int"),
    (lambda db: db.put("plain\0x", "k", "v"), "NUL"),
    (lambda db: db.put("plain", "k", "v", ttl=0), "ttl must be more than 0"),
    (lambda db: db.put("plain", "k", "v", if_value="a", if_exists=True), "only one condition"),
    (lambda db: db.put("plain", "k", "v", if_value="a", level="one"), "omit the option level"),
    (lambda db: db.increment("plain", "k", 2**64 + 1), "by must be from"),
    (lambda db: db.scan("plain", limit=0), "limit must be from 1"),
    (lambda db: db.get_many("plain", "abc"), "keys must be a list"),
    (lambda db: db.lock("plain", "k", ttl=0.01).acquire(), "TTL"),
    (lambda db: db.lock("plain", "k", timeout=2), "timeout"),  # redis-py's name for the TTL
    (lambda db: db.lock("plain", "k", request_timeout=0), "request_timeout must be more than 0"),
    (lambda db: db.put("places", "k", "v"), "cantle.Key"),
    (lambda db: db.create_table("--help"), "name"),
    (lambda db: cantle.Client("http://db1:7410/"), "db1"),
    (lambda db: cantle.Client("db1:7410", tls_ca="/missing.pem"), "missing.pem"),
    (lambda db: pickle.dumps(db), "cannot be pickled"),
])
def test_the_message_says_what_is_wrong(db, call, message):
    with pytest.raises((TypeError, cantle.InvalidArgument), match=message):
        call(db)
