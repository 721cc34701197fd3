"""The exceptions of the client."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal

from ._times import millis

if TYPE_CHECKING:
    from collections.abc import Sequence

    from . import types
    from ._records import WriteResult
    from ._times import Duration

Outcome = Literal["not_applied", "unknown"]

_MAX_POSTPONE_MS = 7 * 86_400_000


class ChronikError(Exception):
    """A request has failed.

    Attributes:
        code: The server's stable error code, or one of the client's, such as "network_error".
        status: The HTTP status, or None if there was no response.
        detail: What is wrong and how to fix it.
        retryable: Whether the same request can succeed later.
        outcome: "not_applied" if nothing has changed, or "unknown" if any attempt may have been applied.
        trace_id: Identifies the request in the node's log.
        problem: The whole error body, with fields such as "current_offset".
        retry_after: The seconds for which the server asked the client to wait.
    """

    _moved = False  # whether the next attempt goes to another node

    def __init__(
        self,
        detail: str,
        *,
        code: str = "error",
        status: int | None = None,
        retryable: bool = False,
        outcome: Outcome = "not_applied",
        problem: dict[str, Any] | None = None,
        retry_after: float | None = None,
    ) -> None:
        super().__init__(detail)
        self.detail = detail
        self.code = code
        self.status = status
        self.retryable = retryable
        self.outcome: Outcome = outcome
        self.problem = problem or {}
        self.trace_id: str | None = self.problem.get("trace_id")
        self.retry_after = retry_after

    def __str__(self) -> str:
        text = f"{self.code}: {self.detail}"
        if self.outcome == "unknown":
            text += " (the request may have been applied)"
        return f"{text} [trace_id {self.trace_id}]" if self.trace_id else text


class InvalidRequestError(ChronikError):
    """The request or a record in it is not valid (400, 413, 415, 422)."""


class AuthenticationError(ChronikError):
    """The credentials are missing, wrong, expired or revoked (401)."""


class PermissionDeniedError(ChronikError):
    """The caller lacks a permission (403)."""


class NotFoundError(ChronikError):
    """The resource does not exist, or the records were deleted (404, 410)."""


class ConflictError(ChronikError):
    """The request conflicts with the state of the resource (409)."""


class StreamClosedError(ConflictError):
    """The key's stream is closed, so it takes no more records (409)."""

    @property
    def current_offset(self) -> int | None:
        """The offset of the record that has closed it."""
        return self.problem.get("current_offset")


class LeaseLostError(ChronikError):
    """Another client may acquire a lease, or already has. The code is "lease_lost"."""


class PreconditionFailedError(ChronikError):
    """A condition such as if_offset or expect_key_offset does not hold (412)."""

    @property
    def current_offset(self) -> int | None:
        """The offset that the condition was compared with. For expect_key_offset, -1 means that the key has no record."""
        return self.problem.get("current_offset")


class RateLimitError(ChronikError):
    """A quota or a limit of the node is exceeded (429)."""


class UnavailableError(ChronikError):
    """The cluster, or a proxy in front of it, cannot serve the request (5xx)."""


class NetworkError(ChronikError):
    """The connection could not be established, or it broke. The code is "network_error"."""


class RequestTimeoutError(ChronikError):
    """The node did not respond in time. The code is "timeout"."""


class BatchError(ChronikError):
    """Some records of a batch have failed. `results` has a WriteResult or an error for each record, in order."""

    def __init__(self, detail: str, *, results: Sequence[WriteResult | ChronikError] = ()) -> None:
        errors = [result for result in results if isinstance(result, ChronikError)]
        # Repeating the call would store the other records twice, so it is never "not_applied".
        super().__init__(detail, code="batch_failed", status=207, retryable=all(e.retryable for e in errors), outcome="unknown")
        self.results = list(results)


class WebhookVerificationError(ChronikError):
    """The request is not a current webhook that was signed with the secret. Respond with 401."""

    def __init__(self, detail: str) -> None:
        super().__init__(detail, code="invalid_webhook")


class ClosedError(ChronikError):
    """The client or the producer was closed."""

    def __init__(self, detail: str, *, outcome: Outcome = "not_applied") -> None:
        super().__init__(detail, code="closed", outcome=outcome)


class JobTimeoutError(ChronikError):
    """A handler has exceeded its time limit. A worker passes this to on_error. `traceback` shows where the handler was."""

    def __init__(self, detail: str, *, traceback: str = "") -> None:
        super().__init__(detail, code="job_timeout")
        self.traceback = traceback


class JobResultError(ChronikError):
    """JobHandle.result has no value to return. `job` is the job's last known state, or None if no node has responded."""

    def __init__(self, detail: str, *, code: str = "error", job: types.QueueJob | None = None) -> None:
        super().__init__(detail, code=code, retryable=code == "result_timeout")
        self.job = job


class JobDeadError(JobResultError):
    """The job was rejected, or has failed in all of its deliveries. The code is "job_dead"."""


class JobCanceledError(JobResultError):
    """The job was canceled or purged. The code is "job_canceled"."""


class JobSkippedError(JobResultError):
    """The queue has skipped the job, for example for a later job with its key. The code is "job_skipped"."""


class ResultUnavailableError(JobResultError):
    """The job has ended, but its result was not kept or has expired. The code is "result_unavailable"."""


class ResultTimeoutError(JobResultError):
    """The job has not ended in time, and may still run. The code is "result_timeout"."""


class Postpone(Exception):
    """Raise this in a queue's handler to have the job delivered again after `delay`, of up to 7 days. This delivery does not count."""

    def __init__(self, delay: Duration) -> None:
        super().__init__(delay)
        delay_ms = millis("delay", delay)
        if delay_ms is None or delay_ms > _MAX_POSTPONE_MS:
            raise ValueError(f"delay must be from 0 seconds to 7 days, not {delay}")
        self.delay_ms = delay_ms


class Reject(Exception):
    """Raise this in a queue's handler to make the job a dead letter without further deliveries."""

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self.reason = reason


class Release(Exception):
    """Raise this in a queue's handler to have the job delivered again after `delay`, or after the queue's backoff."""

    def __init__(self, reason: str = "", delay: Duration | None = None) -> None:
        super().__init__(reason)
        self.reason = reason
        self.delay_ms = millis("delay", delay)
