"""The tasks for the Sentry recipe."""

import asyncio
import os

from lanemq import App, Job, RetryLater

app = App()
docs = app.queue("docs")


@docs.task
def defer(job: Job) -> None:
    if job.attempt == 1:
        raise RetryLater(0)


@docs.task(retries=0, timeout=0.05)
async def hang() -> None:
    await asyncio.sleep(600)


@docs.task(retries=0, run_in="process")
def raise_in_process() -> None:
    raise KeyError


@docs.task(retries=0, run_in="process")
def crash() -> None:
    os._exit(7)
