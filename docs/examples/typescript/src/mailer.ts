import type { Client, Queue } from "chronik";

export interface Mail {
  email: string;
  subject: string;
}

/** The result of a job. */
export interface Sent {
  sent_to: string;
  attempts: number;
}

export async function sendMail(mail: Mail, signal: AbortSignal): Promise<void> {
  const url = process.env.MAIL_URL;
  if (!url) return console.log(mail);
  const response = await fetch(url, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(mail), signal });
  const text = await response.text();
  if (!response.ok) throw new Error(`the mail service responded with ${response.status}: ${text}`);
}

/** Both processes call this, because either may start first. */
export async function ensureQueue(client: Client): Promise<Queue> {
  const mailers = client.queue("mailers");
  await mailers.ensure("mails", { result_ttl_ms: 3_600_000 });
  return mailers;
}

/** Sends mails until the signal is aborted. If `send` throws or hangs, the queue delivers the mail again. */
export async function runMailer(client: Client, send: typeof sendMail, signal: AbortSignal): Promise<void> {
  const digest: Mail = { email: "team@example.com", subject: "Daily digest" };
  await client.schedule("digest").ensure({ cron: "0 8 * * *", topic: "mails", record: { value: digest } });
  const mailers = await ensureQueue(client);
  await mailers.work(async (job): Promise<Sent> => {
    const mail = job.json<Mail>();
    await send(mail, job.signal);
    return { sent_to: mail.email, attempts: job.delivery };
  }, { concurrency: 8, jobTimeoutMs: 30_000, shutdownTimeoutMs: 20_000, signal });
}
