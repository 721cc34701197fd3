"""The application for Chronik's Python client. main.go describes the protocol."""

import time

from chronik import ChronikError, Client, Job

from roles import numbers, report, run


def writer(name: str, _: dict[str, str]) -> None:
    topic = Client().topic("written")
    for n in numbers():
        try:
            topic.write(f"{name} {n}", partition=n % 6)
            report(name, n)
        except ChronikError as error:
            report(name, f"error {error!r}")


def follower(name: str, _: dict[str, str]) -> None:
    for record in Client().topic("read").follow(start="earliest"):
        report(name, record.text())


def group(name: str, _: dict[str, str]) -> None:
    Client().group(name).consume("read", lambda record: report(name, record.text()))


def worker(name: str, _: dict[str, str]) -> None:
    def handle(job: Job) -> None:
        report(name, job.text())
        time.sleep(5)

    Client().queue(name).work(handle, topics="read", concurrency=250)


run(writer=writer, follower=follower, group=group, worker=worker)
