"""The Python client of cantle, a partitioned, replicated record store. See cantle-python(3) and cantle-guide(7).

    import cantle

    db = cantle.Client("db1:7410,db2:7410")
    db.create_table("orders")
    db.put("orders", "2024-001", "3 apples")
    for record in db.scan("orders", prefix="2024-"):
        print(record.name, record.text)
"""

from . import _interpreter, _native  # noqa: F401 (the first checks that the second can be loaded)
from ._client import AsyncClient, Client
from ._consume import checkpoint_key
from ._election import AsyncElection, AsyncTerm, Election, Leader, Term
from ._errors import (Cancelled, ConditionFailed, CursorExpired, Denied, Error, InvalidArgument, LockBusy, LockLost,
                      NoSuchTable, NotFound, OutcomeUnknown, Overloaded, ServerError, TooLarge, Unavailable)
from ._lock import AsyncLock, Lock
from ._op import Op
from ._transaction import AsyncTransaction, Transaction
from ._transactional import transactional
from ._types import Event, Executed, Float32, Key, Page, Range, Record, Table, TokenPage, pack, unpack
from ._watch import AsyncWatch, Watch

_native.bind()

__version__: str = _native.library_version()

__all__ = [
    "AsyncClient", "AsyncElection", "AsyncLock", "AsyncTerm", "AsyncTransaction", "AsyncWatch", "Cancelled", "Client",
    "ConditionFailed", "CursorExpired", "Denied", "Election", "Error", "Event", "Executed", "Float32",
    "InvalidArgument", "Key", "Leader", "Lock", "LockBusy", "LockLost", "NoSuchTable", "NotFound", "Op",
    "OutcomeUnknown", "Overloaded", "Page", "Range", "Record", "ServerError", "Table", "Term", "TokenPage", "TooLarge",
    "Transaction", "Unavailable", "Watch", "checkpoint_key", "pack", "transactional", "unpack",
]

# Tracebacks then show cantle.Unavailable instead of the private module.
for _error in map(globals().get, __all__):
    if isinstance(_error, type) and issubclass(_error, Error):
        _error.__module__ = __name__
