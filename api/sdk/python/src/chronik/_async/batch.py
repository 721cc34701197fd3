"""Writes one batch, and repeats it while records fail temporarily."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .._retry import Retry
from .._writes import BatchAttempts, Result
from ..errors import ChronikError

if TYPE_CHECKING:
    from .._requests import Request
    from .transport import AsyncTransport


async def write_batch(transport: AsyncTransport, request: Request, count: int) -> list[Result]:
    """Return a result for each of the `count` records. Raise an error only if the server has reported none as stored."""
    attempts, retry = BatchAttempts(count), Retry(transport.retry_for)
    while True:
        try:
            wire = await transport.call(request, retry)
        except ChronikError as error:
            if not attempts.results:
                raise
            return attempts.give_up(error)
        temporary = attempts.take_response(request, wire, after_unknown=retry.unknown)
        pause = None if temporary is None else retry.next_pause(temporary.retry_after)
        if pause is None:
            return attempts.results
        await transport.pause(pause)
