"""An error names options as Python spells them, and the limit that applied."""
import pytest
import redis

import cantle
from cantle import Op
from cantle.testing import Cluster


def test_an_encoded_redis_value_names_the_option_stored():
    with Cluster("--servers", "1", "--mdservers", "1", "--resp") as cluster, cluster.client(timeout=60) as db:
        gateway = redis.Redis.from_url(cluster.environment["CANTLE_RESP"])
        gateway.set("long", "0" * 40_000)
        gateway.append("long", "1")
        with pytest.raises(cantle.InvalidArgument, match="use a client with stored=True$"):
            db.get("resp", "long")
        with pytest.raises(cantle.InvalidArgument, match=r"call poll\(\) again.*stored=True$"):
            next(db.watch("resp", prefix="long", initial=True))


def test_options_are_not_named_as_flags(db, key):
    with pytest.raises(cantle.Error, match="cannot load tls_ca /missing/tls.key"):
        cantle.Client("unix:/missing", tls_ca="/missing/tls.key")
    with pytest.raises(cantle.InvalidArgument, match=r"put_many\(\) sends"):
        db.batch(Op.put("hashed", f"{key}{n}", "") for n in range(50))
    with pytest.raises(cantle.InvalidArgument, match="ttl=math.inf"):
        db.execute([Op.put("plain", key, "", ttl=9e15)])


@pytest.mark.parametrize("count, size", [(10, 500_000), (10_002, 0)])
def test_the_limits_of_a_read_are_those_of_one_call(db, key, count, size):
    keys = [f"{key}{n}" for n in range(count)]
    db.put_many("plain", dict.fromkeys(keys[:10], bytes(size)))
    db.transact(lambda txn: [txn.get_many("plain", keys[half::2]) for half in (0, 1)])
    for read in lambda txn: txn.get_many("plain", keys), lambda txn: txn.snapshot.get_many("plain", keys):
        with pytest.raises(cantle.TooLarge, match="call") as raised:
            db.transact(read)
        assert "transaction" not in str(raised.value)
