import { runConformanceTests } from "@durable-streams/server-conformance-tests";

// The option "subscriptions" stays off: one of its tests names an address outside this machine.
runConformanceTests({ baseUrl: process.env.STREAMS_URL });
