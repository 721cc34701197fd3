// Uses of the installed package that must compile, with the DOM library and exactOptionalPropertyTypes.
import { type ChronikRecord, Client, followSigned } from "chronik";
import { startNode } from "chronik/testing";

export function bytesAreAccepted({ key, value, headers }: ChronikRecord): unknown[] {
  return [new Response(value), key && new Blob([key]), headers.map(([, data]) => data && crypto.subtle.digest("SHA-256", data))];
}

export async function resultsAreAccepted(client: Client): Promise<unknown[]> {
  const [queue, schedule] = [client.queue("q"), client.schedule("s")];
  for await (const letter of queue.deadLetters()) await queue.redrive({ jobs: [letter, await schedule.run()] });
  return [queue.job(await client.topic("t").write(1)), schedule.alter(await schedule.describe()), schedule.alter({ record: { value: 1, headers: { a: "1" } } })];
}

export async function listedJobsAreAccepted(client: Client): Promise<number> {
  const queue = client.queue("q");
  for await (const job of queue.jobs({ state: "delayed" })) await queue.deliverNow({ jobs: [job] });
  return (await queue.job("t/0/0").result<{ pages: number }>(5000)).pages;
}

export function optionsMayBeUndefined(text?: string, count?: number, signal?: AbortSignal): unknown[] {
  const client = new Client(text, { token: text, ca: text, timeoutMs: count });
  return [
    client.topic("t").follow({ cursor: text, limit: count, signal }),
    client.topic("t").writeBatch([{ value: 1, key: text }], { idempotencyKey: text }),
    client.queue("q").work((job) => job.release({ delayMs: count }), { concurrency: count }),
    client.transactions.list({ owner: text, prefix: text }),
  ];
}

export async function signedURLsAreAccepted(): Promise<unknown> {
  await using node = await startNode();
  return followSigned((signal) => new Client(node.url).topic("t").key("k").sign({ signal }));
}
