import type { Client } from "chronik";
import express from "express";
import type { Mail } from "./mailer.js";

export function createApp(client: Client): express.Express {
  return express().post("/signup", express.json(), async (request, response) => {
    const email: unknown = request.body?.email;
    if (typeof email !== "string" || !email) return response.status(400).json({ error: "email is required" });
    const mail: Mail = { email, subject: "Welcome" };
    await client.topic("mails").write({ ...mail, signedUpAt: new Date() });
    return response.sendStatus(202);
  });
}
