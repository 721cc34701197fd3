"""The line protocol of the client matrix, which ../README.md describes."""

import sys
import threading
import traceback
from collections.abc import Callable

ABORT_KEY = b"abort"
_output = threading.Lock()


def _print(line: str) -> None:
    with _output:
        print(line, flush=True)


def report(topic: str, offset: int | None, key: bytes | None, value: bytes | None) -> None:
    _print(f"{topic} record {offset} {(key or b'').hex()} {(value or b'').hex()}")


def report_left(group: str) -> None:
    _print(f"{group} left")


def serve(read: Callable[[str, str], None], copy: Callable[[str, str, str], None], **others: Callable[..., None]) -> None:
    """Runs each command in a thread, as read(broker, topic[, rack]), copy(broker, topic, output) and so on."""
    commands: dict[str, Callable[..., None]] = {"read": read, "copy": copy, **others}

    def run(verb: str, topic: str, *rest: str) -> None:
        try:
            commands[verb](sys.argv[1], topic, *rest)
        except Exception as error:  # noqa: BLE001 (any error of the library is a result)
            traceback.print_exc()
            _print(f"{topic} error {error!r}")

    for line in sys.stdin:
        threading.Thread(target=run, args=line.split(), daemon=True).start()
