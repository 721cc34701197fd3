// Uses the client that openapi-generator writes to ./client. See docs/guides/CLIENTS.md#generate-a-client.
import { openAsBlob } from "node:fs";
import * as chronik from "./client/index.js";

const topic = "orders-typescript", group = "billing-typescript";
const { CHRONIK_SERVER: basePath, CHRONIK_USER: username, CHRONIK_PASSWORD: password } = process.env;

// Exchange the password for a token.
const login = await new chronik.SecurityApi(new chronik.Configuration({ basePath, username, password })).logIn();
const config = new chronik.Configuration({ basePath, accessToken: login.token });
console.log("logged in as", (await new chronik.SecurityApi(config).whoAmI()).principal);

const topics = new chronik.TopicsApi(config), produce = new chronik.ProduceApi(config), groups = new chronik.GroupsApi(config);
const topicSpec = { name: topic, partitions: 1 };
await topics.createTopic({ topicSpec });

// Write a file as one binary record, then text and JSON in a batch.
const body = await openAsBlob(process.argv[2]);
console.log("wrote at", (await produce.produceRecord({ topic, body, timestamp: "1700000000000" })).timestamp);
const batch = { records: [{ value: "grüße" }, { json: { total: 42 } }] };
console.log("failed", (await produce.produceBatch({ topic, batch })).failed);

const read = await new chronik.ConsumeApi(config).readTopic({ topic, timestamp: "2023-01-01" });
for (const record of read?.records ?? []) {
  console.log("read", record.offset, record.encoding, record.value);
}

// Poll as a group member. Then write a result and acknowledge the poll in one transaction.
let page: chronik.GroupPage | undefined;
while (!page?.records.length) {
  page = await groups.pollGroup({ group, groupPoll: { topics: [topic], member: page?.member } });
}
await new chronik.TransactionsApi(config).runTransaction({
  transactionRequest: { produce: [{ topic, value: "billed" }], commit: { ack: page.ack } },
});
console.log("committed", (await groups.groupOffsets({ group })).offsets[0].offset);

try {
  await topics.createTopic({ topicSpec });
} catch (failure) {
  if (!(failure instanceof chronik.ResponseError)) throw failure;
  const problem = chronik.ProblemFromJSON(await failure.response.json());
  console.log("error", problem.status, problem.code);
}
