"""One exception for each error code of the library."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._op import Op
    from ._types import Record


class Error(Exception):
    """A request failed. A write that fails with anything but OutcomeUnknown had no effect, except in bulk."""

    written: int = 0  # put_many() and delete_many(): the number of leading items that are stored


class NotFound(Error, LookupError):
    """touch() did not find the key. Reads return None instead."""


class ConditionFailed(Error):
    """The condition of a write, or a check of a transaction, does not hold."""

    # Of the check among the operations of execute(), unless the first response was lost, or among a function's checks.
    index: int | None = None
    check: Op | None = None  # only from a transaction function
    # Only execute() sets these.
    current: Record | None = None  # the checked record, if it exists
    retry: bytes = b""


class LockBusy(ConditionFailed):
    """Another holder kept the lock for the whole wait."""


class LockLost(ConditionFailed):
    """A lock or term has ended, so its check failed, or another holder may have had it before its release."""


class NoSuchTable(Error):
    """The table does not exist."""


class InvalidArgument(Error, ValueError):
    """An argument or option is wrong."""


class TooLarge(Error):
    """A key, value, batch or transaction exceeds a limit."""


class Denied(Error):
    """The credentials are wrong, or do not allow the request."""


class Unavailable(Error):
    """No server could serve the request before its timeout, or a transaction conflicted for that long."""


class Overloaded(Error):
    """The client, a server or the table has too many requests."""


class OutcomeUnknown(Error):
    """The write may have been applied. Find out before you repeat it."""


class CursorExpired(Error):
    """A watch or a scan cannot continue from its cursor. Start again without one."""


class Cancelled(Error):
    """The client is closed, or the transaction, watch or lock belongs to the parent process."""


class ServerError(Error):
    """Any other failure. Run zkctl status."""


_BY_CODE = dict(enumerate([NotFound, ConditionFailed, NoSuchTable, InvalidArgument, TooLarge, Denied, Unavailable,
                           Overloaded, OutcomeUnknown, CursorExpired, Cancelled, ServerError], start=1))


# Advice that applies only to Python. lib/api/option_names.h translates the names of options.
_HINTS = {
    "tls_c": "the TLS options default to CANTLE_TLS_CA, CANTLE_TLS_CERT and CANTLE_TLS_KEY",
    "not authenticated": "pass the token to the client, or set CANTLE_TOKEN_FILE",
    "needs a point": "use cantle.Key(name, point)",
}


def wrong_type(what: str, expected: str, value: object) -> TypeError:
    return TypeError(f"{what} must be {expected}, not {type(value).__name__}")


def error_for(code: int, message: bytes) -> Error:
    text = message.decode(errors="replace")
    return _BY_CODE.get(code, ServerError)("; ".join([text, *(hint for cue, hint in _HINTS.items() if cue in text)]))
