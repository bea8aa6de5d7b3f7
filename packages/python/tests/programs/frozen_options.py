"""Adds what release 0.8 stores to `frozen_steps.py`. `frozen-options.mjs` has the same tasks."""

import asyncio
from typing import Any

from frozen_steps import LABEL, app, queue

from lanemq import Client, Cron, Debounce, Every, Job, Unique

__all__ = ["app"]


def call_service() -> str:
    if LABEL == "first":
        raise ConnectionError("it is down")
    return "primary"


@queue.task
async def caught(job: Job) -> list[str]:
    try:
        branch = [await job.step("primary", call_service)]
    except ConnectionError as error:
        branch = [str(error), await job.step("fallback", lambda: LABEL)]
    return [*branch, await job.wait_for("review", str, timeout="1d")]


@queue.task
async def race(job: Job) -> list[str]:
    """A later run calls the loser first, and finds it stored. Only the record of the race keeps the winner."""
    await job.step("load", lambda: None)
    decided = asyncio.Event()

    async def slow() -> str:
        await decided.wait()
        return "slow"

    async def fast() -> str:
        await asyncio.sleep(0.1)
        await job.sleep("nap", 0.001)
        return "fast"

    steps = [asyncio.ensure_future(job.step("slow", slow)), asyncio.ensure_future(fast())]
    winner = await next(iter(asyncio.as_completed(steps)))
    decided.set()
    await asyncio.gather(*steps)
    return [winner, await job.wait_for("review", str, timeout="1d")]


@queue.task
def retried(job: Job) -> list[Any]:
    return [call_service(), job.failures, job.retries_left, job.headers["request"]]


@queue.task
def echo(text: str) -> str:
    return text


@queue.task
def report(text: str) -> None:
    Client().push("reports-python", text)


@queue.task
def start_options() -> dict[str, str]:
    report.schedule("daily", Cron("20 14 * * *", tz="Europe/Zurich"), "cron")
    report.schedule("often", Every("20m"), "every")
    debounced = echo.using(debounce=Debounce("d", "20m"))
    debounced.enqueue("older")
    refs = {
        "caught": caught.using(unique=Unique("u"), priority=5).enqueue(),
        "race": race.enqueue(),
        "retried": retried.using(retries=3, backoff="20m", timeout="1h", headers={"request": "r1"}).enqueue(),
        "debounced": debounced.enqueue("newer"),
        "expired": echo.using(delay="5m", expires="10m").enqueue("late"),
    }
    return {name: ref.id for name, ref in refs.items()}
