"""Enqueues jobs one at a time with the call that the argument names, and prints the wall and CPU seconds."""

import asyncio
import importlib
import json
import sys
import time

from workload import JOBS

WARM_UP_JOBS = 500

module_name, _, method = sys.argv[1].partition(":")
module = importlib.import_module(module_name)
enqueue = getattr(module.job, method)


def clocks() -> tuple[float, float]:
    return time.perf_counter(), time.process_time()


def report(start: tuple[float, float]) -> None:
    print(json.dumps([end - begin for begin, end in zip(start, clocks(), strict=True)]))


def run() -> None:
    for number in range(-WARM_UP_JOBS, JOBS):
        if number == 0:
            start = clocks()
        enqueue(number)
    report(start)


async def arun() -> None:
    for number in range(-WARM_UP_JOBS, JOBS):
        if number == 0:
            start = clocks()
        await enqueue(number)
    report(start)


if sys.argv[2] == "async":
    asyncio.run(arun())
else:
    run()
