"""What many workers, many queues and many waiting callers cost."""

import asyncio
import contextlib
import json
import math
import runpy
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from lanemq import App, JobFailed, LaneError, Worker
from lanemq._base.runtime import until
from lanemq._transport.transport import Request, Transport
from lanemq._values.encoding import path


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    routes: list[str] = []
    send = Transport.send

    async def record(self: Transport, request: Request) -> Any:
        routes.append(request.path.partition("?")[0].removeprefix("/api/v1/"))
        return await send(self, request)

    monkeypatch.setattr(Transport, "send", record)
    return routes


async def echo(n: int) -> int:
    return n


async def parked(app: App, count: int) -> None:
    while (await app.client.arequest("GET", "/api/v1/resources/tenant"))["use"]["parkedPolls"] != count:
        await asyncio.sleep(0.02)


@pytest.mark.parametrize("queues", [1, 30])
def test_an_idle_worker_sends_only_heartbeats_and_one_poll(
    app: App, sent: list[str], monkeypatch: pytest.MonkeyPatch, queues: int
) -> None:
    monkeypatch.setattr("lanemq._client.fetcher.Fetcher.long_poll_seconds", 0.5)
    for name in (
        "heartbeat._INTERVAL_SECONDS",
        "worker._CHILD_SWEEP_SECONDS",
        "failures._SWEEP_SECONDS",
        "failures._SWEEP_SECONDS_MIN",
    ):
        monkeypatch.setattr(f"lanemq._worker.{name}", 0.15)
    tasks = [app.queue(f"q{n}").task(echo) for n in range(queues)]
    for n, task in enumerate(tasks):
        task.on_failure(lambda _: None)
        app.queue(f"unserved{n}")

    def is_idle() -> bool:
        counts = Counter(sent[-10:])
        return counts.keys() == {"workers/heartbeat", "pop/queues"} and counts["pop/queues"] in (2, 3)

    async def main() -> None:
        async with Worker(app):
            await until(is_idle, math.inf)
            for n, task in enumerate(tasks):
                assert await (await task.aenqueue(n)).aresult() == n

    asyncio.run(main())


def test_a_worker_that_stops_ends_its_polls_while_a_job_runs(app: App, monkeypatch: pytest.MonkeyPatch) -> None:
    @app.queue("q").task
    async def hold() -> None:
        running.set()
        await release.wait()

    running, release = asyncio.Event(), asyncio.Event()

    async def main() -> None:
        async with Worker(app, grace=600) as worker:
            await hold.aenqueue()
            await running.wait()
            await parked(app, 1)
            worker.stop()
            await parked(app, 0)
            release.set()

    monkeypatch.setattr("lanemq._client.fetcher.Fetcher.long_poll_seconds", 3600)
    asyncio.run(main())


def test_the_steps_per_job_do_not_depend_on_the_number_of_queues(app: App, monkeypatch: pytest.MonkeyPatch) -> None:
    looks: Counter[str] = Counter()

    def look(source: object, name: str) -> Any:
        looks[name] += 1
        return object.__getattribute__(source, name)

    monkeypatch.setattr("lanemq._client.fetcher._Source.__getattribute__", look)
    refs = app.enqueue_many([app.queue(f"q{n}").task(echo).prepare(n) for n in range(300)])

    async def main() -> list[int]:
        async with Worker(app):
            return await asyncio.gather(*(ref.aresult() for ref in refs))

    assert asyncio.run(main()) == list(range(300))
    assert looks.total() < 300 * 300


def test_a_result_does_not_send_the_jobs_of_many_pending_ones_again(app: App, monkeypatch: pytest.MonkeyPatch) -> None:
    send, sizes = Transport.send, []

    async def record(self: Transport, request: Request) -> Any:
        if request.path == "/api/v1/messages/status":
            sizes.append(len(json.loads(request.body or "")["entries"]))
        return await send(self, request)

    task = app.queue("q").task(echo)
    refs = app.enqueue_many([task.using(delay=3600).prepare(n) for n in range(1900)])

    async def main() -> None:
        pending = [asyncio.create_task(ref.aresult()) for ref in refs]
        await parked(app, len(pending))
        monkeypatch.setattr(Transport, "send", record)
        async with Worker(app):
            # The pending jobs are also sent again when their own polls end, which can fall into a round.
            for _ in range(50):
                sizes.clear()
                for n in range(5):
                    assert await (await task.aenqueue(n)).aresult() == n
                if len(sizes) >= 5 and max(sizes) <= 32:
                    return
        pytest.fail(f"each round sent large batches, the last one {sizes}")

    asyncio.run(main())


def test_every_call_has_a_workload_in_the_growth_benchmark() -> None:
    benchmark = runpy.run_path(str(Path(__file__).parents[3] / "benchmarks/python/growth.py"))
    assert benchmark["uncovered"]() == set()


def test_three_idle_workers_share_a_burst(app: App) -> None:
    @app.queue("q").task
    async def hold() -> None:
        await release.wait()

    release = asyncio.Event()

    async def main() -> list[int]:
        async with contextlib.AsyncExitStack() as stack:
            workers = [await stack.enter_async_context(Worker(app)) for _ in range(3)]
            stack.callback(release.set)
            await until(lambda: workers[0].problem is None, math.inf)
            await parked(app, 3)
            await app.aenqueue_many([hold.prepare() for _ in range(9)])
            await until(lambda: sum(len(each._running) for each in workers) == 9, math.inf)
            return [len(each._running) for each in workers]

    assert asyncio.run(main()) == [3, 3, 3]


def test_results_share_a_few_connections(app: App, monkeypatch: pytest.MonkeyPatch) -> None:
    send, pending, counts = Transport.send, {}, []

    async def count(self: Transport, request: Request) -> Any:
        if "/status" in request.path:
            pending[id(request)] = request
            counts.append(len(pending))
        try:
            return await send(self, request)
        finally:
            pending.pop(id(request), None)

    monkeypatch.setattr(Transport, "send", count)
    task = app.queue("q").task(echo)
    refs = app.enqueue_many([task.prepare(n) for n in range(600)])

    async def main(threads: ThreadPoolExecutor) -> list[int]:
        blocking = [asyncio.wrap_future(threads.submit(ref.result)) for ref in refs[:20]]
        results = asyncio.gather(*blocking, *(ref.aresult() for ref in refs[20:]))
        await parked(app, 600)
        with pytest.raises(TimeoutError):
            refs[0].result(0.05)
        async with Worker(app):
            return await results

    with ThreadPoolExecutor(20) as threads:
        assert asyncio.run(main(threads)) == list(range(600))
    assert max(counts) <= 30


def test_a_broker_may_refuse_shared_requests(app: App, sent: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    send = Transport.send

    async def as_unknown(self: Transport, request: Request) -> Any:
        request.path = request.path.replace("pop/queues", "pop/other")
        request.body = request.body and request.body.replace(b'"waitMs"', b'"other"')
        return await send(self, request)

    monkeypatch.setattr(Transport, "send", as_unknown)
    monkeypatch.setattr("lanemq._client.fetcher.Fetcher.long_poll_seconds", 0.3)
    tasks = [app.queue(f"q{n}").task(echo) for n in range(3)]

    async def main() -> list[int]:
        async with Worker(app):
            await until(lambda: "pop/other" in sent, math.inf)
            refs = await app.aenqueue_many([tasks[n % 3].prepare(n) for n in range(30)])
            return await asyncio.gather(*(ref.aresult() for ref in refs))

    assert asyncio.run(main()) == list(range(30))


@pytest.mark.parametrize("cause", [LaneError("Not Found", "http_error", 404), ConnectionResetError()])
def test_a_gateway_may_block_shared_waits(app: App, monkeypatch: pytest.MonkeyPatch, cause: Exception) -> None:
    send = Transport.send

    async def through_gateway(self: Transport, request: Request) -> Any:
        if request.path == "/api/v1/messages/status":
            raise LaneError("no response", "network") from cause
        return await send(self, request)

    monkeypatch.setattr(Transport, "send", through_gateway)
    monkeypatch.setattr("lanemq._tasks.job_ref._FIRST_POLL_SECONDS", 0.1)
    monkeypatch.setattr("lanemq._tasks.job_ref._RESULT_POLL_SECONDS", 0.1)
    task = app.queue("q").task(echo)

    async def main() -> list[int]:
        async with Worker(app):
            refs = await app.aenqueue_many([task.prepare(n) for n in range(30)])
            return await asyncio.gather(*(ref.aresult() for ref in refs))

    assert asyncio.run(main()) == list(range(30))


@pytest.mark.parametrize("reason", ["hangs", "full"])
def test_a_result_leaves_a_batch_that_would_be_late(app: App, monkeypatch: pytest.MonkeyPatch, reason: str) -> None:
    task = app.queue("q").task(echo)
    refs = app.enqueue_many([task.prepare(n) for n in range(12)])
    row = app.client.request("GET", path("resources/queues/{}/partitions/{}/messages/{}/status", *refs[0]._address[:3]))
    row |= {"state": "completed", "final": True, "outcome": "succeeded", "result": 1}
    shared: list[str] = []
    results: list[int] = []

    async def respond(self: Transport, request: Request) -> Any:
        if request.path != "/api/v1/messages/status":
            return row
        shared.extend(entry["id"] for entry in json.loads(request.body or "")["entries"])
        await until(lambda: reason != "hangs" or bool(results), math.inf)
        return {"statuses": [row]}

    async def main() -> list[int]:
        return await asyncio.gather(*(ref.aresult(0.1 if reason == "hangs" else None) for ref in refs))

    with monkeypatch.context() as patch:
        patch.setattr(Transport, "send", respond)
        patch.setattr("lanemq._tasks.result_waits._OWN_POLLS_MAX", 0)
        patch.setattr("lanemq._tasks.result_waits._LEFT_SECONDS_MIN", 0)
        results += asyncio.run(main())
    assert results == [1] * 12
    assert reason == "hangs" or len(shared) == 12


def test_results_stop_sharing_if_only_the_broker_knows_of_a_short_retention(
    app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    task = app.queue("brief").task(echo)
    app.client.request("POST", "/api/v1/configure", {"queue": "brief", "options": {"forgetAfterSeconds": 59}})
    send, shared = Transport.send, []

    async def record(self: Transport, request: Request) -> Any:
        if request.wait:
            shared.append(request.path == "/api/v1/messages/status")
        return await send(self, request)

    ref = task.enqueue(1)
    ref.cancel()
    monkeypatch.setattr(Transport, "send", record)
    monkeypatch.setattr("lanemq._tasks.result_waits._OWN_POLLS_MAX", 0)
    for _ in range(3):
        with pytest.raises(JobFailed, match="was cancelled"):
            ref.result()
    assert shared == [True, False, False, False]
