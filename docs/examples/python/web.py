"""The web process: a signup enqueues a mail."""

from datetime import UTC, datetime

from chronik import Client
from flask import Flask, request


def create_app() -> Flask:
    app = Flask(__name__)
    # During an outage, the write must fail before the web server's timeout.
    mails = Client(timeout=2, retry_for=5).topic("mails")

    @app.post("/signup")
    def signup() -> tuple[str, int]:
        match request.get_json():
            case {"email": str(email)} if "@" in email:
                mails.write({"email": email, "subject": "Welcome", "signed_up_at": datetime.now(UTC)})
                return "", 202
        return 'expected {"email": "ADDRESS"}\n', 400

    return app
