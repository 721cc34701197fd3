import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Client } from "chronik";
import { startNode } from "chronik/testing";
import type { Express } from "express";
import { createApp } from "./app.js";
import { type Mail, runMailer } from "./mailer.js";

async function post(app: Express, path: string): Promise<{ status: number; body: string }> {
  await using server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ email: "new@example.com" }),
  });
  return { status: response.status, body: await response.text() };
}

test("a signup sends a welcome mail", { timeout: 60_000 }, async () => {
  await using node = await startNode();
  await using client = new Client(node.url);
  assert.equal((await post(await createApp(client), "/signup")).status, 202);

  const sent: Mail[] = [];
  const stop = new AbortController();
  await runMailer(client, async (mail) => {
    sent.push(mail);
    stop.abort();
  }, stop.signal);
  assert.deepEqual([sent[0].email, sent[0].subject], ["new@example.com", "Welcome"]);
});

test("a request returns the result of its job", { timeout: 60_000 }, async () => {
  await using node = await startNode();
  await using client = new Client(node.url);
  const app = await createApp(client);
  assert.ok((await client.queue("mailers").describe()).result_ttl_ms); // A request may be faster than the worker's setup.

  const stop = new AbortController();
  const [response] = await Promise.all([post(app, "/test-mail").finally(() => stop.abort()), runMailer(client, async () => {}, stop.signal)]);
  assert.deepEqual(response, { status: 200, body: '{"sent_to":"new@example.com","attempts":1}' });
});
