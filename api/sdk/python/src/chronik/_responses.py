"""Turns responses and transport failures into results and errors."""

from __future__ import annotations

import json
import ssl
import time
from email.utils import mktime_tz, parsedate_tz
from typing import TYPE_CHECKING, Any

import httpx

from . import errors
from ._decoded import load_decoded
from ._records import WriteResult
from .errors import ChronikError, Outcome

if TYPE_CHECKING:
    from ._requests import Request

_CLASSES: dict[int, type[ChronikError]] = {
    **dict.fromkeys((400, 413, 415, 422), errors.InvalidRequestError),
    401: errors.AuthenticationError,
    403: errors.PermissionDeniedError,
    404: errors.NotFoundError,
    409: errors.ConflictError,
    410: errors.NotFoundError,
    412: errors.PreconditionFailedError,
    429: errors.RateLimitError,
}
_TEMPORARY = (408, 429, 502, 503, 504)
_NOT_SENT = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, httpx.ProxyError, httpx.LocalProtocolError)


def _class_of(status: int) -> type[ChronikError]:
    return errors.UnavailableError if status >= 500 else _CLASSES.get(status, ChronikError)


def problem_error(problem: dict[str, Any]) -> ChronikError:
    """Convert a problem, from a response, a result of a batch or an event."""
    status, wait = problem.get("status", 500), problem.get("retry_after_ms")
    return (errors.StreamClosedError if problem["code"] == "stream_closed" else _class_of(status))(
        problem.get("detail") or problem.get("title", ""),
        code=problem["code"],
        status=status,
        retryable=problem.get("retryable", False),
        outcome="not_applied" if problem.get("outcome") == "not_applied" else "unknown",
        problem=problem,
        retry_after=None if wait is None else wait / 1000,
    )


def parse(request: Request, response: httpx.Response, body: bytes) -> Any:
    """Return the document of a response, or raise its error."""
    if not response.is_success:
        error = _status_error(response, body)
        if error.retry_after is None:
            error.retry_after = _retry_after(response.headers.get("Retry-After", ""))
        if request.is_read:
            error.outcome = "not_applied"
        raise error
    is_json = response.headers.get("Content-Type", "").partition(";")[0].endswith(("/json", "+json"))
    if request.raw and not (body and is_json):
        return body or None
    if response.status_code == 204:
        return None
    try:
        return load_decoded(body) if request.decoded else json.loads(body)
    except (ValueError, RecursionError) as error:
        if request.raw:  # a record has whatever content type its writer gave it
            return body
        # Without a length, a connection that breaks looks like the end of the body.
        if is_json and isinstance(error, (json.JSONDecodeError, UnicodeDecodeError)):
            raise httpx.ReadError("the response is incomplete") from None
        raise unexpected(request, "is not JSON") from None


def unavailable_result(request: Request, response: httpx.Response, document: Any) -> ChronikError | None:
    """Return a temporary server error among the results of a batch or of acknowledgements. Another node may not have it."""
    if (response.status_code == 207 or request.path.endswith("/ack")) and isinstance(document, dict):
        for result in document.get("results") or ():
            if (problem := result.get("error")) and problem.get("retryable") and problem.get("status") in (503, 504):
                return problem_error(problem)
    return None


def unexpected(request: Request, fault: str) -> ChronikError:
    """Return the error for a successful response that Chronik would not send."""
    detail = f"the response {fault}: check that the address is the HTTP address of a Chronik node"
    return ChronikError(detail, code="invalid_response", outcome="not_applied" if request.is_read else "unknown")


def _status_error(response: httpx.Response, body: bytes) -> ChronikError:
    status = response.status_code
    try:
        document = json.loads(body)
    except ValueError, RecursionError:
        document = None
    problem = document if isinstance(document, dict) else {}
    if isinstance(problem.get("code"), str) and "retryable" in problem:
        return problem_error({"status": status, **problem})
    if "error_code" in problem:
        code, detail = f"registry_{problem['error_code']}", str(problem.get("message", ""))
    else:  # a proxy's page is not quoted, because it may repeat the request's headers
        code, detail = f"http_{status}", f"a proxy or another server responded with {status} {httpx.codes.get_reason_phrase(status)}"
        if 300 <= status < 400:
            detail += "; redirects are not followed, so pass the final address"
    outcome: Outcome = "unknown" if status >= 500 else "not_applied"
    return _class_of(status)(detail, code=code, status=status, retryable=status in _TEMPORARY, outcome=outcome, problem=problem)


def _retry_after(header: str) -> float | None:
    if header.isdecimal():
        return float(header)
    date = parsedate_tz(header)
    return None if date is None else max(0, mktime_tz(date) - time.time())


def transport_error(request: Request, server: str, cause: Exception) -> ChronikError:
    """Convert the failure of an attempt that has no complete response."""
    outcome: Outcome = "not_applied" if request.is_read or isinstance(cause, _NOT_SENT) else "unknown"
    if isinstance(cause, httpx.TimeoutException):
        return errors.RequestTimeoutError(f"{server} did not respond in time", code="timeout", retryable=True, outcome=outcome)
    if isinstance(cause, httpx.LocalProtocolError):  # its message may quote a header
        return errors.NetworkError("the request is not valid HTTP: check its headers", code="network_error")
    if hint := _tls_hint(cause):
        return errors.NetworkError(f"cannot use TLS with {server}: {cause}; {hint}", code="network_error", outcome=outcome)
    detail = f"the connection to {server} failed: {str(cause) or type(cause).__name__}"
    return errors.NetworkError(detail, code="network_error", retryable=True, outcome=outcome)


def _tls_hint(error: BaseException | None) -> str | None:
    """Return the remedy for a TLS failure that no retry can avoid."""
    for _ in range(8):
        if error is None:
            break
        if isinstance(error, ssl.SSLCertVerificationError):
            return "pass the cluster's CA as ca, and use a name that the certificate has"
        if isinstance(error, ssl.SSLError) and getattr(error, "reason", None) == "WRONG_VERSION_NUMBER":
            return "if the node has no TLS, use http://"
        error = error.__cause__ or error.__context__
    return None


def write_result(wire: dict[str, Any], topic: str) -> WriteResult:
    """Convert the server's result for one record."""
    if "partition" not in wire:
        raise ChronikError(
            "the response is not the result of a write: check the server's address", code="invalid_response", outcome="unknown"
        )
    return WriteResult(wire["partition"], wire.get("offset", -1), wire.get("timestamp", -1), wire.get("duplicate", False), topic)
