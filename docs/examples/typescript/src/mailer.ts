import type { Client } from "chronik";

export interface Mail {
  email: string;
  subject: string;
}

export async function sendMail(mail: Mail, signal: AbortSignal): Promise<void> {
  const url = process.env.MAIL_URL;
  if (!url) return console.log(mail);
  const response = await fetch(url, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(mail), signal });
  const text = await response.text();
  if (!response.ok) throw new Error(`the mail service responded with ${response.status}: ${text}`);
}

/** Sends mails until the signal is aborted. If `send` throws or hangs, the queue delivers the mail again. */
export async function runMailer(client: Client, send: typeof sendMail, signal: AbortSignal): Promise<void> {
  const digest: Mail = { email: "team@example.com", subject: "Daily digest" };
  await client.schedule("digest").ensure({ cron: "0 8 * * *", topic: "mails", record: { value: digest } });
  const options = { topics: ["mails"], concurrency: 8, jobTimeoutMs: 30_000, signal };
  await client.queue("mailers").work((job) => send(job.json<Mail>(), job.signal), options);
}
