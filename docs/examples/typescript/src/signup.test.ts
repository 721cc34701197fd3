import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Client } from "chronik";
import { startNode } from "chronik/testing";
import { createApp } from "./app.js";
import { type Mail, runMailer } from "./mailer.js";

test("a signup sends a welcome mail", { timeout: 60_000 }, async () => {
  await using node = await startNode();
  await using client = new Client(node.url);
  await using server = createApp(client).listen(0, "127.0.0.1");
  await once(server, "listening");

  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/signup`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ email: "new@example.com" }),
  });
  assert.equal(response.status, 202);

  const sent: Mail[] = [];
  const stop = new AbortController();
  await runMailer(client, async (mail) => {
    sent.push(mail);
    stop.abort();
  }, stop.signal);
  assert.deepEqual([sent[0].email, sent[0].subject], ["new@example.com", "Welcome"]);
});
