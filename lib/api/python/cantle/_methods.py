"""Makes a blocking method and an asyncio method from one function that starts a request."""

from __future__ import annotations

import asyncio
import functools
import inspect
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar

from ._call import Call


class HasSlots(Protocol):
    def _slot(self) -> asyncio.Semaphore: ...


S = TypeVar("S", bound=HasSlots)
P = ParamSpec("P")
T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])


def documented_as(start: Callable[..., Any], method: F, returns: str = "") -> F:
    """Gives `method` the name, text and signature of `start`, for help()."""
    signature = inspect.signature(start)
    returns = returns or signature.return_annotation.removeprefix("Call[").removesuffix("]")
    functools.update_wrapper(method, start)
    setattr(method, "__signature__", signature.replace(return_annotation=returns))
    return method


def blocking(start: Callable[Concatenate[S, P], Call[T]]) -> Callable[Concatenate[S, P], T]:
    def method(self: S, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return start(self, *args, **kwargs).wait()
    return documented_as(start, method)


def awaitable(start: Callable[Concatenate[S, P], Call[T]]) -> Callable[Concatenate[S, P], Coroutine[Any, Any, T]]:
    async def method(self: S, /, *args: P.args, **kwargs: P.kwargs) -> T:
        async with self._slot():
            return await start(self, *args, **kwargs).wait_async()
    return documented_as(start, method)
