"""The tasks of the case `steps`. As a program, it runs a worker and the callers in one process, as DBOS does."""

import asyncio
import time

import lanemq
from steps_load import CALLERS, STEPS, URL, ameasure

app = lanemq.App(URL)
jobs = app.queue("jobs")


async def increment(number: int) -> int:
    return number + 1


@jobs.task
async def count(job: lanemq.Job, number: int) -> int:
    for index in range(STEPS):
        number = await job.step(f"step-{index}", increment, number)
    return number


@jobs.task(name="stream")
async def stream(job: lanemq.Job, chunks: int, interval: float) -> None:
    start = time.monotonic()
    for index in range(chunks):
        await asyncio.sleep(start + index * interval / 1000 - time.monotonic())
        job.write([index, time.monotonic_ns() // 1000])


async def run(number: int) -> int:
    return await (await count.aenqueue(number)).aresult()


async def main() -> None:
    async with lanemq.Worker(app, concurrency=CALLERS):
        await ameasure(run)


if __name__ == "__main__":
    asyncio.run(main())
