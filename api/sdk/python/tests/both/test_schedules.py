import pytest
from servers import lose_response

import chronik
from chronik import Message

YEARLY = "0 6 1 1 *"


async def test_a_schedule_is_administered(client, topic):
    schedule = client.schedule(topic.name + " é/1")
    state = await schedule.create(cron=YEARLY, timezone="Asia/Tokyo", topic=topic.name, record=Message("x"))
    assert (state["name"], state["next_runs"][0][4:]) == (schedule.name, "-01-01T06:00:00+09:00")
    with pytest.raises(chronik.PreconditionFailedError, match="schedule_exists"):
        await schedule.create(cron=YEARLY, topic=topic.name, record=Message("x"))
    with pytest.raises(chronik.InvalidRequestError, match="Mars/Olympus"):
        await schedule.alter(timezone="Mars/Olympus")
    assert (await schedule.pause())["next_runs"] == []
    assert (await schedule.ensure(cron="@yearly", topic=topic.name, record=Message("y"), missed="all"))["paused"]
    assert (await schedule.alter(missed=None))["missed"] == "latest"
    assert not (await schedule.resume())["paused"]
    assert [entry["name"] async for entry in client.schedules(topic.name, topic=topic.name)] == [schedule.name]
    assert [entry async for entry in client.schedules(topic.name, topic="other")] == []
    await schedule.delete()
    with pytest.raises(chronik.NotFoundError, match="unknown_schedule"):
        await schedule.describe()


@pytest.mark.parametrize(
    ("value", "stored", "content_type"),
    [
        ({"id": 2**62 + 1}, b'{"id":4611686018427387905}', "application/json"),
        ("é", "é".encode(), None),
        (b"\xff", b"\xff", None),
        (None, None, None),
    ],
)
async def test_the_record_is_exact_also_after_a_round_trip(client, topic, value, stored, content_type):
    schedule = client.schedule(topic.name)
    await schedule.ensure(cron=YEARLY, topic=topic.name, record=Message(value, b"\xfe", headers={"a": "1"}), paused=True)
    await schedule.ensure(**await schedule.describe())
    run = await schedule.run()
    record = await topic.get_record(run["partition"], run["offset"])
    assert (record.key, record.value, record.header("a"), record.header("content-type")) == (b"\xfe", stored, "1", content_type)


async def test_a_record_that_cannot_be_scheduled_is_rejected(client, name):
    with pytest.raises(TypeError, match="Message"):
        await client.schedule(name).ensure(cron=YEARLY, topic=name, record="x")
    with pytest.raises(chronik.InvalidRequestError, match="delay"):
        await client.schedule(name).ensure(cron=YEARLY, topic=name, record=Message("x", delay=5))


async def test_lost_responses_repeat_no_run(connect, proxy, topic, no_backoff):
    schedule = connect(proxy.url).schedule(topic.name)
    for request in ("PUT", "POST", "DELETE"):
        proxy.on(request, lose_response)
    await schedule.ensure(cron=YEARLY, topic=topic.name, record=Message("x"), paused=True)
    runs = [await schedule.run(), await schedule.run(idempotency_key="k"), await schedule.run(idempotency_key="k"), await schedule.run()]
    assert [run["offset"] for run in runs] == [0, 1, 1, 2]
    await schedule.delete()
