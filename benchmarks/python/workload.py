"""The task of every system. Each run appends one byte to a file, whose size the benchmark watches."""

import asyncio
import os
import time

URL = os.environ["BENCH_URL"]
JOBS = int(os.environ["BENCH_JOBS"])
SECONDS = float(os.environ["BENCH_TASK_MS"]) / 1000
_counter = os.open(os.environ["BENCH_COUNTER"], os.O_WRONLY | os.O_APPEND)


def work() -> None:
    if SECONDS:
        time.sleep(SECONDS)
    os.write(_counter, b".")


async def awork() -> None:
    if SECONDS:
        await asyncio.sleep(SECONDS)
    os.write(_counter, b".")
