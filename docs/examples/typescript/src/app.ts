import { ChronikError, type Client } from "chronik";
import express from "express";
import { ensureQueue, type Mail, type Sent } from "./mailer.js";

const requireEmail: express.RequestHandler = (request, response, next) => {
  const email: unknown = request.body?.email;
  if (typeof email === "string" && email) next();
  else response.status(400).json({ error: "email is required" });
};

const unavailable: express.ErrorRequestHandler = (error, _request, response, next) => {
  if (!(error instanceof ChronikError)) return next(error);
  console.warn(error.message);
  response.status(503).json({ error: error.code });
};

export async function createApp(client: Client): Promise<express.Express> {
  const mailers = await ensureQueue(client);
  const app = express().use(express.json());
  app.post("/signup", requireEmail, async (request, response) => {
    const mail: Mail = { email: request.body.email, subject: "Welcome" };
    await client.topic("mails").write({ ...mail, signedUpAt: new Date() });
    response.sendStatus(202);
  });
  app.post("/test-mail", requireEmail, async (request, response) => {
    const written = await client.topic("mails").write({ email: request.body.email, subject: "Test" } satisfies Mail);
    response.json(await mailers.job(written).result<Sent>(15_000));
  });
  return app.use(unavailable);
}
