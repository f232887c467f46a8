"""Recognizes the exceptions of signal handlers, such as a job queue's time limit."""

from __future__ import annotations

import signal
import traceback
from types import FrameType


def _was_given(frame: FrameType, interrupted: FrameType) -> bool:
    """Python passes the interrupted frame to a handler, which may have been uninstalled since."""
    return any(value is interrupted or (type(value) is tuple and len(value) >= 2 and value[-1] is interrupted)
               for value in frame.f_locals.values())


def raised_by_signal_handler(error: BaseException, earlier: BaseException | None) -> bool:
    """Also looks at the causes of `error`, up to `earlier`, which the caller was already handling."""
    installed = [getattr(signal.getsignal(number), "__code__", None) for number in range(1, signal.NSIG)]
    seen = {id(earlier)}
    link: BaseException | None = error
    while link is not None and id(link) not in seen:
        seen.add(id(link))
        frames = [frame for frame, _ in traceback.walk_tb(link.__traceback__)]
        if any(frame.f_code in installed or _was_given(frame, caller) for caller, frame in zip(frames, frames[1:])):
            return True
        link = link.__cause__ or link.__context__
    return False
