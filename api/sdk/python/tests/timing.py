"""Makes the tests independent of the machine's speed."""

import importlib
import time

FLAVORS = ("chronik._async", "chronik._sync")

# After these few seconds, the client gives up on a node. An overloaded machine must not look like a node that hangs.
SHORT_LIMITS = {
    "jobs": ("_RESULT_GRACE",),
    "member": ("_LAST_COMMIT_TIME", "_LEAVE_TIME", "_POLL_END_TIME"),
    "producer": ("_LIMIT_TIMEOUT", "_INTERRUPT_PATIENCE"),
    "transport": ("_CONNECT_TIMEOUT", "_STOP_GRACE"),
    "watch": ("SLOW_AFTER",),
    "worker": ("_ABORT_TIME", "_LAST_ACK_TIME", "_MIN_ACK_TIMEOUT", "_MIN_RENEW_TIMEOUT"),
}


def replace(assign, module, name, value):
    for flavor in FLAVORS:
        assign(importlib.import_module(f"{flavor}.{module}"), name, value)


def extend_limits(assign=setattr):
    for module, names in SHORT_LIMITS.items():
        for name in names:
            replace(assign, module, name, 120)


class Clock:
    """Stands in for the time module. It moves only when a test adds to `now`."""

    def __init__(self):
        self.now = time.monotonic()

    def monotonic(self):
        return self.now
