"""A worker inside the application's own event loop."""

import asyncio
import re
import signal
import sys
import threading
import time
from datetime import datetime

import pytest
from servers import Process, beside, until

from lanemq import App, Job, JobFailed, Limits, Worker


def end_lease(lanemq, partition):
    route = f"/api/v1/consumer-groups/__QUEUE_MODE__/queues/docs/partitions/{partition}/try-now"
    lanemq.client.request("POST", route, {})


def test_lanes_stay_in_order_under_load_with_failures(lanemq, app):
    seen = {lane: [] for lane in range(40)}
    running = set()

    @app.queue("docs").task(lane="{lane}", backoff=0.001)
    async def step(job: Job, lane: int, n: int) -> int:
        assert lane not in running
        running.add(lane)
        await asyncio.sleep(0.001 if n % 7 == 0 else 0)
        running.remove(lane)
        if (lane + n) % 23 == 0 and job.attempt == 1:
            raise ConnectionError
        seen[lane].append(n)
        return n

    jobs = app.enqueue_many(step.prepare(lane, n) for n in range(50) for lane in seen)
    results = beside(
        [Worker(app, concurrency=8), Worker(app, concurrency=3)], lambda: [job.result(60) for job in jobs[-200:]]
    )
    assert results == [n for n in range(45, 50) for _ in seen]
    assert seen == {lane: list(range(50)) for lane in seen}


def test_it_leases_only_what_it_can_start_in_all_queues(lanemq, app):
    release = threading.Event()
    tasks = [app.queue(name).task(name="wait")(lambda slow: slow and release.wait()) for name in ("a", "b")]

    def test():
        for job in app.enqueue_many(tasks[0].prepare(False) for _ in range(100)):
            job.result(60)
        jobs = app.enqueue_many(task.prepare(True) for task in tasks for _ in range(10))
        try:
            until(lambda: sorted(job.status().state for job in jobs) == ["leased"] * 3 + ["pending"] * 17)
        finally:
            release.set()
        assert all(job.result(60) for job in jobs)

    beside([Worker(app, concurrency=3)], test)


@pytest.mark.parametrize(("failures", "nominal"), [(0, 100), (1, 200), (2, 300)])
def test_backoff_doubles_with_jitter_up_to_its_limit(lanemq, app, failures, nominal):
    @app.queue("docs").task(backoff="100s", max_backoff="300s", lane="{n}")
    async def fail(n: int):
        raise ValueError

    def delays():
        statuses = [
            request("GET", f"/api/v1/resources/queues/docs/partitions/_:{n}/messages/fail:key/status") for n in range(8)
        ]
        if all((each["state"], each["attempts"]) == ("retrying", failures + 1) for each in statuses):
            read = datetime.fromisoformat
            return [
                (read(each["nextDeliveryAt"]) - read(each["errors"][-1]["at"])).total_seconds() for each in statuses
            ]

    request = lanemq.client.request
    app.enqueue_many(fail.using(key="key").prepare(n) for n in range(8))
    for _ in range(failures):
        messages = request("GET", "/api/v1/pop/queue/docs?retryPolicy=backoff&each=true&partitions=8")["messages"]
        nacks = [{name: each[name] for name in ("transactionId", "partitionId", "leaseId")} for each in messages]
        request(
            "POST",
            "/api/v1/ack/batch",
            {"acknowledgments": [each | {"status": "failed", "delayMs": 0} for each in nacks]},
        )
    seconds = beside([Worker(app)], lambda: until(delays))
    assert all(nominal * 0.75 <= round(each) <= nominal for each in seconds)
    assert max(seconds) - min(seconds) > 1


def test_a_timeout_cancels_a_coroutine_and_the_dead_letter_shows_where(lanemq, app):
    @app.queue("docs").task(timeout=0.05, retries=1)
    async def hang():
        await asyncio.sleep(600)

    hang.enqueue()
    drained = lanemq.drain(app)
    assert (drained.retried, drained.dead) == (1, 1)
    assert re.match(r"(?s)TimeoutError: .*asyncio.sleep\(600\)", drained.errors[0])


@pytest.mark.parametrize("reason", ["timeout", "lease_lost"])
def test_a_thread_that_does_not_stop_keeps_its_lane(lanemq, app, reason):
    events, release = [], threading.Event()
    options = {"timeout": 0.1} if reason == "timeout" else {}

    @app.queue("docs", lease=2).task(lane="a", backoff=0, **options)
    def stubborn(job: Job):
        events.append("start")
        if len(events) == 1:
            until(lambda: job.cancelled)
            events.append("told")
            release.wait()
            events.append("end")

    def test():
        job = stubborn.enqueue()
        try:
            if reason == "lease_lost":
                until(lambda: events)
                end_lease(lanemq, "_:a")
            until(lambda: "told" in events and job.status().state == "leased")
            assert lanemq.client.request("GET", "/api/v1/pop/queue/docs?wait=true&timeout=2300") is None
        finally:
            release.set()
        job.result(60)

    beside([Worker(app)], test)
    assert events == ["start", "told", "end", "start"]


def test_progress_is_followed_by_id_and_brings_the_cancellation(lanemq, app):
    @app.queue("docs", lease=600).task
    async def count(job: Job):
        job.progress(float("nan"))
        job.progress("x" * 10_000)
        for n in range(100_000):
            job.progress({"n": n})
            await asyncio.sleep(0.005)

    async def main():
        job = await count.aenqueue()
        seen = []
        async with Worker(app):
            async for update in app.job(job.id).updates():
                if update.progress and not update.final:
                    seen.append(update.progress["n"])
                    if len(seen) == 2:
                        assert await job.acancel()
            assert update.state == "cancelled"
            with pytest.raises(JobFailed):
                await job.aresult()
        assert seen[0] < seen[1]
        assert not [task for task in asyncio.all_tasks() if task.get_name() == "count"]

    asyncio.run(main())


def test_an_unknown_task_waits_for_a_newer_worker(lanemq, app):
    app.queue("docs").task(name="old")(lambda: None)
    newer = App()
    new = newer.queue("docs").task(name="new", retries=0)(lambda: "done")
    job = new.enqueue()
    old = Worker(app, unknown_task_wait=2)
    beside([old], lambda: until(lambda: re.search("unknown_jobs_total.* [1-9]", old.metrics())))
    assert beside([Worker(newer)], lambda: job.result(60)) == "done"
    with pytest.raises(JobFailed, match="no worker knows the task 'new'"):
        beside([Worker(app, unknown_task_wait=0.2)], lambda: new.enqueue().result(60))


def test_a_cron_job_of_many_workers_fires_once(lanemq, app):
    keys = []

    @app.queue("docs").cron("* * * * * *", tz="Europe/Rome")
    async def tick(job: Job):
        keys.append(job.key)

    beside([Worker(app) for _ in range(3)], lambda: until(lambda: len(keys) >= 2))
    times = [int(key.rpartition("@")[2]) for key in keys]
    assert times == sorted(set(times))
    assert all(at % 1000 == 0 for at in times)
    assert lanemq.client.unschedule("docs", "tick")
    assert not lanemq.client.unschedule("docs", "tick")


def test_an_invalid_cron_expression_stops_the_worker(lanemq, app):
    app.queue("docs").cron("every day", name="tick")(lambda: None)
    with pytest.raises(Exception, match="cron"):
        asyncio.run(Worker(app).arun())


def test_cancelling_the_worker_lets_its_job_finish(lanemq, app):
    async def main():
        started, release = asyncio.Event(), asyncio.Event()

        @app.queue("docs").task
        async def wait() -> str:
            started.set()
            await release.wait()
            return "done"

        job = await wait.aenqueue()
        running = asyncio.create_task(Worker(app).arun())
        await started.wait()
        running.cancel()
        await asyncio.sleep(0.2)
        assert not running.done()
        release.set()
        await asyncio.wait([running])
        assert running.cancelled()
        assert await job.aresult(timeout=0) == "done"

    asyncio.run(main())


def test_an_event_loop_that_ends_returns_its_jobs_without_using_a_retry(lanemq, app):
    async def main():
        started = asyncio.Event()

        @app.queue("docs").task(retries=0)
        async def wait():
            started.set()
            await asyncio.sleep(600)

        forgotten = asyncio.create_task(Worker(app).arun())
        job = await wait.aenqueue()
        await started.wait()
        return job, forgotten

    job, _ = asyncio.run(main())
    assert job.status().state == "retrying"


def test_a_rate_limit_paces_the_jobs(app):
    task = app.queue("docs", limits=Limits(per_second=50)).task(name="task")(lambda: time.time())
    jobs = app.enqueue_many(task.prepare() for _ in range(30))
    times = beside([Worker(app)], lambda: [job.result(60) for job in jobs])
    assert max(times) - min(times) > 0.3


def test_a_queue_of_slow_jobs_leaves_slots_to_another_queue(lanemq, app):
    release = threading.Semaphore(0)
    slow = app.queue("slow").task(name="slow")(lambda: release.acquire())
    quick = app.queue("quick").task(name="quick")(lambda: None)

    def test():
        jobs = app.enqueue_many(slow.prepare() for _ in range(10))
        try:
            until(lambda: [job.status().state for job in jobs].count("leased") == 3)
            quick_jobs = app.enqueue_many(quick.prepare() for _ in range(30))
            # The worker returns what it cannot start, and stops prefetching.
            time.sleep(0.5)
            release.release()
            assert [job.result(10) for job in quick_jobs] == [None] * 30
        finally:
            release.release(10)

    beside([Worker(app, concurrency=3)], test)


def test_a_signal_during_the_import_ends_the_worker(tmp_path, own):
    """It starts with SIGTERM ignored, like the first process of a container, and the import stays in native code."""
    (tmp_path / "slow.py").write_text(
        "import hashlib, threading\n"
        "threading.Timer(0.2, print, ['importing'], {'flush': True}).start()\n"
        "hashlib.pbkdf2_hmac('sha512', b'', b'', 2**31 - 1)"
    )
    command = ["sh", "-c", 'trap "" TERM; exec "$0" -m lanemq worker slow:app', sys.executable]
    worker = own(Process(command, cwd=tmp_path))
    worker.wait_for("importing")
    worker.signal(signal.SIGTERM)
    assert worker.wait() == 0
