import { Client } from "chronik";
import { createApp } from "./app.js";

// During an outage, a request fails within 15 seconds, before a proxy gives up on it.
const client = new Client(undefined, { retryForMs: 10_000, timeoutMs: 5000 });
const app = await createApp(client);
const server = app.listen(Number(process.env.PORT ?? 8000), "127.0.0.1");
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => server.close());
