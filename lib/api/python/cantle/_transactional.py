"""The decorator for transactions."""

from __future__ import annotations

import functools
import inspect
import types
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, TypeVar, overload

from ._client import AsyncClient, Client
from ._errors import wrong_type
from ._transaction import AsyncTransaction, BaseTransaction, Transaction

P = ParamSpec("P")
S = TypeVar("S")
T = TypeVar("T")


class _EagerCoroutineFunction(functools.partial[Any]):
    """Calls `start` at once, so that a transaction notices a forgotten await. An `async def` could not.

    inspect.iscoroutinefunction() looks through a partial. Before Python 3.12, there is no other way to satisfy it.
    """

    start: Callable[..., Any]

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self.start(*args, **kwargs)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return self if instance is None else types.MethodType(self, instance)

    def __reduce__(self) -> Any:
        return getattr(self, "__qualname__")  # pickled by name, as a function is


def _as_coroutine_function(start: Callable[..., Any]) -> Callable[..., Any]:
    async def awaited(*args: Any, **kwargs: Any) -> Any:
        return await start(*args, **kwargs)

    eager = _EagerCoroutineFunction(awaited)
    eager.start = start
    return eager


@overload
def transactional(function: Callable[Concatenate[Transaction, P], T]
                  ) -> Callable[Concatenate[Client | Transaction, P], T]: ...


@overload
def transactional(function: Callable[Concatenate[AsyncTransaction, P], Awaitable[T]]
                  ) -> Callable[Concatenate[AsyncClient | AsyncTransaction, P], Coroutine[Any, Any, T]]: ...


@overload
def transactional(function: Callable[Concatenate[S, Transaction, P], T]
                  ) -> Callable[Concatenate[S, Client | Transaction, P], T]: ...


@overload
def transactional(function: Callable[Concatenate[S, AsyncTransaction, P], Awaitable[T]]
                  ) -> Callable[Concatenate[S, AsyncClient | AsyncTransaction, P], Coroutine[Any, Any, T]]: ...


def transactional(function: Callable[..., Any]) -> Callable[..., Any]:
    """Makes a function that takes a transaction callable with a client instead; see Client.transact().

    The transaction is the parameter named txn, or else the first one after any self or cls.
    Called with a transaction, the function becomes a part of that one. If it raises, its writes and checks are undone.
    """
    is_async, name = inspect.iscoroutinefunction(function), getattr(function, "__name__", "function")
    client, transaction = (AsyncClient, AsyncTransaction) if is_async else (Client, Transaction)
    parameters = list(inspect.signature(function).parameters) or ["txn"]
    first = int(len(parameters) > 1 and parameters[0] in ("self", "cls"))
    position = parameters.index("txn") if "txn" in parameters else first
    parameter = parameters[position]

    def run(*args: Any, **kwargs: Any) -> Any:
        given: dict[int | str, Any] = dict([*enumerate(args), *kwargs.items()])
        slot: int | str = parameter if parameter in kwargs else position
        if not isinstance(given.get(slot), (client, transaction)) and isinstance(given.get(0), (client, transaction)):
            slot = 0  # a later parameter merely has the name txn
        target = given.get(slot)

        def call(txn: BaseTransaction) -> Any:
            passed = {at: value if first and at == 0 else txn._replays.argument(name, value)
                      for at, value in given.items()} | {slot: txn}
            return function(*(passed[at] for at in range(len(args))), **{at: passed[at] for at in kwargs})

        if isinstance(target, client):
            return getattr(target, "transact")(call)
        if not isinstance(target, transaction):
            raise wrong_type(f"the argument {parameter} of {name}()", f"{client.__name__} or {transaction.__name__}",
                             target)
        return getattr(target, "_run_nested")(name, call)

    return functools.update_wrapper(_as_coroutine_function(run) if is_async else run, function)
