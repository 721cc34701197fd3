import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, LeaseLostError } from "../dist/index.js";
import { elapse, simulated } from "./clock.mjs";
import { hang, problem } from "./kit.mjs";

// Each letter is a response, and the last one repeats: . succeeds, s is slow, h hangs and c conflicts.
for (const [name, responses, workMs, wantLostAt, wantRequests] of [
  ["is renewed", ".", 25_000, undefined, `0:* 10:"0" 20:"1" 25:2`],
  ["is lost while renewals hang", ".h", 60_000, 27_000, `0:* 10:"0" 19:"0"`],
  ["counts from the request", "sh", 60_000, 27_000, `0:* 10:"0" 19:"0"`],
  ["does not count from a retry", ".h.h", 60_000, 37_000, `0:* 10:"0" 19:"0" 20:"2" 29:"2"`],
  ["is lost when it is replaced", ".c", 60_000, 10_000, `0:* 10:"0"`],
  ["is released during a renewal", ".s.", 11_000, undefined, `0:* 10:"0" 14:1`],
]) {
  test(`a lease ${name}`, simulated(async () => {
    const requests = [];
    async function fetch(url, init) {
      const offset = requests.length, response = responses[offset] ?? responses.at(-1);
      const condition = init.headers["if-none-match"] ?? init.headers["if-match"] ?? new URL(url).searchParams.get("expect_key_offset");
      requests.push(`${Math.round(performance.now() / 1000)}:${condition}`);
      if (response === "s") await elapse(4000);
      return response === "h" ? hang(url, init) : response === "c" ? problem(412, "key_precondition") : Response.json({ offset, results: [{}] });
    }
    const lease = await new Client("a.invalid", { fetch, onError: assert.fail }).topic("t").key("k").lease("v", { ttlMs: 30_000 });
    let lostAt;
    lease.signal.addEventListener("abort", () => (lostAt = performance.now()));
    await elapse(workMs);
    assert.equal(lostAt, wantLostAt);
    await (wantLostAt ? assert.rejects(lease.release(), LeaseLostError) : lease.release());
    assert.equal(requests.join(" "), wantRequests);
  }));
}
