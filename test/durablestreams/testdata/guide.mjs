// Runs the two modules of the guide, and reloads the page in the middle of the answer.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { startAnswer } from "./backend.mjs";
import { showAnswer } from "./page.mjs";

const halfway = Promise.withResolvers();
async function* tokens() {
  yield "Your order";
  await halfway.promise;
  yield " has shipped.";
}

const url = await startAnswer(tokens());
const [before, after] = [{ textContent: "" }, { textContent: "" }];
const first = showAnswer(url, before);
while (before.textContent === "") await setTimeout(10);
const second = showAnswer(url, after);
while (after.textContent === "") await setTimeout(10);
halfway.resolve();
await Promise.all([first, second]);
assert.deepEqual([before.textContent, after.textContent], Array(2).fill("Your order has shipped."));
