"""The web process: a signup enqueues a mail, and a test mail also waits for its result."""

from datetime import UTC, datetime

from chronik import ChronikError, Client
from flask import Flask, Response, jsonify, request
from werkzeug.exceptions import BadRequest

from worker import ensure_queue


def requested_email() -> str:
    match request.get_json():
        case {"email": str(email)} if "@" in email:
            return email
    raise BadRequest('expected {"email": "ADDRESS"}')


def create_app() -> Flask:
    app = Flask(__name__)
    # During an outage, the write must fail before the web server's timeout.
    client = Client(timeout=2, retry_for=5)
    mails, mailers = client.topic("mails"), ensure_queue(client)

    @app.post("/signup")
    def signup() -> tuple[str, int]:
        mails.write({"email": requested_email(), "subject": "Welcome", "signed_up_at": datetime.now(UTC)})
        return "", 202

    @app.post("/test-mail")
    def test_mail() -> Response:
        written = mails.write({"email": requested_email(), "subject": "Test"})
        return jsonify(mailers.job(written).result(timeout=15))

    @app.errorhandler(ChronikError)
    def unavailable(error: ChronikError) -> tuple[Response, int]:
        app.logger.warning("%s", error)
        return jsonify(error=error.code), 503

    return app
