"""Concurrency on threads. chronik._async.runtime has the same names for asyncio."""

from __future__ import annotations

import contextvars
import inspect
import signal
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import TYPE_CHECKING, Annotated, Generic, TypeAlias, TypeVar

from .._retry import HandlerTypeError

if TYPE_CHECKING:
    from typing_extensions import Self

    from .._retry import Stopped

T = TypeVar("T")

Event: TypeAlias = threading.Event
Returns: TypeAlias = Annotated[T, "the result of a function that the application provides"]
Work: TypeAlias = Callable[[], T]
Monitor = threading.Condition

sleep = time.sleep


def checkpoint() -> None:
    """Do nothing, because threads are preempted."""


def exiting() -> bool:
    """Report whether the main thread has ended, so that the process is about to exit."""
    return not threading.main_thread().is_alive()


def check_callback(name: str, function: object) -> None:
    """Reject a function whose body a call would not run."""
    if not callable(function) or inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{name} must be a function, and not a generator")
    if inspect.iscoroutinefunction(function):
        raise TypeError(f"{name} is an async function: use AsyncClient")


def resolve(result: T) -> T:
    """Return the result of a function that the application provides."""
    if inspect.isawaitable(result):
        if inspect.iscoroutine(result):
            result.close()
        raise HandlerTypeError("the function returned an awaitable, which Client cannot run: use AsyncClient")
    return result


@contextmanager
def stop_requests(stop: Event | None) -> Iterator[Stopped]:
    """Yield a function that reports whether a graceful stop was requested, by `stop` or by the first SIGINT or SIGTERM."""
    signaled = False

    def on_signal(*_: object) -> None:
        nonlocal signaled
        if signaled:
            raise KeyboardInterrupt
        signaled = True  # a signal handler must not take a lock, so this is not an Event

    numbers = (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()
    # None is a handler that was not installed from Python, which could not be restored.
    previous = {number: signal.signal(number, on_signal) for number in numbers if signal.getsignal(number) is not None}
    try:
        yield lambda: signaled or (stop is not None and stop.is_set())
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


class Task(Generic[T]):
    """Runs a function concurrently. Unless it is a daemon, the process waits for it before it exits."""

    def __init__(self, name: str, work: Work[T], *, daemon: bool = True) -> None:
        self._outcome: Future[T] = Future()
        self._thread = threading.Thread(target=contextvars.copy_context().run, args=(self._run, work), name=name, daemon=daemon)
        self._thread.start()

    def _run(self, work: Work[T]) -> None:
        try:
            self._outcome.set_result(work())
        except BaseException as error:
            self._outcome.set_exception(error)

    def join(self, timeout: float | None = None) -> bool:
        """Wait for the end, and report whether it has come."""
        self._thread.join(timeout)
        return not self._thread.is_alive()

    def result(self) -> T:
        """Return or raise what the finished function did."""
        return self._outcome.result()

    def abandon(self) -> None:
        """Do nothing: a thread cannot be canceled. Its request ends with the timeout, or when the client is closed."""


class Pending(ABC, Generic[T]):
    """A result that arrives later."""

    __slots__ = ()

    @abstractmethod
    def result(self) -> T: ...


class Closable(ABC):
    """Closes at the end of a `with` block."""

    @abstractmethod
    def close(self) -> None: ...

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
