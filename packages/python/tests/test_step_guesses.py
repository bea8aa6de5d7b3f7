"""A wrong guess of the worker about a task costs only time, as in `step-guesses.extended.test.ts`."""

import asyncio
import contextlib
import json
import re
import time
from collections.abc import Awaitable
from datetime import datetime
from typing import Any

import httpx
import pytest
from servers import beside

from lanemq import App, Job, Worker
from lanemq._steps import step_runner
from lanemq._steps.job_log import log_route
from lanemq.testing import LaneMQ


class Flaky:
    """Steps through one wrapper, of which those that match fail once."""

    def __init__(self, failing: str) -> None:
        self.failing, self.ran, self.repeated = failing, set(), []

    async def work(self, name: str) -> None:
        if name in self.ran:
            return self.repeated.append(name)
        self.ran.add(name)
        if re.search(self.failing, name):
            raise ConnectionError("503")

    async def attempt(self, job: Job, name: str) -> Exception | None:
        try:
            return await job.step(name, self.work, name)
        except ConnectionError as error:
            return error


@pytest.mark.parametrize(
    ("way", "repeated", "kept"),
    [
        ("group", ["mail-2", "mail-4"], []),
        ("cause", ["mail-2"], ["mail-4"]),
        ("2 mails were not sent", [], ["mail-2, mail-4"]),
        ("mail-2 and mail-4 bounced", [], ["mail-2, mail-4"]),
    ],
)
def test_a_redrive_after_a_loop(lanemq: LaneMQ, app: App, way: str, repeated: list[str], kept: list[str]) -> None:
    flaky = Flaky("2|4")

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> None:
        errors = [error for n in range(1, 6) if (error := await flaky.attempt(job, f"mail-{n}"))]
        if errors and way == "group":
            raise ExceptionGroup("not sent", errors)
        if errors:
            raise RuntimeError(way) from (errors[0] if way == "cause" else None)

    ref = work.enqueue()
    [error] = lanemq.drain(app).errors
    assert sorted(set(re.findall(r"keeps the caught error of (.*?), because.*ExceptionGroup", error))) == kept
    ref.retry()
    assert (lanemq.drain(app).completed, flaky.repeated) == (not kept, repeated)


def test_a_retry_repeats_a_step_whose_fallback_has_failed_too(lanemq: LaneMQ, app: App) -> None:
    flaky = Flaky(".")

    @app.queue("jobs").task(retries=1)
    async def work(job: Job) -> None:
        assert not (await flaky.attempt(job, "primary") and await flaky.attempt(job, "fallback"))

    work.enqueue()
    assert (lanemq.drain(app).completed, flaky.repeated) == (1, ["primary"])


@pytest.mark.parametrize("options", [{"caught_errors": "repeat"}, {}])
def test_caught_errors_repeat(lanemq: LaneMQ, monkeypatch: pytest.MonkeyPatch, options: dict[str, str]) -> None:
    flaky = Flaky("charge")

    async def work(job: Job) -> None:
        await flaky.attempt(job, "7:reserve")
        if await flaky.attempt(job, "7:charge"):
            await flaky.attempt(job, "7:refund")
            raise RuntimeError("unrelated")
        await job.sleep("nap", "1d")

    def deploy(**options: Any) -> App:
        return App().queue("jobs").task(retries=1, **options)(work).queue.app

    ref = deploy().queue("jobs").tasks["work"].enqueue()
    assert "caught_errors='repeat', or set LANEMQ_CAUGHT_ERRORS=repeat" in lanemq.drain(deploy()).errors[0]
    monkeypatch.setenv("LANEMQ_CAUGHT_ERRORS", "keep" if options else "repeat")
    ref.retry()
    lanemq.drain(deploy(**options))
    assert (lanemq.drain(deploy(caught_errors="keep"), skip_sleeps=True).completed, flaky.repeated) == (1, ["7:charge"])
    with pytest.raises(ValueError, match="'keep' or 'repeat'"):
        deploy(caught_errors="again")


def traced(call: Awaitable[Any]) -> asyncio.Future[Any]:
    task = asyncio.ensure_future(call)
    task.add_done_callback(lambda _: None)
    return task


def test_no_loser_holds_a_job_however_slow_the_rest_is(app: App) -> None:
    @app.queue("jobs").task(retries=0)
    async def work(job: Job, seconds: float) -> str:
        await next(asyncio.as_completed([traced(job.sleep("loser", "30d")), traced(job.step("winner", int))]))
        return await asyncio.sleep(seconds, "done")

    refs = [work.enqueue(0.1), work.enqueue(3)]
    assert beside([Worker(app)], lambda: [ref.result(120) for ref in refs]) == ["done"] * 2


def test_an_awaited_wait_suspends_until_its_end_and_a_doubtful_one_briefly(
    lanemq: LaneMQ, app: App, caplog: pytest.LogCaptureFixture
) -> None:
    async def sure(job: Job) -> None:
        await asyncio.gather(traced(asyncio.wait_for(asyncio.shield(job.sleep("nap", "30d")), 600)), job.step("a", int))

    def in_own_loop(job: Job) -> None:
        asyncio.run(sure(job))

    async def doubtful(job: Job) -> None:
        await next(asyncio.as_completed([job.sleep("nap", "30d")]))

    refs = [app.queue("jobs").task(timeout=2)(work).enqueue() for work in (sure, in_own_loop, doubtful)]
    assert lanemq.drain(app).dead == 0
    statuses = [app.client.request("GET", log_route(*ref._address[:3]).replace("/log", "/status")) for ref in refs]
    ends = [datetime.fromisoformat(each.get("nextDeliveryAt") or "2000-01-01").timestamp() for each in statuses]
    assert [end > time.time() + 86_400 for end in ends] == [True, True, False]
    assert min(ends) > time.time() + 600, "a doubtful job must not keep drain busy"
    assert [record.message for record in caplog.records if record.name == "asyncio"] == []


def test_a_call_that_was_never_awaited_fails_the_job(lanemq: LaneMQ, app: App) -> None:
    @app.queue("jobs").task
    async def work(job: Job, mistake: str) -> bool:
        traced(job.sleep("started", "1d"))
        traced(job.step("withdrawn", int)).cancel()
        if mistake == "late":
            traced(job.step(mistake, int))
        if mistake == "step":
            return bool(job.step(mistake, int))
        return bool(mistake == "wait" and job.wait_for(mistake, timeout="1d"))

    for mistake in ("none", "late", "step", "wait"):
        work.enqueue(mistake)
    drained = lanemq.drain(app)
    assert (drained.completed, drained.retried) == (1, 0)
    assert set(re.findall(r"(\w+) was never awaited", " ".join(drained.errors))) == {"late", "step", "wait"}


def test_the_copy_of_a_request_can_be_parsed_and_has_no_secret(lanemq: LaneMQ, app: App) -> None:
    def call() -> None:
        headers, body = {"authorization": "Bearer secret"}, {"card": {"pin": "secret"}}
        request = httpx.Request("POST", "http://u:secret@a.test/b?key=secret", headers=headers, json=body)
        raise httpx.ConnectError("refused", request=request)

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> None:
        with pytest.raises(httpx.ConnectError) as caught:
            await job.step("call", call)
        request = caught.value.request
        assert json.loads(request.content)["card"]["pin"] and request.url.params["key"]
        assert request.headers["authorization"].split()[1]
        await job.sleep("nap", "1d")

    ref = work.enqueue()
    assert lanemq.drain(app, skip_sleeps=True).completed == 1
    assert "secret" not in str(app.client.request("GET", log_route(*ref._address[:3])))


@pytest.mark.parametrize("mode", ["keep", "strict"])
@pytest.mark.parametrize("way", ["alone", "gather", "group"])
def test_a_repeated_step_need_not_be_followed_by_its_cleanup(lanemq: LaneMQ, app: App, mode: Any, way: str) -> None:
    flaky = Flaky("charge")

    def optional() -> None:
        raise ValueError

    @app.queue("jobs").task(retries=1, caught_errors=mode)
    async def work(job: Job) -> None:
        with contextlib.suppress(ValueError):
            await job.step("optional", optional)
        try:
            charge = job.step("charge", flaky.work, "charge")
            if way == "group":
                async with asyncio.TaskGroup() as group:
                    group.create_task(charge)
                    group.create_task(job.step("reserve", asyncio.sleep, 0.05))
            else:
                await asyncio.gather(charge, *([job.step("reserve", asyncio.sleep, 0.05)] if way == "gather" else []))
        except Exception:
            await job.step("notify", int)
            raise
        await flaky.attempt(job, "ship")
        await job.sleep("nap", "1d")

    work.enqueue()
    completed = lanemq.drain(app, skip_sleeps=True).completed
    assert (completed, "ship" in flaky.ran, flaky.repeated) == (1, True, ["charge"])


def test_a_replay_of_many_steps_looks_once_for_a_signal(
    lanemq: LaneMQ, app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each look reads every asyncio task."""
    looked_at = set()
    monkeypatch.setattr(step_runner, "may_signal", lambda task, _: looked_at.add(task))

    @app.queue("jobs").task
    async def work(job: Job) -> int:
        tasks = [asyncio.create_task(job.step(str(n), asyncio.sleep, 0.3)) for n in range(20)]
        await asyncio.sleep(0.05)
        count = len(looked_at)
        await asyncio.gather(*tasks)
        await job.sleep("nap", "1d")
        return count

    ref = work.enqueue()
    lanemq.drain(app, skip_sleeps=True)
    assert ref.result(0) < 20
