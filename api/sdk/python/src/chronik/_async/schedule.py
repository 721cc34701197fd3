"""Writing a record at the times of a cron expression."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

from .._messages import Message, dump_json, encode_message, header_pairs, is_document
from .._requests import Request, idempotency_header, segment

if TYPE_CHECKING:
    from .. import types
    from .._encoding import TextEncoder
    from .transport import AsyncTransport


class AsyncSchedule:
    """A schedule, which need not exist yet. Get it with Client.schedule.

    Settings have the names of types.ScheduleSettings, such as `timezone`. `record` is a Message with a value, and optionally a
    key, headers and a partition, or the `record` that describe() returns.
    """

    def __init__(self, transport: AsyncTransport, name: str) -> None:
        self.name = name
        self._transport = transport
        self._path = "/v1/schedules/" + segment("schedule", name)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    async def create(self, *, cron: str, topic: str, record: Message | types.ScheduleRecord, **settings: Any) -> types.Schedule:
        """Create the schedule, or raise PreconditionFailedError if it exists. With the outcome "unknown", it may be this call's."""
        return await self._configure("PUT", {**settings, "cron": cron, "topic": topic, "record": record}, [("If-None-Match", "*")])

    async def ensure(self, *, cron: str, topic: str, record: Message | types.ScheduleRecord, **settings: Any) -> types.Schedule:
        """Create the schedule, or replace its settings. Its runs are kept, and so is a pause unless you set `paused`."""
        return await self._configure("PUT", {**settings, "cron": cron, "topic": topic, "record": record})

    async def alter(self, **settings: Any) -> types.Schedule:
        """Change the named settings. None resets one."""
        return await self._configure("PATCH", settings)

    async def pause(self) -> types.Schedule:
        """Stop writing. Due times during the pause are never written."""
        return await self.alter(paused=True)

    async def resume(self) -> types.Schedule:
        """Continue with the next due time."""
        return await self.alter(paused=False)

    async def _configure(self, method: str, settings: dict[str, Any], headers: Sequence[tuple[str, str]] = ()) -> types.Schedule:
        if "record" in settings:
            settings["record"] = _encode_record(settings["record"], self._transport.encode)
        request = Request(method, self._path, body=dump_json(settings), headers=headers, idempotent=True)
        return cast("types.Schedule", await self._transport.call(request))

    async def describe(self) -> types.Schedule:
        """Return the schedule's settings, its next runs and its last runs."""
        return cast("types.Schedule", await self._transport.call(Request("GET", self._path)))

    async def run(self, *, idempotency_key: str | None = None) -> types.ScheduleRun:
        """Write the record now, once, even if the schedule is paused.

        Args:
            idempotency_key: Random by default. Pass your own to make repeating this call safe too.
        """
        request = Request("POST", self._path + "/run", headers=[idempotency_header(idempotency_key)], idempotent=True)
        return cast("types.ScheduleRun", await self._transport.call(request))

    async def delete(self) -> None:
        """Delete the schedule. The records that it has written remain."""
        await self._transport.delete(Request("DELETE", self._path))


def _encode_record(record: object, encode: TextEncoder) -> object:
    if isinstance(record, Mapping):
        return {
            name: json.loads(encode(item)) if name in ("json", "value") and is_document(item) else item for name, item in record.items()
        }
    if not isinstance(record, Message):
        raise TypeError(f"record must be a Message, not {type(record).__name__}: write Message(value, key)")
    headers = header_pairs(record.headers)
    # The endpoint of a webhook needs the content type to parse the body.
    if is_document(record.value) and not any(name.lower() == "content-type" for name, _ in headers):
        headers.append(("content-type", b"application/json"))
    return json.loads(encode_message(replace(record, headers=headers), encode, record.topic))
