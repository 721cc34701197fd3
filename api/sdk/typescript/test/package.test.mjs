// Loads the package as a project without any other dependency does.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { runInNewContext } from "node:vm";
import { build } from "esbuild";
import { startNode } from "../dist/testing.js";
import { until } from "./kit.mjs";

const project = mkdtempSync(join(tmpdir(), "chronik-project-"));
after(() => rmSync(project, { recursive: true }));
for (const name of ["package.json", "dist"]) cpSync(new URL(`../${name}`, import.meta.url), join(project, "node_modules/chronik", name), { recursive: true });
writeFileSync(join(project, "package.json"), "{}");
const binary = process.env.CHRONIK_BIN;
const env = { PATH: process.env.PATH, TMPDIR: project, CHRONIK_BINARY: binary, CHRONIK_NODE_ID: "not a number" };
const run = (...args) => promisify(execFile)(process.execPath, args, { cwd: project, env, timeout: 120_000 });

test("Jest without a configuration runs a job on a test node", async () => {
  writeFileSync(join(project, "job.test.js"), `
    const { Client, NotFoundError } = require("chronik");
    const { startNode } = require("chronik/testing");
    test("a job", async () => {
      const node = await startNode();
      const client = new Client(node.url);
      await expect(client.topic("t").describe()).rejects.toThrow(NotFoundError);
      await client.topic("t").write({ id: 17 }, { key: Buffer.from("k") });
      const stop = new AbortController();
      await client.queue("q").work((job) => stop.abort(job.json()), { topics: "t", signal: stop.signal });
      const [record] = await client.topic("t").follow({ start: "earliest", limit: 1 }).toArray();
      expect([stop.signal.reason, record.json()]).toStrictEqual([{ id: 17 }, { id: 17 }]);
      await node.stop();
    }, 100_000);`);
  assert.match((await run(fileURLToPath(import.meta.resolve("jest/bin/jest")))).stderr, /Tests: +1 passed/);
});

test("require and import share their classes", { skip: !process.features.require_module }, async () => {
  await run("--eval", 'import("chronik").then(({ Reject }) => assert.equal(Reject, require("chronik").Reject))');
});

test("require and import share their types", async () => {
  writeFileSync(join(project, "helper.cts"), 'import { Client } from "chronik"; export const use = (client: Client) => client;');
  writeFileSync(join(project, "main.mts"), 'import { Client } from "chronik"; import { use } from "./helper.cjs"; use(new Client());');
  await run(fileURLToPath(import.meta.resolve("typescript/bin/tsc")), "--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", "main.mts");
});

test("the package loads without TextEncoder, as in jsdom", async () => {
  await run("--eval", 'delete globalThis.TextEncoder; delete globalThis.TextDecoder; assert.ok(require("chronik").Client)');
});

test("a bundle for browsers needs neither OpenTelemetry nor Node.js", async (t) => {
  const node = await startNode({ binary });
  t.after(() => node.stop());
  const stdin = { contents: 'export * from "chronik"', resolveDir: project };
  const { outputFiles, warnings } = await build({ stdin, bundle: true, minify: true, globalName: "chronik", write: false });
  const page = { fetch, URL, Blob, TextEncoder, TextDecoder, AbortController, crypto, performance, setTimeout, clearTimeout, atob, btoa, document: { baseURI: node.url } };
  runInNewContext(outputFiles[0].text, page);
  const key = new page.chronik.Client(node.url).topic("t").key("k");
  await key.write("hello");
  const [record] = await page.chronik.followSigned(async () => (await key.sign()).path, { start: "earliest", limit: 1 }).toArray();
  assert.deepEqual([record.topic, record.text(), warnings], ["t", "hello", []]);
});

test("a test node ends with its process, also if that is killed", async () => {
  for (const [end, signal] of [["", undefined], ['process.kill(process.pid, "SIGKILL")', "SIGKILL"]]) {
    const result = await run("--eval", `require("chronik/testing").startNode().then(({ dir }) => { fs.writeSync(1, dir); ${end} })`).catch((error) => error);
    assert.deepEqual([result.stdout.startsWith(project), result.signal], [true, signal]);
    // The directory is deleted only after the node has exited.
    await until(() => !existsSync(result.stdout));
  }
});

test("a test node that cannot start says why", async () => {
  await assert.rejects(startNode({ binary: join(project, "missing") }), /set CHRONIK_BINARY/);
  await assert.rejects(startNode({ binary, args: ["--no-such-flag"] }), /no-such-flag/);
  await assert.rejects(startNode({ binary, args: ["--log-level", "error"], timeoutMs: 1 }), /not ready within 1 ms/);
});
