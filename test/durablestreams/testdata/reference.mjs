// The protocol's reference server with its file store, for test/bench: node reference.mjs HOST PORT DIRECTORY
import { DurableStreamTestServer } from "@durable-streams/server";

const [host, port, dataDir] = process.argv.slice(2);
await new DurableStreamTestServer({ host, port: Number(port), dataDir }).start();
