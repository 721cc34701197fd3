import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { Client } from "../dist/index.js";
import { collect, lossy, unique } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode();
after(() => node.stop());
const client = new Client(node.url);
const cron = "0 6 1 1 *";

describe("schedules", { concurrency: true }, () => {
  test("administration", async () => {
    const topic = unique();
    const schedule = client.schedule(`${topic} é/1`);
    const state = await schedule.create({ cron, timezone: "Asia/Tokyo", topic, record: { value: "x" } });
    assert.deepEqual([state.name, state.next_runs[0].slice(4)], [schedule.name, "-01-01T06:00:00+09:00"]);
    await assert.rejects(schedule.create({ cron, topic, record: { value: "x" } }), { name: "PreconditionFailedError", code: "schedule_exists" });
    await assert.rejects(schedule.alter({ timezone: "Mars/Olympus" }), { name: "InvalidRequestError", message: /Mars\/Olympus/ });
    assert.deepEqual((await schedule.pause()).next_runs, []);
    assert.equal((await schedule.ensure({ cron: "@yearly", topic, record: { value: "y" }, missed: "all" })).paused, true);
    assert.equal((await schedule.alter({ missed: null })).missed, "latest");
    assert.equal((await schedule.resume()).paused, false);
    assert.deepEqual((await collect(client.schedules({ prefix: topic, topic }))).map(({ name }) => name), [schedule.name]);
    assert.deepEqual(await collect(client.schedules({ prefix: topic, topic: "other" })), []);
    await schedule.delete();
    await assert.rejects(schedule.describe(), { name: "NotFoundError", code: "unknown_schedule" });
  });

  test("the record is exact, also after a round trip", async () => {
    for (const [record, expected] of [
      [{ value: { id: 2n ** 62n + 1n } }, { key: null, value: '{"id":4611686018427387905}', headers: [["content-type", "application/json"]] }],
      [{ value: "é", headers: [["a", "1"], ["a", null]] }, { key: null, value: "é", headers: [["a", "1"], ["a", null]] }],
      [{ value: Uint8Array.of(255) }, { key: null, value: { base64: "/w==" }, headers: [] }],
      [{ value: null, key: Uint8Array.of(254), headers: { a: "1" } }, { key: { base64: "/g==" }, value: null, headers: [["a", "1"]] }],
    ]) {
      const topic = unique();
      const schedule = client.schedule(topic);
      await schedule.ensure({ cron, topic, record, paused: true });
      await schedule.ensure(await schedule.describe());
      const run = await schedule.run();
      const { key, value, headers } = (await client.topic(topic).getRecord(run.partition, run.offset)).toJSON();
      assert.deepEqual({ key, value, headers: headers.filter(([name]) => !/^(chronik-|traceparent)/.test(name)) }, expected);
    }
  });

  test("a record that cannot be scheduled is rejected", async () => {
    const topic = unique();
    await assert.rejects(client.schedule(topic).ensure({ cron, topic, record: { id: 17 } }), { name: "TypeError", message: /value/ });
    await assert.rejects(client.schedule(topic).ensure({ cron, topic, record: { value: "x", delayMs: 5 } }), { name: "InvalidRequestError", message: /delay/ });
  });

  test("lost responses repeat no run", async () => {
    const topic = unique();
    const schedule = new Client(node.url, { fetch: lossy() }).schedule(topic);
    await schedule.ensure({ cron, topic, record: { value: "x" }, paused: true });
    const runs = [await schedule.run(), await schedule.run({ idempotencyKey: "k" }), await schedule.run({ idempotencyKey: "k" }), await schedule.run()];
    assert.deepEqual(runs.map(({ offset }) => offset), [0, 1, 1, 2]);
    await schedule.delete();
  });
});
