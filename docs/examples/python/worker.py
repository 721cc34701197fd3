"""The worker process: it sends the mails of signups and of a daily schedule."""

import os
from threading import Event

import httpx
from chronik import Client, Job, Message, Queue


def ensure_queue(client: Client) -> Queue:
    """Both processes call this, because either may start first."""
    mailers = client.queue("mailers")
    mailers.ensure("mails", result_ttl_ms=3_600_000)
    return mailers


def send_mail(job: Job) -> dict[str, object]:
    if url := os.environ.get("MAIL_URL"):
        httpx.post(url, json=job.json()).raise_for_status()
    else:
        print(job.text(), flush=True)
    return {"sent_to": job.json()["email"], "attempts": job.delivery}


def main(stop: Event | None = None) -> None:
    with Client() as client:
        digest = Message({"email": "team@example.com", "subject": "Daily digest"})
        client.schedule("digest").ensure(cron="0 8 * * *", topic="mails", record=digest)
        ensure_queue(client).work(send_mail, concurrency=8, timeout=30, shutdown_timeout=20, stop=stop)


if __name__ == "__main__":
    main()
