"""A remote service that refuses calls, as in `rate-limited-apis.extended.test.ts`."""

import asyncio
import contextlib
import re
import time

import pytest
from servers import beside, until

from lanemq import App, Job, Limits, Pause, RetryLater, Worker


@pytest.mark.parametrize("scope", ["account", "queue"])
def test_a_block_costs_few_refused_calls(app, scope):
    refused = []

    @app.queue("mail").task
    def send(job: Job) -> None:
        time.sleep(0.005)
        if job.account == "50%":
            refused.append(job.id)
            raise RetryLater("1h", "the API has answered 429", pause=scope)

    blocked = app.enqueue_many(send.using(account="50%").prepare() for _ in range(600))

    def watch():
        until(lambda: refused and blocked[-1].status().pause)
        other = send.using(account="globex").enqueue()
        if scope == "account":
            other.result(60)
        time.sleep(0.5)
        return other.status().phase, blocked[-1].status().pause

    phase, pause = beside([Worker(app, concurrency=10), Worker(app, concurrency=10)], watch)
    assert len(refused) <= 40
    assert phase == ("succeeded" if scope == "account" else "queued")
    assert pause == Pause(scope, pause.until, "RetryLater", "the API has answered 429")
    assert round((pause.until.timestamp() - time.time()) / 3600) == 1


def test_a_pause_that_the_broker_refuses_is_named_in_the_error_of_the_job(app):
    @app.queue("mail").task
    def send() -> None:
        raise RetryLater("1h", "busy", pause="account")

    app.client.configure("mail", accountSeparator="")
    ref = send.using(account="a").enqueue()
    error = beside([Worker(app)], lambda: until(lambda: ref.status().error))
    assert re.fullmatch(r"RetryLater could not pause the account: .*has no accounts.*\nbusy", error)


def test_a_pause_without_a_delay_holds_a_backlog_for_about_a_second(app):
    starts = []

    @app.queue("mail").task(account="a")
    def send() -> None:
        starts.append(time.time())
        raise RetryLater(0, pause="account")

    app.enqueue_many(send.prepare() for _ in range(20))
    beside([Worker(app, concurrency=1)], lambda: until(lambda: len(starts) > 1))
    assert starts[1] - starts[0] >= 0.749


@pytest.mark.parametrize(("late", "is_group"), [(0, False), (0.05, False), (0, True)])
def test_the_pause_of_a_parallel_step_is_not_lost_to_the_delay_of_another(app, late, is_group):
    delays = RetryLater("5h", "not ready"), RetryLater("1h", "busy", pause="account")

    async def refused(error, seconds):
        if seconds:
            await asyncio.sleep(seconds)
        raise error

    @app.queue("mail").task(account="a")
    async def send(job: Job) -> None:
        if is_group:
            raise ExceptionGroup("", delays)
        await asyncio.gather(job.step("poll", refused, delays[0], 0), job.step("call", refused, delays[1], late))

    ref = send.enqueue()
    beside([Worker(app)], lambda: until(lambda: ref.status().error))
    pause = ref.status().pause
    assert (pause.reason, round((pause.until.timestamp() - time.time()) / 3600)) == ("busy", 1)


@pytest.mark.parametrize("is_nested", [False, True])
def test_the_pause_of_a_parallel_step_holds_if_another_step_has_failed(app, is_nested):
    async def refused(error, seconds):
        await asyncio.sleep(seconds)
        raise error

    @app.queue("mail").task(account="a")
    async def send(job: Job) -> None:
        async def both() -> None:
            busy = RetryLater("1h", "busy", pause="account")
            await asyncio.gather(job.step("first", refused, OSError(), 0), job.step("call", refused, busy, 0.05))

        await (job.step("outer", both) if is_nested else both())

    ref = send.enqueue()
    beside([Worker(app)], lambda: until(lambda: ref.status().error))
    assert ref.status().pause.reason == "busy"


def refuse():
    raise RetryLater("1h", "busy", pause="account")


def test_drain_skips_the_pause_of_a_step_whose_run_fails_otherwise(lanemq, app):
    @app.queue("mail").task(account="a")
    def send(job: Job) -> None:
        if job.attempt == 1:
            with contextlib.suppress(RetryLater):
                job.sync.step("call", refuse)
            raise OSError

    send.enqueue()
    assert lanemq.drain(app).completed == 1


def test_the_stored_error_of_a_step_begins_no_pause(app):
    @app.queue("mail").task(account="a", retries=0)
    def send(job: Job) -> None:
        with contextlib.suppress(RetryLater):
            job.sync.step("call", refuse)
        job.sync.step("fallback", lambda: None)
        job.sync.sleep("later", 0.2)
        raise OSError

    ref = send.enqueue()
    beside([Worker(app)], lambda: until(lambda: ref.status().phase == "failed"))
    assert (ref.status().error[:7], send.enqueue().status().pause) == ("OSError", None)


def test_the_pause_of_a_step_holds_if_the_run_then_times_out(app):
    @app.queue("mail").task(account="a", timeout=1)
    async def send(job: Job) -> None:
        await asyncio.gather(job.step("call", refuse), job.step("slow", asyncio.sleep, 60), return_exceptions=True)

    ref = send.enqueue()
    beside([Worker(app)], lambda: until(lambda: ref.status().error))
    assert ref.status().pause.reason == "busy"


def test_the_pause_of_a_task_group_in_a_step_begins_if_the_run_fails(app):
    async def call_in_group() -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(asyncio.to_thread(refuse))

    @app.queue("mail").task(account="a", timeout=1)
    async def send(job: Job) -> None:
        try:
            await job.step("call", call_in_group)
        finally:
            await asyncio.sleep(60)

    ref = send.enqueue()
    beside([Worker(app)], lambda: until(lambda: ref.status().error))
    assert "TimeoutError" in ref.status().error
    assert ref.status().pause is not None


def test_a_delay_that_a_parallel_branch_catches_does_not_replace_the_one_that_the_task_raises(app):
    async def refused(delay, reason, seconds):
        await asyncio.sleep(seconds)
        raise RetryLater(delay, reason)

    @app.queue("mail").task
    async def send(job: Job) -> None:
        extra = asyncio.gather(job.step("extra", refused, "9h", "caught", 0.05), return_exceptions=True)
        await asyncio.gather(job.step("poll", refused, "1h", "not ready", 0), extra)

    ref = send.enqueue()
    beside([Worker(app)], lambda: until(lambda: ref.status().error))
    assert ref.status().error.startswith("not ready")


def test_repeats_of_a_short_delay_back_off(app):
    times = []

    @app.queue("mail").task
    def send() -> None:
        times.append(time.monotonic())
        if len(times) < 8:
            raise RetryLater(0)

    ref = send.enqueue()
    beside([Worker(app)], lambda: ref.result(60))
    assert times[7] - times[6] >= 0.479


def test_a_mistaken_scope_is_refused_and_drain_skips_a_pause(lanemq, app):
    with pytest.raises(ValueError, match="'account' or 'queue'"):
        RetryLater(1, pause=True)

    @app.queue("mail").task
    def send(job: Job) -> None:
        if job.attempt == 1:
            raise RetryLater("1h", pause="queue")

    send.enqueue()
    assert lanemq.drain(app).completed == 1


def test_a_worker_that_overwrites_a_limit_logs_both_values(lanemq, caplog):
    app = App()
    app.queue("mail", limits=Limits(per_second=20, concurrency=3)).task(name="send")(lambda: None)
    lanemq.drain(app)
    app.client.configure("mail", maxPerSecond=5)
    lanemq.drain(app)
    lanemq.drain(app)
    assert caplog.messages == ["queue 'mail' had maxPerSecond=5, and this worker has set its declared maxPerSecond=20"]
