"""Decides whether and when a failed request is repeated."""

from __future__ import annotations

import logging
import math
import random
import time
import traceback
from collections.abc import Callable, Iterable
from types import FrameType
from typing import TypeAlias

from .errors import ChronikError

logger = logging.getLogger("chronik")

Stopped: TypeAlias = Callable[[], bool]
"""Reports whether the caller no longer wants the result."""


class Interrupted(Exception):
    """A wait has ended because its Stopped function returned true. This never reaches the application."""


class HandlerTypeError(TypeError):
    """A handler cannot be run by this kind of client, so a worker must stop instead of releasing the job."""


class Overrun(Exception):
    """A handler still runs at its time limit, in these frames, from the outermost. This never reaches the application."""

    def __init__(self, frames: Iterable[tuple[FrameType, int]]) -> None:
        self.traceback = "Traceback (most recent call last):\n" + "".join(traceback.StackSummary.extract(frames).format())


class Retry:
    """The attempts of one call, for at most `budget` seconds."""

    def __init__(self, budget: float = math.inf, *, first: float = 0.05, longest: float = 2.0) -> None:
        self.deadline = time.monotonic() + budget
        self.unknown = False
        self._first = self._step = first
        self._longest = longest

    def reset(self) -> None:
        """Start again with the shortest pause, after a success."""
        self._step = self._first

    def pause_after(self, error: ChronikError, *, repeatable: bool = True) -> float:
        """Return the seconds until the next attempt, or raise the error with the outcome of all attempts."""
        self.unknown = self.unknown or error.outcome == "unknown"
        # A node's request to come back later does not delay the first attempt at another node.
        at_least = None if error._moved and self._step == self._first else error.retry_after
        pause = self.next_pause(at_least) if error.retryable and (repeatable or not self.unknown) else None
        if pause is None:
            if self.unknown:
                error.outcome = "unknown"
            raise error
        logger.debug("retrying in %.2f s after %s", pause, error)
        return pause

    def next_pause(self, at_least: float | None = None) -> float | None:
        """Return a jittered pause that grows with each call, or None if there is no time for another attempt."""
        left = self.deadline - time.monotonic()
        if left <= (at_least or 0):
            return None
        pause = random.uniform(self._step / 2, self._step)
        self._step = min(self._step * 2, self._longest)
        return min(max(pause, at_least or 0), left)
