"""Which branch a job takes, and when it waits. `test_generated_steps.py` checks that no run changes a branch."""

import asyncio
import contextlib
import json
import subprocess
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from http import HTTPStatus
from multiprocessing.pool import ThreadPool
from types import SimpleNamespace
from typing import Any
from zoneinfo import ZoneInfo

import aiohttp
import pytest
from pydantic import TypeAdapter

from lanemq import DeadLetter, Job, RetryLater
from lanemq._steps.gather import Gather
from lanemq._transport.transport import Transport


@pytest.fixture
def enqueue(app):
    return lambda work: app.queue("jobs").task(retries=2)(work).enqueue()


def redrive(lanemq):
    for letter in lanemq.client.request("GET", "/api/v1/dlq?queue=jobs")["messages"]:
        route = f"/api/v1/messages/{letter['partitionId']}/{letter['transactionId']}/retry"
        lanemq.client.request("POST", route, {"toAllGroups": False})


async def race(*branches):
    tasks = list(map(asyncio.create_task, branches))
    [winner], _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    return tasks.index(winner)


def test_the_wait_that_ended_first_wins_and_no_other_suspends_the_job(lanemq, app, enqueue, caplog):
    winners = []

    async def work(job: Job) -> None:
        async def wait_for(names):
            for name in names:
                await job.wait_for(name, timeout="1d")

        unawaited = asyncio.create_task(job.sleep("nap", "1d"))
        winners.append(await race(wait_for("c"), wait_for("ab"), wait_for("d")))
        await asyncio.sleep(0.2)
        assert not unawaited.done()

    ref = enqueue(work)
    lanemq.drain(app)
    assert sorted((each["kind"], each["name"]) for each in ref.status().waits_for) == [
        ("event", name) for name in "acd"
    ]
    for name in "abc":
        ref.send(name)
    assert (lanemq.drain(app).completed, winners) == (1, [1])
    assert "never retrieved" not in caplog.text


def test_a_wait_suspends_the_job_once_it_is_awaited_and_its_duration_is_read_once(lanemq, app, enqueue):
    durations = ["1d", "invalid"]

    async def work(job: Job) -> None:
        nap = asyncio.create_task(job.sleep("nap", durations.pop(0)))
        await asyncio.sleep(0.1)
        assert await asyncio.gather(nap, return_exceptions=True) == [None]

    enqueue(work)
    assert (lanemq.drain(app, skip_sleeps=True).completed, durations) == (1, [])


def test_a_stored_step_does_not_overtake_a_branch_without_calls(lanemq, app, enqueue):
    winners = []

    async def work(job: Job) -> None:
        winners.append(await race(job.step("a", asyncio.sleep, 0, 1), asyncio.sleep(0)))
        winners.append(await race(job.step("b", asyncio.sleep, 0, 1), asyncio.sleep(0)))
        await job.sleep("nap", "1d")

    enqueue(work)
    assert (lanemq.drain(app, skip_sleeps=True).completed, winners) == (1, [1] * 4)


def test_a_step_that_has_timed_out_does_so_in_every_run(lanemq, app, enqueue):
    durations = [600, 0]

    async def slow() -> None:
        await asyncio.sleep(durations.pop(0))

    async def work(job: Job) -> None:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.1):
                await job.step("slow", slow)
        await job.sleep("nap", "1d")

    enqueue(work)
    assert (lanemq.drain(app, skip_sleeps=True).completed, durations) == (1, [0])


def test_caught_errors_come_back_with_their_classes_and_fields(lanemq, app, enqueue):
    class Declined(ConnectionError):
        def __init__(self, *, amount):
            self.amount, self.response = amount, SimpleNamespace(status=HTTPStatus(402), request="secret")

    def throw(error):
        raise error

    cases = [
        (lambda: throw(Declined(amount=Decimal("1.5"))), lambda error: (error.amount, error.response.status.name)),
        (lambda: throw(FileNotFoundError(2, "missing", "file")), lambda error: (error.errno, str(error))),
        (lambda: throw(subprocess.CalledProcessError(3, ["ls"], b"\xff")), lambda error: (str(error), error.stdout)),
        (lambda: throw(ExceptionGroup("all", [KeyError("a")])), repr),
        (lambda: json.loads("{"), lambda error: (str(error), error.pos)),
        (lambda: TypeAdapter(list[int]).validate_python(["x"]), lambda error: error.errors()[0]["loc"]),
    ]
    caught, seen = [], []

    def work(job: Job) -> None:
        for index, (fail, describe) in enumerate(cases):
            try:
                job.sync.step(str(index), fail if len(seen) < len(cases) else int)
            except Exception as error:
                caught.append(error)
                seen.append((type(error), describe(error)))
        job.sync.sleep("nap", "1d")

    enqueue(work)
    assert lanemq.drain(app, skip_sleeps=True).completed == 1
    assert seen[: len(cases)] == seen[len(cases) :]
    assert repr(caught[len(cases)].response.request) == "<not stored>"
    assert "secret" not in repr(caught[len(cases)].response)


def test_a_race_that_is_awaited_late_has_the_same_winner_in_every_run(lanemq, app, enqueue):
    bought = []

    async def work(job: Job) -> str:
        decided = asyncio.Event()

        async def slow() -> None:
            await decided.wait()
            await asyncio.sleep(1)

        a, b = asyncio.create_task(job.step("a", slow)), asyncio.create_task(job.step("b", int))
        await asyncio.sleep(0.2)
        done, _ = await asyncio.wait([a, b], return_when=asyncio.FIRST_COMPLETED)
        winner = "a" if a in done else "b"
        decided.set()
        await a
        await job.step(f"buy-{winner}", bought.append, winner)
        await job.sleep("nap", "1d")
        return winner

    ref = enqueue(work)
    lanemq.drain(app, skip_sleeps=True)
    assert (ref.result(0), bought) == ("b", ["b"])


@pytest.mark.parametrize(("how", "attempt"), [("same", 2), ("wrapped", 2), ("replaced", None)])
def test_a_step_is_retried_if_the_job_fails_over_its_caught_error(lanemq, app, enqueue, how, attempt):
    def work(job: Job) -> int:
        try:
            job.sync.step("a", lambda: 1 / (job.attempt - 1))
        except ZeroDivisionError as error:
            job.sync.step("notify", int)
            if how == "same":
                raise
            raise RuntimeError from (error if how == "wrapped" else None)
        return job.attempt

    ref = enqueue(work)
    assert (ref.result(0) if lanemq.drain(app).completed else None) == attempt


@pytest.mark.parametrize("cure", ["event", "type"])
def test_a_malformed_event_can_be_repaired(lanemq, app, enqueue, cure):
    kind = int

    async def work(job: Job) -> Any:
        value = await job.wait_for("go", kind, timeout="1d")
        await job.sleep("nap", "1d")
        return value

    ref = enqueue(work)
    assert ref.send("go", "one") and lanemq.drain(app).dead == 1
    if cure == "event":
        assert ref.send("go", 1)
    else:
        kind = str
    redrive(lanemq)
    lanemq.drain(app)
    assert not ref.send("go", 2)
    lanemq.drain(app, skip_sleeps=True)
    assert ref.result(0) == {"event": 1, "type": "one"}[cure]


def test_a_wait_inside_a_step_fails_the_job_although_it_is_caught(lanemq, app, enqueue):
    def agent(job) -> None:
        with contextlib.suppress(DeadLetter):
            job.sync.wait_for("approval", timeout="1d")

    def work(job: Job) -> None:
        with contextlib.suppress(DeadLetter):
            job.sync.step("agent", agent, job)

    enqueue(work)
    for _ in range(2):
        assert "inside the step 'agent'" in lanemq.drain(app).errors[0]
        redrive(lanemq)


def test_what_a_thread_or_another_task_writes_during_a_step_appears_once_after_a_wait(lanemq, app, enqueue):
    async def work(job: Job) -> None:
        async def branch() -> None:
            job.write("branch")

        # With the log read, a stored step returns before the branch has run.
        await job.step("load", int)
        beside = asyncio.create_task(branch())
        await job.step("a", asyncio.sleep, 0.01)
        await beside
        with ThreadPoolExecutor() as pool:
            await job.step("b", lambda: pool.submit(job.write, "thread").result())
        job.write("end")
        await job.sleep("nap", "1d")

    ref = enqueue(work)
    lanemq.drain(app, skip_sleeps=True)
    assert [update.chunks for update in ref.output()] == [["branch", "thread", "end"]]


def test_ten_times_the_waits_read_at_most_fifteen_times_the_bytes(lanemq, app, monkeypatch):
    sizes, send = [], Transport.send

    async def counting(self, request):
        response = await send(self, request)
        if "/log?" in request.path:
            sizes.append(len(json.dumps(response)))
        return response

    @app.queue("jobs").task
    async def work(job: Job, waits: int) -> int:
        turns = await job.step("turns", list)
        for n in range(waits):
            await job.step(f"send-{n}", app.job(job.id).asend, f"turn-{n}", "x" * 500)
            turns.append(await job.wait_for(f"turn-{n}", timeout="1d"))
        return len(turns)

    def bytes_of(waits):
        sizes.clear()
        ref = work.enqueue(waits)
        lanemq.drain(app, timeout="5m")
        assert ref.result(0) == waits <= len(sizes)
        return sum(sizes)

    monkeypatch.setattr(Transport, "send", counting)
    few = bytes_of(6)
    assert bytes_of(60) <= 15 * few
    # A log that exceeds the cache is not kept.
    monkeypatch.setattr("lanemq._steps.log_cache._BYTES_MAX", 1000)
    assert bytes_of(6) > 2 * few


def test_a_step_is_retried_after_a_retry_loop_that_has_given_up(lanemq, app, enqueue):
    def work(job: Job) -> int:
        for n in range(2):
            with contextlib.suppress(ZeroDivisionError):
                return job.sync.step(f"a-{n}", lambda: 1 / (job.attempt - 1) and job.attempt)
            job.sync.sleep(f"nap-{n}", 0)
        raise RuntimeError

    ref = enqueue(work)
    lanemq.drain(app)
    assert ref.result(0) == 2


def test_the_copy_of_an_error_keeps_its_headers_but_no_credentials(lanemq, app, enqueue):
    class Headers(dict):
        def __contains__(self, name):
            return super().__contains__(name.lower())

    def fail():
        raise RuntimeError(Headers({"retry-after": "7", "x-api-key": "s"}), {"password": "s"})

    def work(job: Job) -> Any:
        with pytest.raises(RuntimeError) as caught:
            job.sync.step("a", fail)
        job.sync.sleep("nap", "1d")
        headers, client = caught.value.args
        return [headers.get("Retry-After"), len(headers), client]

    ref = enqueue(work)
    lanemq.drain(app, skip_sleeps=True)
    assert ref.result(0) == ["7", 1, {}]


def test_a_wait_suspends_a_job_that_awaits_it_through_a_queue_or_a_future(lanemq, app):
    @app.queue("jobs").task
    async def work(job: Job, how: str) -> None:
        queue, future = asyncio.Queue(), asyncio.Future()

        async def produce() -> None:
            queue.put_nowait(await job.sleep("nap", "1d"))
            future.set_result(None)

        producer = asyncio.create_task(produce())
        await (future if how == "future" else asyncio.wait_for(queue.get(), 600))
        await producer

    for how in ("queue", "future"):
        work.enqueue(how)
    assert lanemq.drain(app, skip_sleeps=True).completed == 2


def test_a_job_polls_for_days_behind_a_caught_error_and_repeats_a_throttled_step(lanemq, app, enqueue, monkeypatch):
    monkeypatch.setattr("lanemq._steps.job_log.JobLog.now", lambda _: float("inf"))
    tries = []

    def work(job: Job) -> int:
        with contextlib.suppress(ZeroDivisionError):
            job.sync.step("optional", lambda: tries.append(1) or 1 / 0)
        job.sync.step("fallback", int)
        try:
            attempt = job.sync.step("throttled", lambda: job.attempt // (job.attempt > 12))
        except ZeroDivisionError:
            raise RetryLater(0) from None
        if job.attempt < 25:
            raise RetryLater(0)
        return attempt

    ref = enqueue(work)
    lanemq.drain(app)
    assert (ref.result(0), tries) == (13, [1])


@pytest.mark.parametrize("is_lost", [True, False])
def test_a_step_confirms_a_lease_that_may_have_ended(lanemq, app, enqueue, is_lost):
    attempts = []

    def work(job: Job) -> None:
        assert job._lease_end is not None
        if job.attempt == 1:
            # As after a freeze that the I/O thread has yet to notice.
            job._lease_end = lambda: 0
            if is_lost:
                place = {key: job._wire[key] for key in ("leaseId", "partitionId", "transactionId")}
                app.client.request("POST", "/api/v1/ack", place | {"status": "retry"})
        job.sync.step("ship", attempts.append, job.attempt)

    enqueue(work)
    lanemq.drain(app)
    assert attempts == [2 if is_lost else 1]


def test_the_result_of_a_jobs_own_ack_keeps_its_zone(lanemq, app):
    jobs, noon = app.queue("jobs"), datetime(2030, 1, 1, 12, tzinfo=ZoneInfo("Europe/Paris"))

    @jobs.task
    def child(job: Job) -> datetime:
        job.write("output")
        app.client.transaction().ack(job, noon).commit()

    @jobs.task
    def parent(job: Job) -> str:
        return repr(job.sync.gather("all", [child.prepare()])[0])

    alone, gathered = child.enqueue(), parent.enqueue()
    assert lanemq.drain(app).errors == []
    assert repr(alone.result(0)) == gathered.result(0) == repr(noon)


def test_an_except_block_reads_the_same_from_the_copy_of_an_error(lanemq, app, enqueue):
    url, seen = f"{lanemq.url}/api/v1/absent", []

    @dataclass(slots=True)
    class Refused(Exception):
        data: Any

    def refuse():
        raise Refused(data=[{1: {"a"}}, timedelta(3), list(range(150)), [[[[[["deep"]]]]]], "x" * 10_000 + "end"])

    import openai

    async def fetch():
        async with aiohttp.ClientSession(raise_for_status=True) as session:
            await session.get(url)

    def ask():
        with openai.OpenAI(base_url=url, api_key="unused") as client:
            client.models.list()

    def download():
        try:
            urllib.request.urlopen(url)
        except urllib.error.HTTPError as error:
            error.close()
            raise

    cases = {
        refuse: lambda error: (error.data[:-1], error.data[-1][-3:]),
        fetch: str,
        ask: lambda error: (error.response.json(), error.response.text, error.response.is_client_error),
        download: lambda error: error.headers["CONTENT-TYPE"],
        lambda: b"\xff".decode(): str,
    }

    async def work(job: Job) -> None:
        for index, (fail, read) in enumerate(cases.items()):
            try:
                await job.step(str(index), fail)
            except Exception as error:
                seen.append(read(error))
        await job.sleep("nap", "1d")

    enqueue(work)
    assert lanemq.drain(app, skip_sleeps=True).errors == []
    assert seen == 2 * seen[: len(cases)] and len(seen) == 2 * len(cases)


def test_a_job_that_raises_the_first_of_many_errors_is_told_how_to_repeat_them_all(lanemq, app, enqueue):
    divisor = 0

    def work(job: Job) -> None:
        errors = []
        for item in range(8):
            try:
                job.sync.step(str(item), lambda: 1 / divisor)
            except ZeroDivisionError as error:
                errors.append(error)
                job.sync.step(f"undo-{item}", int)
        if errors:
            raise ExceptionGroup("all", errors) if divisor else errors[0]

    enqueue(work)
    assert "raise an ExceptionGroup" in lanemq.drain(app).errors[0]
    divisor = 1
    redrive(lanemq)
    assert lanemq.drain(app).completed == 1


def test_a_job_that_polls_in_its_except_block_keeps_its_fallback(lanemq, app, enqueue):
    def work(job: Job) -> str:
        try:
            job.sync.step("charge", lambda: 1 / (job.attempt - 1))
        except ZeroDivisionError:
            job.sync.step("refund", int)
            if job.attempt < 3:
                raise RetryLater(0)  # noqa: B904
            return "refunded"
        return "charged"

    ref = enqueue(work)
    lanemq.drain(app)
    assert ref.result(0) == "refunded"


@pytest.mark.parametrize("is_in_step", [True, False])
def test_a_wait_in_a_pool_of_multiprocessing_is_refused(lanemq, app, enqueue, is_in_step):
    def work(job: Job) -> None:
        def nap() -> None:
            pool.apply(job.sync.sleep, ("nap", "1h"))

        return job.sync.step("outer", nap) if is_in_step else nap()

    with ThreadPool(1) as pool:
        enqueue(work)
        assert "from a ThreadPool of multiprocessing" in lanemq.drain(app).errors[0]


def test_the_task_and_its_executor_may_wait_beside_a_long_step(lanemq, app, enqueue):
    def work(job: Job) -> None:
        has_begun, may_end = threading.Event(), threading.Event()
        with ThreadPoolExecutor(2) as pool:
            pool.submit(job.sync.step, "long", lambda: has_begun.set() or may_end.wait(60))
            has_begun.wait()
            job.sync.sleep("own", 0.1)
            pool.submit(job.sync.sleep, "pooled", 0.1).result()
            may_end.set()

    enqueue(work)
    assert lanemq.drain(app).completed == 1


def test_a_parent_that_has_lost_its_lease_enqueues_no_child(lanemq, app, enqueue, monkeypatch):
    child, push = app.queue("jobs").task(name="child")(lambda: None), Gather._push

    def work(job: Job) -> None:
        async def after_freeze(*args):
            job._lease_end = lambda: 0
            place = {key: job._wire[key] for key in ("leaseId", "partitionId", "transactionId")}
            await app.client.arequest("POST", "/api/v1/ack", place | {"status": "dlq"})
            return await push(*args)

        monkeypatch.setattr(Gather, "_push", after_freeze)
        job.sync.gather("all", [child.prepare()])

    ref = enqueue(work)
    lanemq.drain(app)
    assert [job.id for job in app.queue("jobs").jobs()] == [ref.id]


def test_a_blocked_event_loop_does_not_change_the_winner_in_a_later_run(lanemq, app):
    winners = []

    @app.queue("docs").task
    async def race(job: Job) -> None:
        async def first():
            await asyncio.sleep(0.05)
            time.sleep(2.1 if winners else 0)
            await asyncio.sleep(0.05)
            return await job.step("a", asyncio.sleep, 0, "a")

        async def second():
            await asyncio.wait([branches[0]])
            return "b"

        await job.step("load", asyncio.sleep, 0)
        branches = [asyncio.create_task(first()), asyncio.ensure_future(job.step("b", second))]
        winners.append([await each for each in asyncio.as_completed(branches)])
        await job.sleep("nap", "1d")

    race.enqueue()
    assert lanemq.drain(app, skip_sleeps=True).errors == []
    assert winners == [["a", "b"]] * 2
