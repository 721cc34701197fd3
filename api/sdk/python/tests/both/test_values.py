"""The encoding of values and times."""

import dataclasses
import enum
import json
import time
from datetime import UTC, date, datetime
from decimal import Decimal
from uuid import UUID

import pydantic
import pytest

import chronik
from chronik import Message


class Price(pydantic.BaseModel):
    net: Decimal = pydantic.Field(alias="netPrice")


class SetEncoder(chronik.JSONEncoder):
    def default(self, o):
        return sorted(o) if isinstance(o, set) else super().default(o)


Order = dataclasses.make_dataclass("Order", ["at", "items"])
State = enum.Enum("State", {"PAID": "paid"})
ORDER = Order(datetime(2026, 1, 2, tzinfo=UTC), [UUID(int=1), {date(2026, 1, 3): State.PAID}, Price(netPrice="9.90")])
ORDER_JSON = '{"at":"2026-01-02T00:00:00+00:00","items":["00000000-0000-0000-0000-000000000001",{"2026-01-03":"paid"},{"netPrice":"9.90"}]}'


@pytest.mark.parametrize(
    ("encoder", "value", "stored"),
    [(None, ORDER, ORDER_JSON), (SetEncoder().encode, {Decimal("1.10")}, '["1.10"]'), (lambda _: b"[1]", {}, "[1]")],
)
async def test_every_write_path_uses_the_encoder(connect, node, name, encoder, value, stored):
    client = connect(node.url, encoder=encoder).with_options(timeout=100)
    topic, schedule, message = client.topic(name), client.schedule(name), Message(value, "k", topic=name)
    await topic.keys.put("k", value)
    await topic.keys.update("k", lambda _: value)
    await topic.write(value, "k")
    await topic.write_batch([message])
    await client.transaction([message])
    await client.request("PUT", f"/v1/topics/{name}/keys/k", body=value)
    async with topic.producer() as producer:
        await producer.send(value, "k")
    for record in (Message(value, "k"), {"json": value, "key": "k"}):
        await schedule.ensure(cron="0 0 1 1 *", topic=name, record=record, paused=True)
        await schedule.run()
    assert [record.text() async for record in topic.read()] == [stored] * 9


@pytest.mark.parametrize("encoder", [json.JSONEncoder, "json", lambda value: value, lambda _: b"\x80"])
async def test_wrong_encoder(connect, node, name, encoder):
    with pytest.raises((TypeError, ValueError), match="encoder must"):
        await connect(node.url, encoder=encoder).topic(name).write({})


async def test_numeric_times_mean_what_they_mean_over_http(client, topic):
    now = int(time.time())
    for number in (now, now + 0.25, now + 0.0004, now * 1000, now * 1000 + 0.5, now * 10**6 + 1, str(now)):
        times = {"timestamp": number, "deliver_at": number}
        await client.request("POST", f"/v1/topics/{topic.name}/records", query=times, body="x")
        await topic.write("x", **times)
        await topic.write_batch([Message("x", **times)])
        plain, *ours = [(record.timestamp, record.header("chronik-deliver-at")) async for record in topic.read(tail=3)]
        assert ours == [plain, plain]
    assert len([record async for record in topic.read(now, until=now + 1)]) == 21
    assert [record async for record in topic.read(now + 1)] == []
    for wrong in (60.0, float("nan"), time.time_ns()):
        with pytest.raises(ValueError, match="deliver_at"):
            await topic.write("x", deliver_at=wrong)


@pytest.mark.parametrize(("extra", "computed"), [("ignore", ',"count":0'), ("forbid", "")])
def test_model_keeps_computed_fields_but_no_masked_secret(extra, computed):
    class Login(pydantic.BaseModel, extra=extra):
        note: str = "**********"
        tokens: list[pydantic.SecretStr]

        @pydantic.computed_field
        def count(self) -> int:
            return len(self.tokens)

    assert chronik.JSONEncoder().encode(Login(tokens=[])) == '{"note":"**********","tokens":[]' + computed + "}"
    with pytest.raises(TypeError, match="secret"):
        chronik.JSONEncoder().encode(Login(tokens=["t"]))
