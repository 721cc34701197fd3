"""A lease that renews itself. The Go and TypeScript clients have the same rule and the same times."""

from __future__ import annotations

import math
import time
from functools import partial
from typing import TYPE_CHECKING

from .._messages import Message, encode_message
from .._requests import segment
from .._times import seconds
from .._writes import batch_request, key_query
from ..errors import ChronikError, LeaseLostError, PreconditionFailedError, RequestTimeoutError
from . import runtime
from .batch import write_batch
from .keys import AsyncKeys
from .transport import report

if TYPE_CHECKING:
    from typing import Self

    from .._times import Duration
    from .transport import AsyncTransport

_RENEW_AFTER = 1 / 3
_LOST_AFTER = 0.9
"""The part of the TTL after which a lease counts as lost. The rest covers the corrections of the cluster's clock."""
_RELEASE_TIME = 5.0


class AsyncLease:
    """A key that is held during a `with` block. Get it with KeyHandle.lease.

    Entering the block raises PreconditionFailedError if another client holds the key. Leaving it releases the key, and
    raises LeaseLostError if the lease was lost. The client's on_error gets the error of a failed release.

    Attributes:
        token: The fencing token, which is higher for each new holder. A paused process can outlive its lease, so make
            the protected resource reject a token that is lower than the highest it has seen.
        lost: An event that is set when a renewal fails or hangs, before another client can acquire the lease.
    """

    def __init__(self, transport: AsyncTransport, topic: str, key: bytes, value: object, ttl: Duration) -> None:
        self._ttl = seconds("ttl", ttl)
        if not 1 <= self._ttl < math.inf:
            raise ValueError(f"ttl must be finite and at least 1 second, not {ttl}")
        self._transport, self._topic, self._key, self._value = transport, topic, key, value
        self._path = "/v1/topics/" + segment("topic", topic)
        self.token = self._offset = -1
        self.lost = runtime.Event()
        self._sent = -math.inf  # when the last write was first sent, because a retry does not extend the TTL
        self._cause: Exception | None = None
        self._released = False
        self._monitor = runtime.Monitor()

    @property
    def held(self) -> bool:
        """Whether no other client can have the lease. It reads the clock, so it is also right after the program was blocked."""
        return not self._released and not self.lost.is_set() and self._left() > 0

    def check(self) -> None:
        """Raise LeaseLostError unless the lease is held."""
        if not self.held:
            raise self._error() from self._cause

    def _error(self) -> LeaseLostError:
        reason = self._cause or "it was released, or not renewed in time"
        return LeaseLostError(f"the lease of key {self._key!r} in topic {self._topic} is lost: {reason}", code="lease_lost")

    def _left(self) -> float:
        return self._sent + self._ttl * _LOST_AFTER - time.monotonic()

    async def __aenter__(self) -> Self:
        if self.token >= 0:
            raise RuntimeError("a lease is acquired only once: call lease() again")
        await self._write(min(self._transport.retry_for, self._ttl * _LOST_AFTER))
        self.token = self._offset
        self.check()
        self._keeper = runtime.Task("chronik-lease", self._keep)
        return self

    async def __aexit__(self, kind: object, *_: object) -> None:
        held = self.held
        with self._monitor:
            self._released = True
            self._monitor.notify_all()
        try:
            if held:
                await self._release()
        except ChronikError as error:
            if isinstance(error, PreconditionFailedError):
                held, self._cause = False, error
            else:
                await report(self._transport.on_error, error)
        finally:
            await self._keeper.abandon()
        if not held and kind is None:
            raise self._error() from self._cause

    def _within(self, limit: float) -> AsyncTransport:
        """Return a transport that has the time to leave a node that hangs."""
        transport = self._transport.copy()
        transport.retry_for, transport.timeout = limit, min(transport.timeout, self._ttl * _RENEW_AFTER, max(limit / 2, 0.1))
        return transport

    async def _write(self, limit: float) -> None:
        sent, offset = time.monotonic(), None if self._offset < 0 else self._offset
        keys = AsyncKeys(self._within(limit), self._topic, self._path)
        result = await keys.put(self._key, self._value, if_offset=offset, if_absent=offset is None, ttl=self._ttl)
        if offset is None or self._left() > 0:  # a lease that has counted as lost stays lost
            self._offset, self._sent = result.offset, sent

    async def _keep(self) -> None:
        try:
            while self._left() > 0:
                with self._monitor:
                    if await self._monitor.wait_for(lambda: self._released, self._sent + self._ttl * _RENEW_AFTER - time.monotonic()):
                        return
                renewal = runtime.Task("chronik-renewal", partial(self._write, self._left()))
                try:
                    if await renewal.join(max(self._left(), 0)):
                        renewal.result()
                finally:
                    if self._left() <= 0:  # before the wait for the cancellation
                        self.lost.set()
                    await renewal.abandon()
        except Exception as error:
            self._cause = error
        finally:
            if not self._released:
                self.lost.set()

    async def _release(self) -> None:
        """Write a tombstone with an idempotency key, so that a retry is not taken for a loss."""
        if not await self._keeper.join(_RELEASE_TIME):  # the condition needs the offset of a renewal that is in flight
            raise RequestTimeoutError("the lease could not be released in time, and stays until it expires", code="timeout")
        line = encode_message(Message(None, self._key), self._transport.encode)
        [result] = await write_batch(self._within(_RELEASE_TIME), batch_request(self._path, [line], key_query(None, self._offset)), 1)
        if isinstance(result, ChronikError):
            raise result
