from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from chronik import Client, Job

import web
import worker


def test_signup_sends_a_mail(chronik_client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    sent, stop = [], Event()

    def send_mail(job: Job) -> None:
        stop.set()
        sent.append(job.json()["email"])

    monkeypatch.setattr(worker, "send_mail", send_mail)

    response = web.create_app().test_client().post("/signup", json={"email": "user@example.com"})
    assert response.status_code == 202

    worker.main(stop)
    assert "user@example.com" in sent
    assert chronik_client.queue("mailers").job("mails/0/0").describe()["state"] == "accepted"


def test_request_returns_the_result_of_its_job(chronik_client: Client) -> None:
    app, stop = web.create_app(), Event()
    assert chronik_client.queue("mailers").describe()["result_ttl_ms"] > 0  # A request may be faster than the worker's setup.
    with ThreadPoolExecutor() as threads:
        working = threads.submit(worker.main, stop)
        try:
            response = app.test_client().post("/test-mail", json={"email": "user@example.com"})
        finally:
            stop.set()
        working.result()
    assert (response.status_code, response.json) == (200, {"sent_to": "user@example.com", "attempts": 1})
