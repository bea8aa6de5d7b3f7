"""Tasks with steps, each as a coroutine, in a thread and in a process."""

import os
import time
from datetime import UTC, datetime

from pydantic import BaseModel

from lanemq import App, EventTimeout, Job

app = App()
jobs = app.queue("jobs")
WAYS = ("loop", "thread", "process")


class Blocking:
    """Lets the body of a coroutine make the calls of `job.sync`."""

    def __init__(self, job):
        self._job = job

    def __getattr__(self, name):
        if not hasattr(self._job.sync, name):
            return getattr(self._job, name)

        async def call(*args, **kwargs):
            return getattr(self._job.sync, name)(*args, **kwargs)

        return call


def in_each_way(body):
    def declare(way):
        async def in_loop(job: Job):
            return await body(job)

        def blocking(job: Job):
            try:
                body(Blocking(job)).send(None)
            except StopIteration as end:
                return end.value

        function = in_loop if way == "loop" else blocking
        name = function.__qualname__ = f"{body.__name__}_{way}"
        globals()[name] = jobs.task(name=name, retries=1, **({} if way == "loop" else {"run_in": way}))(function)
        return globals()[name]

    return {way: declare(way) for way in WAYS}


def count(name: str) -> int:
    return app.client.incr("calls", name, ttl=None)


class Review(BaseModel):
    at: datetime
    note: str | None = None


def review() -> Review:
    count("review")
    return Review(at=datetime(2030, 1, 2, tzinfo=UTC))


async def pair() -> tuple[int, bytes]:
    return count("pair"), b"\xff"


@jobs.task
def square(n: int) -> tuple[int, int]:
    count("square")
    return n, n * n


@in_each_way
async def everything(job):
    first = await job.step("review", review)
    assert (first, first.model_fields_set) == (Review(at=datetime(2030, 1, 2, tzinfo=UTC)), {"at"})
    assert await job.step("pair", pair) == (1, b"\xff")
    assert await job.step("key", job.step_key, "pay") == job.step_key("pay") != job.step_key("ship")
    job.write("title")

    def draft() -> int:
        job.write(f"draft {(attempt := count('draft'))}")
        if attempt == 1:
            raise ConnectionError
        return attempt

    assert await job.step("draft", draft) == 2
    assert await job.gather("squares", [square.prepare(n) for n in range(3)]) == [(0, 0), (1, 1), (2, 4)]
    # The task has one retry, and has used it before the wait.
    if count("after the wait") == 1:
        raise ConnectionError
    await job.sleep("embargo", "3d")
    try:
        await job.wait_for("never", timeout="1d")
    except EventTimeout:
        job.write("timed out")
    return (await job.wait_for("approval", Review, timeout="3d")).at.year


@in_each_way
async def swallow(job):
    try:
        await job.sleep("nap", "1h")
    except BaseException:
        try:
            await job.step("too early", count, "too early")
        except BaseException:
            if count("swallowed") == 1:
                return "too early"
            raise ValueError from None
    await job.wait_for("go", timeout="1h")
    return "rested"


@in_each_way
async def interrupted(job):
    def cancel() -> None:
        app.job(job.id).cancel()

    await job.step("cancel", cancel)
    await job.step("next", count, "next")


@in_each_way
async def own_ack(job):
    job.write("first")
    await job.step("pause", time.sleep, 0.001)
    job.write("second")
    job.write("third")
    app.client.transaction().ack(job, "done").commit()


@jobs.task(run_in="process")
def crash(job: Job) -> int:
    first = job.sync.step("first", count, "first")
    if job.attempt == 1:
        os._exit(1)
    return first
