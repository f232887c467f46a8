"""An error that no retry can fix comes without waiting for the timeout, which is an hour here."""
import pytest

import cantle
from cantle.testing import Cluster

CALLS = {
    "create_table": lambda db: db.create_table("t", timeout=3600),
    "drop_table": lambda db: db.drop_table("t", timeout=3600),
    "tables": lambda db: db.tables(),
    "get": lambda db: db.get("t", "k"),
    "put": lambda db: db.put("t", "k", "v"),
    "put_many": lambda db: db.put_many("t", {"k": "v"}),
    "scan": lambda db: list(db.scan("t")),
    "count": lambda db: db.count("t"),
    "delete_range": lambda db: db.delete_range("t", prefix="k"),
    "execute": lambda db: db.execute([cantle.Op.put("t", "k", "v")]),
    "transact": lambda db: db.transact(lambda txn: txn.get("t", "k")),
    "watch": lambda db: db.watch("t", timeout=3600),
    "lock": lambda db: db.lock("t", "k").acquire(),
    "consume": lambda db: db.consume("t", lambda txn, events: None, checkpoint=("t", "checkpoint")),
    "election": lambda db: db.election("t", "k").run(lambda term: None),
}
WRITES = {
    "put": lambda db, value: db.put("plain", "huge", value),
    "conditional put": lambda db, value: db.put("plain", "huge", value, if_exists=False),
    "keep_ttl": lambda db, value: db.put("plain", "huge", value, keep_ttl=True),
    "push table": lambda db, value: db.put("pushed", "huge", value),
    "append": lambda db, value: db.append("plain", "huge", value),
    "batch": lambda db, value: db.batch([cantle.Op.put("plain", "huge", value)]),
    "put_many": lambda db, value: db.put_many("plain", {"huge": value}),
    "execute": lambda db, value: db.execute([cantle.Op.put("plain", "huge", value)]),
    "transact": lambda db, value: db.transact(lambda txn: txn.put("plain", "huge", value)),
}


@pytest.fixture(scope="module")
def guarded():
    with Cluster("--servers", "1", "--mdservers", "1", "--roles") as cluster:
        cluster.client().create_table("t")
        yield cluster


@pytest.mark.parametrize("call", CALLS)
def test_a_wrong_token_is_denied(guarded, call):
    with guarded.client(token="a-token-of-another-cluster", timeout=3600) as db:
        with pytest.raises(cantle.Denied, match="token"):
            CALLS[call](db)


@pytest.mark.parametrize("write", WRITES)
def test_a_huge_value_is_too_large(cantle_cluster, db, write):
    with cantle_cluster.client(timeout=3600) as client, pytest.raises(cantle.TooLarge, match="value.*1048576"):
        WRITES[write](client, bytes(70 << 20))
