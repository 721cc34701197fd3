"""Waits for conditions that nothing announces."""

import time
from collections.abc import Iterator

# The timeout ends a run that hangs. It is no assertion about speed.
TIMEOUT_SECONDS = 90
POLL_SECONDS = 0.05


def polls(event: str) -> Iterator[None]:
    """Yields at intervals until the caller leaves its loop. Raises TimeoutError if that takes too long."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        yield
        time.sleep(POLL_SECONDS)
    raise TimeoutError(f"waited {TIMEOUT_SECONDS} s for {event}")
