"""What the Python applications share. main.go describes the protocol."""

import itertools
import logging
import sys
import threading
import time
from collections.abc import Callable, Iterator

Role = Callable[[str, dict[str, str]], None]


def report(name: str, outcome: int | str) -> None:
    # One write to the binary stream keeps the lines of threads apart.
    sys.stdout.buffer.write(f"{name} {outcome}\n".encode())
    sys.stdout.buffer.flush()


def numbers() -> Iterator[int]:
    for n in itertools.count():
        yield n
        time.sleep(0.05)


def run(**kinds: Role) -> None:
    """Start a thread for each role on the command line."""

    def play(kind: str, name: str, *settings: str) -> None:
        try:
            kinds[kind](name, dict(setting.split("=", 1) for setting in settings))
        except Exception as error:
            report(name, f"error {error!r}")
            raise

    logging.basicConfig(format="%(asctime)s %(name)s %(message)s")
    threads = [threading.Thread(target=play, args=role.split(":")) for role in sys.argv[1:]]
    for thread in threads:
        thread.start()
    # Executors reject new work once the main thread has ended.
    for thread in threads:
        thread.join()
