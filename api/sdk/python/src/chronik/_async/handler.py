"""Calls a worker's handler, within its time limit and its span."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from .._acks import Ack, ack_for, give_back
from .._retry import HandlerTypeError, Overrun, logger
from ..errors import ChronikError, JobTimeoutError, Postpone, Reject, Release
from . import runtime
from .transport import OnError, report

if TYPE_CHECKING:
    from .._spans import Operation
    from .._tracing import Tracing
    from .job import AsyncJob

_MAX_ABANDONED = 100
_EXECUTOR_WAIT = 60.0
_CLEANUP_TIME = 1.0
"""The seconds after its time limit or a shutdown's deadline in which a handler can end without counting as abandoned."""


class AsyncHandler:
    """The application's function, and its calls that still run after their time limit."""

    def __init__(
        self, function: Callable[[AsyncJob], object], queue: str, timeout: float, tracing: Tracing, on_error: OnError | None
    ) -> None:
        self._function = function
        self._queue = queue
        self._timeout = timeout
        self._tracing = tracing
        self._on_error = on_error
        self._abandoned: dict[runtime.Task[None], float] = {}  # with the end of the cleanup time
        self._executor_is_free: Callable[[], bool] = lambda: True
        self._executor_deadline = math.inf

    async def handle(self, job: AsyncJob, runner: runtime.Runner) -> None:
        """Run a job, and leave its acknowledgement in job._verdict. Raise only what must stop the worker."""
        operation = self._tracing.process(job, self._queue, job.delivery)
        if operation is None:
            await self._handle(job, runner, None)
            return
        with operation:
            await self._handle(job, runner, operation)

    async def _handle(self, job: AsyncJob, runner: runtime.Runner, operation: Operation | None) -> None:
        limit = min(self._timeout, job._timeout)
        failure: BaseException | None = None
        try:
            call = partial(self._function, job)
            result = await runtime.resolve(call()) if limit == math.inf else await runner.call(call, limit)
            if isinstance(result, Postpone):
                raise result
            if isinstance(result, (Reject, Release)):
                logger.warning("a handler that returns %s accepts its job: raise it instead", type(result).__name__)
            job._decide(job._verdict or job._ack_after_return(result))
        except Overrun as overrun:
            if job._abandoned:  # The deadline of a shutdown came first.
                runner.detach()
                return
            job._abandon()
            self.leave_behind(runner.detach())
            if self._executor_is_free():
                self._executor_is_free, self._executor_deadline = runtime.probe_executor(), time.monotonic() + limit + _EXECUTOR_WAIT
            failure = JobTimeoutError(f"the handler exceeded its time limit of {limit:g}s", traceback=overrun.traceback)
            job._decide(Ack("release", job.receipt, failure.detail, traceback=failure.traceback))
            await report(self._on_error, failure)
        except Postpone as verdict:
            job._decide(Ack("postpone", job.receipt, None, verdict.delay_ms))
        except (HandlerTypeError, *runtime.INTERRUPTIONS):
            job._abandon()
            job._decide(give_back(job.receipt))
            raise
        except BaseException as error:
            failure = error
            job._decide(ack_for(job.receipt, error))
            if not isinstance(error, Exception):
                raise
            if not isinstance(error, (Reject, Release)) and not job._abandoned:
                await report(self._on_error, error)
        finally:
            if operation is not None and job._verdict is not None:
                _describe(operation, job._verdict, failure)
            failure = None  # its traceback refers to this frame

    def leave_behind(self, task: runtime.Task[None]) -> None:
        """Note a task whose handler was told to give up."""
        self._abandoned[task] = time.monotonic() + _CLEANUP_TIME

    def check_abandoned(self) -> None:
        """Raise an error if so many handlers hang that only a new process can free their resources."""
        hanging, now = 0, time.monotonic()
        for task, deadline in self._abandoned.copy().items():
            if task.done():
                del self._abandoned[task]
            elif now >= deadline:
                hanging += 1
        if hanging > _MAX_ABANDONED:
            detail = f"{hanging} handlers still run after their time limit: restart the worker, and give their blocking calls a timeout"
            raise ChronikError(detail, code="handlers_stuck")
        if now >= self._executor_deadline and not self._executor_is_free():
            detail = "calls of asyncio.to_thread hang in all of its threads: restart the worker, and give those calls a timeout"
            raise ChronikError(detail, code="handlers_stuck")

    async def wait_for_cleanup(self) -> None:
        for task, deadline in self._abandoned.copy().items():
            await task.join(max(deadline - time.monotonic(), 0))


def _describe(operation: Operation, verdict: Ack, failure: BaseException | None) -> None:
    if isinstance(failure, JobTimeoutError):
        operation.set_outcome("timeout")
        operation.fail(failure, failure.traceback)
        return
    operation.set_outcome(verdict.action.removesuffix("e") + "ed")
    if failure is not None:
        operation.fail(failure)
    elif verdict.action in ("release", "reject"):
        operation.fail((Release if verdict.action == "release" else Reject)(verdict.reason or ""))
