import { Client } from "chronik";
import { runMailer, sendMail } from "./mailer.js";

const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());
await runMailer(new Client(), sendMail, stop.signal);
