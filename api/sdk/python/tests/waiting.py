"""A bounded wait for a condition, for the tests in tests/both. The conversion turns AsyncWait into Wait."""

import asyncio
import time

LIMIT = 100


class Wait:
    @staticmethod
    def until(condition):
        deadline = time.monotonic() + LIMIT
        while not condition():
            assert time.monotonic() < deadline, "the condition did not come true"
            time.sleep(0.01)

    until_true = until


class AsyncWait:
    @staticmethod
    async def until(condition):
        await asyncio.to_thread(Wait.until, condition)

    @staticmethod
    async def until_true(condition):
        """Like until, for an async condition."""
        loop = asyncio.get_running_loop()
        await AsyncWait.until(lambda: asyncio.run_coroutine_threadsafe(condition(), loop).result())
