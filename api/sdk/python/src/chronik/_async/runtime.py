"""Concurrency on asyncio. chronik._sync.runtime has the same names for threads."""

from __future__ import annotations

import asyncio
import inspect
import sys
import threading
import weakref
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import islice
from types import FrameType
from typing import TYPE_CHECKING, Any, TypeAlias, TypeVar

from .._retry import Overrun

if TYPE_CHECKING:
    from typing import Self

    from .._retry import Stopped

T = TypeVar("T")

Event: TypeAlias = asyncio.Event
Returns: TypeAlias = T | Awaitable[T]
"""The result of a function that the application provides."""
Work: TypeAlias = Callable[[], Coroutine[Any, Any, T]]

_CANCELED = "the function raised CancelledError, although its caller was not canceled"

_MAX_IDLE_LOOPS = 16

INTERRUPTIONS = (KeyboardInterrupt, asyncio.CancelledError)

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


async def resolve[T](result: Returns[T]) -> T:
    """Return the result of a function that the application provides.

    If it awaits something that was canceled, that is its own failure, and must not look like the caller's cancellation.
    """
    if not inspect.isawaitable(result):
        return result
    try:
        return await result
    except asyncio.CancelledError as error:
        task = asyncio.current_task()
        if task is None or task.cancelling():
            raise
        raise RuntimeError(_CANCELED) from error


def probe_executor() -> Callable[[], bool]:
    """Return a function that reports whether the loop's executor has had a free thread. Canceling a task does not free its thread."""
    return asyncio.get_running_loop().run_in_executor(None, lambda: None).done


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
        self._loop: Callable[[], asyncio.AbstractEventLoop | None] = lambda: None
        self._claiming = threading.Lock()

    def claim(self, busy: bool) -> None:
        """Raise an error if another event loop still uses the state, because the two could not wake each other's tasks."""
        loop = asyncio.get_running_loop()
        if self._loop() is loop:
            return
        with self._claiming:
            previous = self._loop()
            if previous is not None and (busy or previous.is_running()):
                raise RuntimeError("the producer is in use in another event loop: create one for each loop, or use that of Client")
            self._loop = weakref.ref(loop)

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


class PerLoop[T]:
    """Has one value for each event loop, because a loop's sockets and futures do not work in another one."""

    def __init__(self, create: Callable[[], T], at_end: Callable[[T], Awaitable[None]], is_idle: Callable[[T], bool]) -> None:
        self._is_idle = is_idle
        self._create = create
        self._at_end = at_end
        self._values: dict[asyncio.AbstractEventLoop, tuple[T, AsyncGenerator[None]]] = {}

    async def get(self) -> T:
        loop = asyncio.get_running_loop()
        if entry := self._values.get(loop):
            return entry[0]
        for other in self._values.copy():
            if other.is_closed():
                self._values.pop(other, None)
        # A value refers to its loop, so a loop that the application drops without closing it would stay forever.
        idle = [other for other, (kept, _) in self._values.copy().items() if not other.is_running() and self._is_idle(kept)]
        for other in idle[:-_MAX_IDLE_LOOPS]:
            self._values.pop(other, None)
        value = self._create()
        watcher = _until_shutdown(partial(self._at_end, value))
        self._values[loop] = value, watcher
        # The garbage collector closes the sockets of a dropped value itself, so it must not also resume the generator.
        hooks = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(finalizer=lambda _: None)
        try:
            await anext(watcher)
        finally:
            sys.set_asyncgen_hooks(*hooks)
        return value

    def all(self) -> list[T]:
        return [value for value, _ in self._values.copy().values()]


async def _until_shutdown(at_end: Callable[[], Awaitable[None]]) -> AsyncGenerator[None]:
    """A loop has no callback for its end, but it closes its generators then. Unlike a task, this keeps nobody waiting."""
    try:
        yield
    finally:
        await at_end()


class Reaper:
    """Does nothing, because the event loop closes a dropped generator in a task of its own."""

    def watch(self, owner: object, source: AsyncGenerator[Any]) -> Callable[[], object]:
        return lambda: None

    def reap(self) -> None:
        pass

    def close(self) -> None:
        pass


class Task[T]:
    """Runs a function concurrently."""

    def __init__(self, name: str, work: Work[T]) -> None:
        self._task = asyncio.get_running_loop().create_task(work(), name=name)
        self._task.add_done_callback(lambda task: task.cancelled() or task.exception())  # an abandoned task may fail unnoticed

    async def join(self, timeout: float | None = None) -> bool:
        """Wait for the end, and report whether it has come."""
        done, _ = await asyncio.wait([self._task], timeout=timeout)
        return bool(done)

    def done(self) -> bool:
        return self._task.done()

    def result(self) -> T:
        """Return or raise what the finished function did."""
        return self._task.result()

    def cancel(self) -> None:
        """Cancel the function without waiting for it."""
        self._task.cancel()

    async def abandon(self) -> None:
        """Cancel the function, and wait until it has cleaned up."""
        # The HTTP library can swallow a cancellation that coincides with one of its own.
        while self._task.cancel() and not await self.join(1):
            pass


class Repeater:
    """Calls a function after a delay, and again after each delay that it returns. Between calls, no task is pending."""

    def __init__(self, name: str, delay: float, step: Work[float | None]) -> None:
        self._name = name
        self._step = step
        self._task: Task[None] | None = None
        self._stopped = False
        self._timer = asyncio.get_running_loop().call_later(delay, self._start)

    def _start(self) -> None:
        self._task = Task(self._name, self._run)

    async def _run(self) -> None:
        delay = await self._step()
        if delay is not None and not self._stopped:
            self._task = None
            self._timer = asyncio.get_running_loop().call_later(delay, self._start)

    def done(self) -> bool:
        """Report whether no call will follow. The application may have canceled the task."""
        return self._task is not None and self._task.done()

    async def stop(self) -> None:
        self._stopped = True
        self._timer.cancel()
        if self._task is not None:
            await self._task.abandon()


class Runner:
    """Calls one function at a time, in a task that can be left behind."""

    async def call(self, function: Callable[[], object], limit: float) -> object:
        """Return or raise what the function does, or raise Overrun after `limit` seconds. After that, call detach()."""
        result: object = None
        exits: list[BaseException] = []

        async def work() -> None:
            nonlocal result
            try:
                result = function()
                if inspect.isawaitable(result):
                    result = await result
            except (SystemExit, KeyboardInterrupt) as error:  # from a task, these would stop the loop before any job is acknowledged
                if loop.time() >= deadline:
                    raise
                exits.append(error)

        loop = asyncio.get_running_loop()
        deadline = loop.time() + limit
        task = self._current = Task("chronik-job", work)
        try:
            finished = await task.join(limit)
        except asyncio.CancelledError:
            await self.detach().join(max(deadline - loop.time(), 0))
            raise
        if not finished:
            raise Overrun(_awaiting_frames(task._task.get_coro()))
        try:
            task.result()
        except asyncio.CancelledError as error:
            raise RuntimeError(_CANCELED) from error
        if exits:
            raise exits.pop()
        return result

    def detach(self) -> Task[None]:
        """Cancel the current call, and return its task without waiting for it."""
        self._current.cancel()
        return self._current

    def close(self) -> None:
        """Do nothing, because no task waits between calls."""


def _awaiting_frames(coroutine: Any) -> Iterator[tuple[FrameType, int]]:
    """Follow the chain of awaits, of which Task.get_stack returns only the first."""
    while frame := getattr(coroutine, "cr_frame", None):
        yield frame, frame.f_lineno
        coroutine = coroutine.cr_await


class Pending[T](ABC):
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
