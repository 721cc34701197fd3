"""Concurrency on threads. chronik._async.runtime has the same names for asyncio."""

from __future__ import annotations

import atexit
import contextvars
import inspect
import os
import signal
import sys
import threading
import time
import traceback
import weakref
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from functools import partial
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Annotated, Any, TypeAlias, TypeVar

from .._retry import HandlerTypeError, Overrun, logger

if TYPE_CHECKING:
    from typing import Self

    from .._retry import Stopped

T = TypeVar("T")

Event: TypeAlias = threading.Event
Returns: TypeAlias = Annotated[T, "the result of a function that the application provides"]
Work: TypeAlias = Callable[[], T]

_STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)

INTERRUPTIONS = (KeyboardInterrupt,)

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


def resolve[T](result: T) -> T:
    """Return the result of a function that the application provides."""
    if inspect.isawaitable(result):
        if inspect.iscoroutine(result):
            result.close()
        raise HandlerTypeError("the function returned an awaitable, which Client cannot run: use AsyncClient")
    return result


def probe_executor() -> Callable[[], bool]:
    """Report a free thread, because only an event loop has an executor."""
    return lambda: True


def start_sender(name: str, work: Work[None]) -> Task[None] | None:
    """Start a thread for which the process waits before it exits. Return None if it is too late, as in an atexit function."""
    if exiting() and threading.current_thread() is threading.main_thread():
        return None
    try:
        return Task(name, work, daemon=False)
    except RuntimeError:  # since Python 3.12, no thread starts during the shutdown
        return None


class _StopSignal:
    """The signal handler of a worker or consumer."""

    def __init__(self) -> None:
        self.received = False  # a signal handler must not take a lock, so this is not an Event
        # None is a handler that was not installed from Python, which could not be restored.
        self.previous = {number: handler for number in _STOP_SIGNALS if (handler := signal.getsignal(number)) is not None}

    def __call__(self, *_: object) -> None:
        if self.received:
            raise KeyboardInterrupt
        self.received = True


class _ForkHooks(threading.local):
    """Gives a forked process the application's signal handlers. Until it has them, the signals are blocked, so none is lost."""

    mask: set[int | signal.Signals] | None = None

    def before(self) -> None:
        if any(isinstance(signal.getsignal(number), _StopSignal) for number in _STOP_SIGNALS):
            self.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _STOP_SIGNALS)

    def after(self) -> None:
        mask, self.mask = self.mask, None
        if mask is not None:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def in_child(self) -> None:
        for number in _STOP_SIGNALS:
            while isinstance(handler := signal.getsignal(number), _StopSignal):
                signal.signal(number, handler.previous[number])
        self.after()

    def register(self) -> None:
        os.register_at_fork(before=self.before, after_in_parent=self.after, after_in_child=self.in_child)


if hasattr(os, "register_at_fork"):
    _ForkHooks().register()


@contextmanager
def stop_requests(stop: Event | None) -> Iterator[Stopped]:
    """Yield a function that reports whether a graceful stop was requested, by `stop` or by the first SIGINT or SIGTERM."""
    on_signal = _StopSignal()
    previous = on_signal.previous if threading.current_thread() is threading.main_thread() else {}
    try:
        for number in previous:
            signal.signal(number, on_signal)
        yield lambda: on_signal.received or (stop is not None and stop.is_set())
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


class Monitor(threading.Condition):
    """Guards shared state, and waits for changes to it."""

    def claim(self, busy: bool) -> None:
        """Do nothing, because any thread may use the state."""


class Gate:
    """Admits a limited number of threads, in the order of their arrival. With a semaphore, a thread could keep retaking its place."""

    def __init__(self, places: int) -> None:
        self._free = places
        self._waiters: deque[Future[None]] = deque()
        self._lock = threading.RLock()  # a signal handler may send a request

    def enter(self, timeout: float) -> bool:
        with self._lock:
            if self._free:
                self._free -= 1
                return True
            waiter: Future[None] = Future()
            self._waiters.append(waiter)
        try:
            wait([waiter], min(timeout, threading.TIMEOUT_MAX))
        except BaseException:
            if not waiter.cancel():
                self.leave()
            raise
        return not waiter.cancel()

    def leave(self) -> None:
        with self._lock:
            while self._waiters:
                if (waiter := self._waiters.popleft()).set_running_or_notify_cancel():
                    waiter.set_result(None)
                    return
            self._free += 1


class PerLoop[T]:
    """Has one value, because threads can share sockets."""

    def __init__(self, create: Callable[[], T], at_end: Callable[[T], None], is_idle: Callable[[T], bool]) -> None:
        self._value = create()

    def get(self) -> T:
        return self._value

    def all(self) -> list[T]:
        return [self._value]


class Reaper:
    """Closes the generators of dropped iterators in a thread, which lives while there are any to watch.

    The garbage collector must not close one: it can run while its thread holds the lock that closing a response takes.
    """

    def __init__(self) -> None:
        self._reset()

    def _reset(self) -> None:
        self._pid = os.getpid()
        self._watched: dict[Generator[Any], weakref.finalize[Any, Any]] = {}
        self._changes: SimpleQueue[None] = SimpleQueue()  # its put() is safe in a finalizer
        self._lock = threading.Lock()  # for the two fields below, and to add to _watched
        self._thread: Task[None] | None = None
        self._closed = False
        self._reaping = threading.RLock()

    def watch(self, owner: object, source: Generator[Any]) -> Callable[[], object]:
        """Close `source` after `owner` is dropped. Return the function to call when `source` has ended."""
        if self._pid != os.getpid():
            self._reset()
        changes = self._changes
        # The registry of finalizers keeps the generator reachable, even if the whole client is dropped.
        finalizer = weakref.finalize(owner, lambda _: changes.put(None), source)
        finalizer.atexit = False
        with self._lock:
            self._watched[source] = finalizer
            if self._thread is None and not self._closed:
                with suppress(RuntimeError):  # the process is exiting
                    self._thread = Task("chronik-reaper", self._run)
                    atexit.register(self.reap)
        return finalizer

    def _run(self) -> None:
        while True:
            self._changes.get()
            self.reap()
            with self._lock:
                if self._closed or not self._watched:
                    self._thread = None
                    atexit.unregister(self.reap)
                    return

    def reap(self) -> None:
        """Return when the iterators that were dropped so far are closed."""
        if self._pid != os.getpid():
            return
        with self._reaping:
            for source, finalizer in self._watched.copy().items():
                if not finalizer.alive and source in self._watched:
                    del self._watched[source]
                    try:
                        source.close()
                    except Exception as error:
                        if not source.gi_running:  # type: ignore[attr-defined]
                            logger.warning("closing a dropped iterator failed: %r", error)

    def close(self) -> None:
        """Close all generators that are not running, and end the thread."""
        if self._pid != os.getpid():
            return
        with self._lock:
            self._closed, thread = True, self._thread
        for finalizer in self._watched.copy().values():
            finalizer()
        self._changes.put(None)
        if thread is not None:
            thread.join(1)


class Task[T]:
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

    def done(self) -> bool:
        return not self._thread.is_alive()

    def result(self) -> T:
        """Return or raise what the finished function did."""
        return self._outcome.result()

    def cancel(self) -> None:
        """Do nothing, because a thread cannot be canceled."""

    def abandon(self) -> None:
        """Do nothing: a thread cannot be canceled. Its request ends with the timeout, or when the client is closed."""


class Repeater:
    """Calls a function after a delay, and again after each delay that it returns. The process does not wait for it."""

    def __init__(self, name: str, delay: float, step: Work[float | None]) -> None:
        self._stopped = threading.Event()
        self._task: Task[None] | None = None
        with suppress(RuntimeError):  # since Python 3.12, no thread starts during the shutdown
            self._task = Task(name, partial(self._run, delay, step))

    def _run(self, delay: float | None, step: Work[float | None]) -> None:
        while delay is not None and not self._stopped.wait(delay):
            delay = step()

    def done(self) -> bool:
        """Report whether no call will follow."""
        return self._task is None or self._task.done()

    def stop(self) -> None:
        self._stopped.set()
        if self._task is not None:
            self._task.join(1)


class Runner:
    """Calls one function at a time, in a thread that can be left behind.

    The calls share the thread, so that they can reuse its resources, such as a database connection.
    """

    def __init__(self) -> None:
        self._idle = False  # whether a thread waits for the next call

    def call(self, function: Callable[[], object], limit: float) -> object:
        """Return or raise what the function does, or raise Overrun after `limit` seconds. After that, call detach()."""
        if not self._idle:
            self._calls: SimpleQueue[Work[object] | None] = SimpleQueue()
            self._outcomes: SimpleQueue[tuple[object, BaseException | None]] = SimpleQueue()
            self._current = Task("chronik-job", partial(_serve, self._calls, self._outcomes))
        try:
            self._idle = False
            self._calls.put(partial(contextvars.copy_context().run, function))
            result, error = self._outcomes.get(timeout=min(limit, threading.TIMEOUT_MAX))
        except Empty:
            frame = sys._current_frames().get(self._current._thread.ident or 0)
            raise Overrun(reversed(list(traceback.walk_stack(frame))) if frame else ()) from None
        except BaseException:
            self.detach()
            raise
        self._idle = True
        if error is not None:
            raise error
        return result

    def detach(self) -> Task[None]:
        """Return the thread, which ends after its current call. Raising an exception in it could leave its locks held."""
        self._idle = False
        self._calls.put(None)
        return self._current

    def close(self) -> None:
        if self._idle:
            self.detach().join()


def _serve(calls: SimpleQueue[Work[object] | None], outcomes: SimpleQueue[tuple[object, BaseException | None]]) -> None:
    while call := calls.get():
        try:
            outcomes.put((resolve(call()), None))
        except BaseException as error:
            outcomes.put((None, error))


class Pending[T](ABC):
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
