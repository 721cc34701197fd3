"""The script between testing.Node and its node, which cleans up even after the tests were killed."""

import shutil
import subprocess
import sys
import threading
from pathlib import Path


def _supervise(directory: Path, command: list[str]) -> None:
    """Run a command until standard input has a byte or is closed."""
    with (directory / "log").open("wb") as log:
        node = subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def watch() -> None:
        node.wait()
        (directory / "ended").touch()

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        sys.stdin.buffer.read(1)
    finally:
        node.kill()
        watcher.join()


if __name__ == "__main__":
    try:
        _supervise(Path(sys.argv[1]), sys.argv[2:])
    finally:
        shutil.rmtree(sys.argv[1], ignore_errors=True)
