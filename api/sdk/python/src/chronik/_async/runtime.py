"""Concurrency on asyncio. chronik._sync.runtime has the same names for threads."""

from __future__ import annotations

import asyncio
import inspect
import sys
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import TYPE_CHECKING, Any, Generic, TypeAlias, TypeVar

if TYPE_CHECKING:
    from typing_extensions import Self

    from .._retry import Stopped

T = TypeVar("T")

Event: TypeAlias = asyncio.Event
Returns: TypeAlias = T | Awaitable[T]
"""The result of a function that the application provides."""
Work: TypeAlias = Callable[[], Coroutine[Any, Any, T]]

_CANCELED = "the function raised CancelledError, although its caller was not canceled"

sleep = asyncio.sleep


async def checkpoint() -> None:
    """Let other tasks run."""
    await asyncio.sleep(0)


def exiting() -> bool:
    """Report whether the process waits only for the client before it exits. An event loop cancels its tasks instead."""
    return False


def check_callback(name: str, function: object) -> None:
    """Reject a function whose body a call would not run."""
    if not callable(function) or inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{name} must be a function, and not a generator")


async def resolve(result: Returns[T]) -> T:
    """Return the result of a function that the application provides.

    If it awaits something that was canceled, that is its own failure, and must not look like the caller's cancellation.
    """
    if not inspect.isawaitable(result):
        return result
    if sys.version_info >= (3, 11):
        try:
            return await result
        except asyncio.CancelledError as error:
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise
            raise RuntimeError(_CANCELED) from error
    return await resolve_in_task(result)


async def resolve_in_task(result: Awaitable[T]) -> T:
    """Tell the two cancellations apart without Task.cancelling, which Python 3.10 lacks."""

    async def work() -> T:
        return await result

    task = Task("chronik-callback", work)
    try:
        await task.join()
    except asyncio.CancelledError:
        await task.abandon()
        raise
    try:
        return task.result()
    except asyncio.CancelledError as error:
        raise RuntimeError(_CANCELED) from error


def start_sender(name: str, work: Work[None]) -> Task[None] | None:
    """Start a task. Only threads can be unavailable."""
    return Task(name, work)


@contextmanager
def stop_requests(stop: Event | None) -> Iterator[Stopped]:
    """Yield a function that reports whether a graceful stop was requested. Signals belong to the event loop's owner."""
    yield (lambda: False) if stop is None else stop.is_set


class Monitor:
    """Guards shared state, and waits for changes to it. Tasks switch only while they wait, so there is no lock."""

    def __init__(self) -> None:
        self._waiters: dict[object, asyncio.Future[None]] = {}

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        pass

    def notify(self, count: int) -> None:
        for waiter in islice((waiter for waiter in self._waiters.values() if not waiter.done()), count):
            waiter.set_result(None)

    def notify_all(self) -> None:
        for waiter in self._waiters.values():
            _wake(waiter)

    async def wait_for(self, predicate: Callable[[], object], timeout: float | None = None) -> bool:
        loop = asyncio.get_running_loop()
        place = object()  # a task that must wait again keeps its place, so tasks proceed in the order of their arrival
        expired = False

        def expire() -> None:
            nonlocal expired
            expired = True
            _wake(self._waiters[place])

        timer = None if timeout is None else loop.call_later(timeout, expire)
        try:
            while not predicate():
                if expired:
                    return False
                self._waiters[place] = loop.create_future()
                await self._waiters[place]
            return True
        finally:
            self._waiters.pop(place, None)
            if timer is not None:
                timer.cancel()


def _wake(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)


class Gate:
    """Admits a limited number of tasks, in the order of their arrival."""

    def __init__(self, places: int) -> None:
        self._free = places
        self._waiters: deque[asyncio.Future[bool]] = deque()

    async def enter(self, timeout: float) -> bool:
        if self._free:
            self._free -= 1
            return True
        loop = asyncio.get_running_loop()
        waiter: asyncio.Future[bool] = loop.create_future()
        self._waiters.append(waiter)
        timer = loop.call_later(min(timeout, 1e9), lambda: None if waiter.done() else waiter.set_result(False))
        try:
            return await waiter
        except asyncio.CancelledError:
            if not waiter.cancelled() and waiter.result():
                self.leave()
            raise
        finally:
            timer.cancel()

    def leave(self) -> None:
        while self._waiters:
            if not (waiter := self._waiters.popleft()).done():
                waiter.set_result(True)
                return
        self._free += 1


class Reaper:
    """Does nothing, because the event loop closes a dropped generator in a task of its own."""

    def watch(self, owner: object, source: AsyncGenerator[Any, None]) -> Callable[[], object]:
        return lambda: None

    def reap(self) -> None:
        pass

    def close(self) -> None:
        pass


class Task(Generic[T]):
    """Runs a function concurrently."""

    def __init__(self, name: str, work: Work[T]) -> None:
        self._task = asyncio.get_running_loop().create_task(work(), name=name)
        self._task.add_done_callback(lambda task: task.cancelled() or task.exception())  # an abandoned task may fail unnoticed

    async def join(self, timeout: float | None = None) -> bool:
        """Wait for the end, and report whether it has come."""
        done, _ = await asyncio.wait([self._task], timeout=timeout)
        return bool(done)

    def result(self) -> T:
        """Return or raise what the finished function did."""
        return self._task.result()

    async def abandon(self) -> None:
        """Cancel the function, and wait until it has cleaned up."""
        # The HTTP library can swallow a cancellation that coincides with one of its own.
        while self._task.cancel() and not await self.join(1):
            pass


class Pending(ABC, Generic[T]):
    """A result that arrives later. Awaiting it is the same as awaiting result()."""

    __slots__ = ()

    @abstractmethod
    async def result(self) -> T: ...

    def __await__(self) -> Generator[Any, None, T]:
        return self.result().__await__()


class Closable(ABC):
    """Closes at the end of an `async with` block."""

    @abstractmethod
    async def close(self) -> None: ...

    async def aclose(self) -> None:
        """The same as close(), for contextlib.aclosing."""
        await self.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
