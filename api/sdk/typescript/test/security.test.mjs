import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { Client } from "../dist/index.js";
import { ignore, runProgram, unique, until, values } from "./kit.mjs";
import { startNode } from "./node.mjs";

const node = await startNode("--secret-file", "chronik.secret");
after(() => node.stop());
const address = new URL(node.url).host;
const ca = join(node.dir, "ca.crt");
const created = execFileSync(process.env.CHRONIK_BIN,
  ["user", "create", "alice", "--role", "admin", "--secret-file", "chronik.secret", "--server", address, "-o", "json"], { cwd: node.dir, env: {} });
const { password } = JSON.parse(created);
const admin = new Client(address, { ca, user: "alice", password });
const issue = (body = {}) => admin.request("POST", "/v1/tokens", { body });

test("a private CA is required, and wrong credentials fail immediately", async () => {
  const describe = (options) => new Client(`https://${address}`, options).topic("t").describe();
  await assert.rejects(describe({}), { name: "NetworkError", retryable: false, message: /option ca/ });
  await assert.rejects(describe({ ca }), { code: "unauthenticated" });
  await assert.rejects(describe({ ca, user: "alice", password: "not the password" }), { code: "invalid_credentials" });
  await assert.rejects(describe({ ca: join(node.dir, "missing") }), { code: "ENOENT" });
});

test("revoking a token ends its stream and its worker", async () => {
  const { id, token } = await issue();
  const client = new Client(address, { ca: readFileSync(ca, "utf8"), token, onError: ignore });
  const topic = client.topic(unique());
  await topic.write(Uint8Array.of(49));
  await topic.trim(0, 0);
  const seen = [];
  const records = topic.follow({ start: "earliest" });
  assert.equal((await records.next()).value.json(), 1);
  const ended = [values(records), client.queue(topic.name).work((job) => seen.push(job), { topics: topic.name })];
  const rejected = ended.map((promise) => assert.rejects(promise, { name: "AuthenticationError" }));
  await until(() => seen.length === 1);
  await admin.request("DELETE", `/v1/tokens/${id}`);
  await Promise.all(rejected);
});

test("a signed URL needs no credentials", async () => {
  const topic = admin.topic(unique());
  await topic.writeBatch([{ key: "a", value: 1 }, { key: "b", value: 2 }]);
  const { url, path } = await topic.sign({ key: "b", expiresInMs: 60_500 });
  assert.equal(url, `https://${address}${path}`);
  assert.deepEqual((await new Client(address, { ca }).request("GET", path)).records.map(({ value }) => value), ["2"]);
});

test("the CLI's variables apply only without an address, and TLS connections let a program exit", async () => {
  const file = join(node.dir, "token");
  writeFileSync(file, `${(await issue()).token}\n`);
  const output = await runProgram(`
    const topic = new chronik.Client().topic("${unique()}");
    await topic.write("hello");
    for await (const record of topic.follow({ start: "earliest" })) { console.log(record.text()); break; }
    await new chronik.Client("${address}", { ca: process.env.CHRONIK_CA }).topic(topic.name).describe().catch((error) => console.log(error.code));
  `, { CHRONIK_SERVER: address, CHRONIK_CA: ca, CHRONIK_TOKEN_FILE: file });
  assert.equal(output, "hello\nunauthenticated\n");
});
