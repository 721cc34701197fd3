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
