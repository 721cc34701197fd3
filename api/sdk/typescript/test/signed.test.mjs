import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { Client, followSigned } from "../dist/index.js";
import { gate, range, unique, values } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode();
after(() => node.stop());
const client = new Client(node.url);

describe("keys and signed URLs", { concurrency: true }, () => {
  test("a key's handle requires a key, and reaches no other", async () => {
    const topic = client.topic(unique());
    for (const key of [undefined, null, "", new Uint8Array(), 17, {}]) assert.throws(() => topic.key(key), TypeError);
    const ada = topic.key(Buffer.from("ada"));
    await topic.key("bob").put(0);
    await ada.put(1);
    await ada.write(2);
    for (const records of [ada.read(), ada.follow({ start: "earliest", limit: 2 }), followSigned(() => ada.sign(), { start: "earliest", limit: 2 })]) {
      assert.deepEqual(await values(records), [1, 2]);
    }
    for (const options of [{ key: undefined }, { key: "bob" }, "follow"]) await assert.rejects(ada.sign(options), TypeError);
    await ada.delete();
    assert.deepEqual([await ada.get(), (await topic.key("bob").get()).json()], [null, 0]);
  });

  test("a write URL keeps headers, and stores a redelivery once", async () => {
    const topic = client.topic(unique());
    const { url } = await topic.sign({ operation: "write", keepHeaders: ["X-GitHub-Event"], idempotencyHeader: "X-GitHub-Delivery" });
    for (const id of ["1", "1", "2"]) await fetch(url, { method: "POST", body: "{}", headers: { "X-GitHub-Event": "push", "X-GitHub-Delivery": id } });
    assert.deepEqual((await topic.read().toArray()).map((record) => [record.header("x-github-event"), record.header("x-github-delivery")]), [["push", "1"], ["push", "2"]]);
  });

  test("a write URL responds with the status that was signed", async () => {
    const { url } = await client.topic(unique()).sign({ operation: "write", successStatus: 204 });
    assert.equal((await fetch(url, { method: "POST", body: "{}" })).status, 204);
  });

  test("a follower renews its URL without a gap or a duplicate, also if the callback fails", async () => {
    const topic = client.topic(unique());
    const key = topic.key("a b+é&");
    await topic.create({ partitions: 3 });
    const errors = [];
    let calls = 0;
    const records = followSigned(async () => {
      await topic.writeBatch([{ key: "other", value: -1 }]);
      await key.write(calls++);
      if (calls === 2) throw new Error("offline");
      return (await key.sign({ operation: "follow", expiresInMs: 1000 })).url;
    }, { start: "earliest", limit: 4, onError: ({ code }) => errors.push(code) });
    assert.deepEqual([await values(records), errors], [range(4), ["callback_failed"]]);
  });

  test("a follower waits for its topic, and gets the first record", async () => {
    for (const options of [{}, { start: "earliest" }, { tail: 1 }]) {
      const key = client.topic(unique()).key("k");
      let written;
      const onError = () => (written ??= key.write(0).then(() => key.write(1)));
      assert.deepEqual(await values(followSigned(async () => (await written, key.sign()), { ...options, limit: 2, onError })), [0, 1]);
    }
  });

  test("a follower ends if its callback does not renew the URL or returns none, and can be stopped while that hangs", async () => {
    const topic = client.topic(unique());
    await topic.write(0);
    const signed = await topic.sign({ expiresInMs: 1000 });
    await assert.rejects(followSigned(() => signed).next(), { code: "credentials_expired" });
    await assert.rejects(followSigned(() => undefined).next(), { name: "TypeError", message: /must return a signed URL/ });
    const stop = new AbortController();
    await assert.rejects(followSigned(gate, { timeoutMs: 1, signal: stop.signal, onError: (error) => stop.abort(error) }).next(), /did not return within 1 ms/);
  });
});
