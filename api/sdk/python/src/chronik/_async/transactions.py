"""Monitoring and aborting transactions."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, cast

from .._requests import Request, segment

if TYPE_CHECKING:
    from .. import types
    from .transport import AsyncTransport


class AsyncTransactions:
    """The transactions of HTTP and Kafka clients. Get it as `client.transactions`. `owner` selects those of one user."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    def list(self, *, prefix: str | None = None, open: bool = False, owner: str | None = None) -> AsyncIterator[types.Transaction]:
        """Iterate over the transactions, or with `open` only over those in progress."""
        return self._transport.items("/v1/transactions", "transactions", {"prefix": prefix, "open": open or None, "owner": owner})

    async def describe(self, id: str, *, owner: str | None = None) -> types.Transaction:
        """Return the state of a transaction, and the result of its request."""
        return cast("types.Transaction", await self._transport.call(Request("GET", _path(id), {"owner": owner})))

    async def abort(self, id: str, *, owner: str | None = None) -> None:
        """Abort a transaction in progress, and fence its producer."""
        await self._transport.call(Request("DELETE", _path(id), {"owner": owner}))


def _path(transaction_id: str) -> str:
    return "/v1/transactions/" + segment("id", transaction_id)
