"""The schema registry."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, TypeAlias, cast

from .._messages import dump_json, whole_number
from .._requests import Request, fields, segment

if TYPE_CHECKING:
    from .. import types
    from .._writes import SchemaVersion
    from .transport import AsyncTransport

Schema: TypeAlias = str | Mapping[str, Any] | list[Any]
SchemaType: TypeAlias = Literal["AVRO", "PROTOBUF", "JSON"]


class AsyncSchemas:
    """The subjects and their schemas. Get it as `client.schemas`. A topic's values use the subject "TOPIC-value"."""

    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def register(
        self, subject: str, schema: Schema, type: SchemaType = "AVRO", *, references: Sequence[types.RegistryReference] = ()
    ) -> int:
        """Add a version to the subject, unless it has this schema already, and return the schema's id."""
        request = Request("POST", _path(subject) + "/versions", body=_body(schema, type, references), idempotent=True)
        return int((await self._transport.call(request))["id"])

    async def get(self, subject: str, version: SchemaVersion = "latest") -> types.RegistrySchema:
        """Return one version of a subject."""
        return cast("types.RegistrySchema", await self._transport.call(Request("GET", _version_path(subject, version))))

    async def get_by_id(self, id: int) -> types.RegistrySchema:
        """Return the schema with this id."""
        return cast("types.RegistrySchema", await self._transport.call(Request("GET", f"/registry/schemas/ids/{whole_number('id', id)}")))

    async def subjects(self) -> list[str]:
        """Return the names of all subjects."""
        return cast("list[str]", await self._transport.call(Request("GET", "/registry/subjects")))

    async def versions(self, subject: str) -> list[int]:
        """Return the versions of a subject."""
        return cast("list[int]", await self._transport.call(Request("GET", _path(subject) + "/versions")))

    async def check(
        self, subject: str, schema: Schema, type: SchemaType = "AVRO", *, references: Sequence[types.RegistryReference] = ()
    ) -> types.RegistryCompatibility:
        """Return whether the subject would accept the schema, and if not, why."""
        path = f"/registry/compatibility/subjects/{segment('subject', subject)}/versions"
        result = await self._transport.call(Request("POST", path, {"verbose": True}, _body(schema, type, references), harmless=True))
        return cast("types.RegistryCompatibility", {"messages": [], **result})

    async def set_compatibility(self, subject: str, level: str) -> None:
        """Set the rule for new versions of the subject, such as "BACKWARD", "FULL" or "NONE"."""
        await self._transport.call(Request("PUT", "/registry/config/" + segment("subject", subject), body=fields(compatibility=level)))

    async def delete(self, subject: str, version: SchemaVersion | None = None, *, permanent: bool = False) -> None:
        """Delete a subject or one version. `permanent` removes what an earlier call has deleted."""
        path = _path(subject) if version is None else _version_path(subject, version)
        # Repeating the deletion of "latest" would delete the version before it.
        await self._transport.delete(Request("DELETE", path, {"permanent": permanent or None}, idempotent=version not in ("latest", -1)))


def _path(subject: str) -> str:
    return "/registry/subjects/" + segment("subject", subject)


def _version_path(subject: str, version: SchemaVersion) -> str:
    return f"{_path(subject)}/versions/{segment('version', str(version))}"


def _body(schema: Schema, schema_type: SchemaType, references: Sequence[types.RegistryReference]) -> bytes:
    text = schema if isinstance(schema, str) else dump_json(schema).decode()
    return fields(schema=text, schemaType=schema_type, references=list(references) or None)
