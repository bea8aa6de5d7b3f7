"""Callers that each start a job with ten steps, check its result and start the next. See also `steps/load.ts`."""

import asyncio
import json
import os
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor

URL = os.environ["BENCH_URL"]
CALLERS = int(os.environ.get("BENCH_CALLERS", "0"))
SECONDS = float(os.environ.get("BENCH_SECONDS", "0"))
WARM_UP_SECONDS = min(5.0, SECONDS)
STEPS = 10


def _check(number: int, result: int) -> None:
    if result != number + STEPS:
        raise ValueError(f"job {number} returned {result}")


def _report(jobs: int, start: float) -> None:
    print(json.dumps(jobs * STEPS / (time.monotonic() - start)), flush=True)


async def ameasure(run: Callable[[int], Awaitable[int]]) -> None:
    async def call_until(end: float) -> int:
        jobs = 0
        while time.monotonic() < end:
            _check(jobs, await run(jobs))
            jobs += 1
        return jobs

    for seconds in (WARM_UP_SECONDS, SECONDS):
        start = time.monotonic()
        jobs = sum(await asyncio.gather(*(call_until(start + seconds) for _ in range(CALLERS))))
    _report(jobs, start)


def measure(run: Callable[[int], int]) -> None:
    def call_until(end: float) -> int:
        jobs = 0
        while time.monotonic() < end:
            _check(jobs, run(jobs))
            jobs += 1
        return jobs

    with ThreadPoolExecutor(CALLERS) as threads:
        for seconds in (WARM_UP_SECONDS, SECONDS):
            start = time.monotonic()
            jobs = sum(threads.map(call_until, [start + seconds] * CALLERS))
        _report(jobs, start)
