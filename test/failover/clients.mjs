// The application for Chronik's TypeScript client. main.go describes the protocol.
import { Client } from "chronik";

/** @param {number} ms */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** @param {string} kind @param {string} id */
async function run(kind, id) {
  const client = new Client();
  switch (kind) {
    case "writer":
      for (let n = 0; ; n++) {
        await client.topic("written").write(`${id} ${n}`, { partition: n % 6 }).then(
          () => console.log(`${id} ${n}`),
          (error) => console.log(`${id} error ${error}`),
        );
        await sleep(50);
      }
    case "follower":
      for await (const record of client.topic("read").follow({ start: "earliest" })) console.log(id, record.text());
      return;
    case "group":
      return client.group(id).consume(["read"], (record) => console.log(id, record.text()));
    case "worker":
      return client.queue(id).work(
        async (job) => {
          console.log(id, job.text());
          await sleep(5000);
        },
        { topics: ["read"], concurrency: 250 },
      );
    default:
      throw new RangeError(`unknown role ${kind}`);
  }
}

for (const role of process.argv.slice(2)) {
  const [kind, id] = role.split(":");
  run(kind, id).catch((error) => console.log(`${id} error ${error}`));
}
