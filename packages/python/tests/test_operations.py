"""What a worker needs to run for months: lanes without overlap, replacement, metrics, stopping and deploys."""

import asyncio
import importlib
import json
import os
import signal
import socket
import sys
import threading
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from datetime import date

import anyio.to_thread
import pytest
from asgiref.sync import sync_to_async
from prometheus_client.parser import text_string_to_metric_families
from servers import PROGRAMS, Broker, Process, beside, free_port, is_running, until

from lanemq import App, Job, JobFailed, RetryLater, Worker
from lanemq._worker.unknown_tasks import UnknownJobs


def metric(text, name, **labels):
    samples = [sample for family in text_string_to_metric_families(text) for sample in family.samples]
    [value] = [each.value for each in samples if each.name == f"lanemq_worker_{name}" and each.labels == labels]
    return value


@pytest.fixture
def program(lanemq, monkeypatch, tmp_path):
    monkeypatch.syspath_prepend(PROGRAMS)
    monkeypatch.setenv("EVENTS", str(tmp_path / "events"))
    (tmp_path / "events").touch()
    return importlib.import_module


# Lanes


async def in_own_pool(call):
    pool = ThreadPoolExecutor(1)
    try:
        await asyncio.get_running_loop().run_in_executor(pool, call)
    finally:
        pool.shutdown(wait=False)


async def behind_own_timeout(call):
    await asyncio.wait([task := asyncio.create_task(asyncio.to_thread(call))], timeout=0.02)
    task.cancel()
    await asyncio.wait([task])


async def beside_a_failure(call):
    await asyncio.gather(asyncio.to_thread(call), asyncio.to_thread(lambda: 1 / 0))


HAND_OFFS = {
    "to_thread": asyncio.to_thread,
    "own pool": in_own_pool,
    "sync_to_async": lambda call: sync_to_async(call, thread_sensitive=False)(),
    "anyio": anyio.to_thread.run_sync,
    "own timeout": behind_own_timeout,
    "gather": beside_a_failure,
}


@pytest.mark.parametrize("options", [{}, {"run_in": "thread"}], ids=["loop", "thread"])
def test_a_lane_waits_for_the_threads_of_a_coroutine(lanemq, app, options):
    writes, begun = {name: [] for name in HAND_OFFS}, set()

    @app.queue("docs").task(lane="{how}", timeout=0.2, retries=0, **options)
    async def write(how: str, n: int):
        def slow():
            begun.add(how)
            time.sleep(0.7)
            writes[how].append(n)

        await HAND_OFFS[how](slow) if n == 1 else writes[how].append(n)

    app.enqueue_many(write.prepare(how, n) for n in (1, 2) for how in HAND_OFFS)
    lanemq.drain(app, concurrency=10)
    # On a busy machine, a call may be cancelled before its thread begins it.
    assert begun
    assert writes == {name: [1, 2] if name in begun else [2] for name in HAND_OFFS}


@pytest.mark.parametrize("options", [{}, {"run_in": "thread"}], ids=["loop", "thread"])
def test_a_failed_job_ends_the_coroutines_that_gather_has_left_running(lanemq, app, options):
    events = {"error": [], "timeout": []}

    @app.queue("docs").task(lane="{how}", timeout=0.5, retries=0, **options)
    async def write(how: str, n: int):
        async def sibling():
            try:
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(0.2)
                events[how].append("sibling")

        async def nested():
            await asyncio.gather(sibling(), asyncio.Event().wait())

        async def first():
            await asyncio.sleep(0.01 if how == "error" else 60)
            raise ConnectionError

        if n == 1:
            await asyncio.gather(first(), asyncio.create_task(nested()))
        events[how].append("next job")

    app.enqueue_many(write.prepare(how, n) for n in (1, 2) for how in events)
    assert lanemq.drain(app, concurrency=2).dead == 2
    assert events == {how: ["sibling", "next job"] for how in events}


def test_a_failed_job_leaves_its_background_tasks_and_shared_ones_running(lanemq, app):
    started = []

    async def maintain_pool():
        await asyncio.gather(asyncio.Event().wait(), asyncio.Event().wait())

    async def fail():
        await asyncio.sleep(0.01)
        raise ConnectionError

    @app.queue("docs").task(retries=0)
    async def connect():
        started.append(asyncio.create_task(maintain_pool()))
        await asyncio.gather(started[0], fail())

    async def main():
        started.append(asyncio.create_task(asyncio.Event().wait()))
        await connect.aenqueue()
        assert (await lanemq.adrain(app)).dead == 1
        assert [task.done() for task in started] == [False, False]

    asyncio.run(main())


@pytest.mark.parametrize("wait", [lambda task: task, asyncio.shield, asyncio.gather], ids=["await", "shield", "gather"])
def test_a_failed_job_does_not_cancel_a_task_that_another_job_waits_for(lanemq, app, wait):
    queue, loads, is_shared = app.queue("docs"), [], asyncio.Event()

    async def fail():
        await is_shared.wait()
        raise ConnectionError

    @queue.task(retries=0)
    async def first():
        loads.append(asyncio.create_task(has_failed.wait()))
        await second.aenqueue()
        try:
            await asyncio.gather(loads[0], fail())
        finally:
            asyncio.get_running_loop().call_soon(has_failed.set)

    @queue.task(retries=0)
    async def second():
        is_shared.set()
        await wait(loads[0])

    has_failed = asyncio.Event()
    first.enqueue()
    drained = lanemq.drain(app, concurrency=2)
    assert (drained.completed, drained.dead) == (1, 1)


def test_a_failed_job_ends_a_coroutine_that_was_handling_its_own_timeout(lanemq, app):
    is_expiring = asyncio.Event()

    async def poll():
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                try:
                    await asyncio.Event().wait()
                finally:
                    is_expiring.set()
                    await asyncio.sleep(0.05)
        await asyncio.sleep(600)

    async def fail():
        await is_expiring.wait()
        raise ConnectionError

    @app.queue("docs").task(retries=0)
    async def both():
        await asyncio.gather(poll(), fail())

    both.enqueue()
    assert lanemq.drain(app).dead == 1


def test_a_thread_that_is_meant_to_outlive_a_successful_job_does_not_hold_it(lanemq, app):
    release = threading.Event()

    @app.queue("docs").task
    async def start_listener():
        asyncio.get_running_loop().run_in_executor(None, release.wait)

    def test():
        try:
            start_listener.enqueue().result(60)
        finally:
            release.set()

    beside([Worker(app)], test)


# Child processes


def test_a_child_is_replaced_after_its_jobs_or_above_its_memory(program, tmp_path, monkeypatch):
    monkeypatch.setattr("lanemq._worker.processes._EXIT_SECONDS", 60)
    tasks = program("children")
    jobs = [tasks.grow.enqueue(mebibytes) for mebibytes in (0, 0, 0, 200, 0)]
    worker = Worker(tasks.app, max_tasks_per_child=3, max_memory_per_child="190MiB")
    a, b, c, d, e = beside([worker], lambda: [job.result(60) for job in jobs])
    assert a == b == c and len({c, d, e}) == 3
    until(lambda: not any(map(is_running, (c, d, e))))
    assert f"exit {a}" in (tmp_path / "events").read_text()
    assert [metric(worker.metrics(), "process_exits_total", reason=why) for why in ("max_tasks", "max_memory")] == [
        1,
        1,
    ]
    for bad in [{"max_tasks_per_child": 0}, {"max_memory_per_child": 200_000}, {"max_memory_per_child": "5 bananas"}]:
        with pytest.raises(ValueError, match="per_child"):
            Worker(tasks.app, **bad)


def test_a_child_that_freezes_while_it_is_idle_is_replaced_and_fails_no_job(program, monkeypatch):
    monkeypatch.setattr("lanemq._worker.processes._BEGIN_SECONDS", 0.3)
    tasks = program("children")

    def test():
        frozen = tasks.use_shared_connection.enqueue().result(60)
        os.kill(frozen, signal.SIGSTOP)
        job = tasks.grow.enqueue(0)
        assert job.result(30) != frozen
        assert not is_running(frozen)
        assert job.status().error is None

    beside([Worker(tasks.app, grace=0)], test)


def test_a_child_keeps_one_event_loop(lanemq, real_children, program):
    tasks = program("children")
    first, _, last = (tasks.use_shared_connection.enqueue(exits) for exits in (False, True, False))
    assert lanemq.drain(tasks.app).dead == 1
    assert first.result() == last.result()


def test_a_child_outlasts_what_its_earlier_jobs_left_behind(lanemq, real_children, program, tmp_path):
    tasks = program("children")
    tasks.leave_a_reporter.enqueue(True)
    second = tasks.leave_a_reporter.enqueue(False)
    tasks.close_own_loop.enqueue()
    tasks.fail_beside_a_thread.enqueue()
    drained = lanemq.drain(tasks.app)
    assert second.status().progress == "of the second job"
    assert (drained.completed, drained.dead) == (3, 1)
    assert "uploaded" in (tmp_path / "events").read_text()


def test_hooks_and_retry_on_see_every_failure_of_a_process(lanemq, real_children, program, tmp_path):
    tasks = program("children")
    for how in ("key", "value", "hang", "crash"):
        tasks.hang.enqueue() if how == "hang" else tasks.fail.enqueue(how)
    drained = lanemq.drain(tasks.app)
    assert (drained.completed, drained.retried, drained.dead) == (0, 1, 4)
    assert (tmp_path / "events").read_text().splitlines() == [
        *["fail KeyError('key')"] * 2,
        "fail ValueError('value')",
        "hang TimeoutError('the job ran for more than 0.5 s')",
        'fail ChildProcessError("the task\'s process exited with code 7")',
    ]
    tasks.crash_once.enqueue(str(tmp_path / "marker"))
    assert lanemq.drain(tasks.app).completed == 1


# Metrics and health


def test_metrics_count_each_outcome_and_health_fails_when_hung_threads_fill_the_slots(lanemq, app, monkeypatch):
    monkeypatch.setattr("lanemq._worker.worker._HUNG_SECONDS", 0.05)
    release, port, odd = threading.Event(), free_port(), 'a"b\\c\nd'
    hang = app.queue("docs").task(name="hang", timeout=0.05, retries=0)(lambda: release.wait())

    @app.queue("docs").task(name=odd, retries=1, backoff=0)
    def work(job: Job, fails: bool):
        if fails:
            raise RetryLater(0) if job.attempt == 1 else KeyError

    def get(path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            response = opener.open(f"http://127.0.0.1:{port}{path}")
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, response.read().decode()

    def test():
        work.enqueue(False).result(60)
        with pytest.raises(JobFailed):
            work.enqueue(True).result(60)
        text, labels = get("/metrics")[1], {"queue": "docs", "task": odd}
        outcomes = ("succeeded", "retry_later", "failed", "dead", "interrupted")
        assert [metric(text, "jobs_total", **labels, outcome=each) for each in outcomes] == [1, 1, 1, 1, 0]
        assert metric(text, "job_duration_seconds_bucket", **labels, le="+Inf") == 4
        labels["task"] = "hang"
        try:
            hang.enqueue()
            until(lambda: metric(get("/metrics")[1], "jobs_hung", **labels) == 1)
            assert get("/health")[0] == 200
            hang.enqueue()
            until(lambda: get("/health")[0] == 503)
            assert json.loads(get("/health")[1])["problem"] == "all its slots are held by hung jobs"
            text = get("/metrics")[1]
            assert (metric(text, "jobs_running", **labels), metric(text, "slots"), metric(text, "healthy")) == (2, 2, 0)
        finally:
            release.set()
        until(lambda: metric(get("/metrics")[1], "job_timeouts_total", **labels) == 2)
        assert get("/health")[0] == 200

    beside([Worker(app, concurrency=2, health_port=port)], test)


# Stopping


def start_worker(own, app, *flags, cwd=PROGRAMS):
    return own(Process([sys.executable, "-m", "lanemq", "worker", app, *flags], cwd=cwd))


def test_a_stop_dead_letters_no_job_that_has_one_delivery_and_no_retry(program, own):
    """A service manager signals the programs of a job too. The signal finds the main thread in native code."""
    tasks = program("stopping")
    worker = start_worker(own, "stopping", "--grace", "1")
    jobs = []
    for task in (tasks.run_program, tasks.wait, tasks.block_in_native_code):
        jobs.append(task.enqueue())
        until(lambda: jobs[-1].status().progress, worker.output)
    worker.signal(signal.SIGTERM)
    worker.wait_for("stopping;")
    os.kill(jobs[0].status().progress, signal.SIGTERM)
    assert worker.wait() == 1
    assert [(job.status().final, job.status().attempts) for job in jobs] == [(False, 0)] * 3


def test_a_second_signal_returns_the_running_jobs(program, own):
    job = program("stopping").wait.enqueue()
    worker = start_worker(own, "stopping", "--grace", "10m")
    until(lambda: job.status().progress, worker.output)
    worker.signal(signal.SIGTERM)
    worker.wait_for("stopping;")
    worker.signal(signal.SIGTERM)
    assert worker.wait() == 128 + signal.SIGTERM
    assert job.status().state in ("pending", "retrying")


def test_a_thread_that_a_task_left_behind_does_not_keep_the_process(program, own):
    code = "import lanemq._client.consumer as c, lanemq.__main__ as m; c._EXIT_SECONDS_MAX = 1; m.main()"
    worker = own(Process([sys.executable, "-c", code, "worker", "stopping", "--grace", "0"], cwd=PROGRAMS))
    program("stopping").leave_a_thread.enqueue().result(60)
    worker.signal(signal.SIGTERM)
    assert worker.wait() == 1


def test_acks_fit_a_broker_with_a_low_limit_on_requests(tmp_path, own):
    app = App(own(Broker(tmp_path / "data", "--max-body-bytes", "1KiB")).url)
    failures = []

    @app.queue("docs").task(retries=0)
    async def give(size: int) -> str:
        await asyncio.sleep(0.05)
        if size == 0:
            raise ValueError("x" * 3000)
        return "x" * size

    give.on_failure(failures.append)
    *small, large = [give.enqueue(size) for size in [500] * 10 + [5000]]
    failing = [give.enqueue(0) for _ in range(8)]

    def test():
        assert [len(job.result(60)) for job in small] == [500] * 10
        with pytest.raises(JobFailed, match="size of a request"):
            large.result(60)
        until(lambda: len(failures) == len(failing))
        assert all(each.error.startswith("ValueError: xxx") for each in failures)

    beside([Worker(app, concurrency=20)], test)


# Deploys


def test_old_workers_leave_alone_a_job_that_a_canary_keeps_deferring():
    def deliver(attempt, now):
        wire = {"data": {"task": "new"}, "partition": "a", "partitionId": "1", "offset": 0, "transactionId": "a"}
        return unknown.decide(Job("docs", wire | {"deliveryAttempt": attempt}, print), now, may_dead_letter=True)

    # For a day, the canary gets every tenth delivery.
    unknown = UnknownJobs(900)
    acks = [deliver(1 + n // 10, 5 * n) for n in range(17_280)]
    assert {(ack.status, ack.is_unhandled) for ack in acks} == {("retry", True)}
    # A pause of the queue is no wait. Once the canary has gone, the job is dead-lettered after 15 minutes.
    assert [deliver(5000, at).status for at in (90_000, 92_000)] == ["retry", "retry"]
    assert [deliver(5001, 93_000 + 5 * n).status for n in range(181)] == ["retry"] * 180 + ["dlq"]


def test_only_workers_that_know_a_task_use_its_deliveries(lanemq, app):
    app.queue("docs", options={"maxDeliveries": 3}).task(name="old")(lambda: None)
    canary = App()

    @canary.queue("docs").task
    def new(job: Job) -> int:
        if job.attempt < 3:
            raise RetryLater(0)
        return job.attempt

    job, old = new.enqueue(), Worker(app)
    old._unknown_jobs._delay = 0.01
    beside([old], lambda: until(lambda: metric(old.metrics(), "unknown_jobs_total", queue="docs") > 5))
    assert beside([Worker(canary)], lambda: job.result(60)) == 3


def test_reload_follows_edits_and_outlasts_a_syntax_error(lanemq, app, own, tmp_path):
    def edit(result):
        source = "import lanemq\napp = lanemq.App()\napp.queue('docs').task(name='version')(lambda: %s)\n"
        (tmp_path / "edited.py").write_text(source % result)

    version = app.queue("docs").task(name="version")(lambda: None)
    edit("1")
    worker = start_worker(own, "edited", "--reload", cwd=tmp_path)
    assert version.enqueue().result(60) == 1
    edit("((")
    worker.wait_for("(?s)SyntaxError.*waits for a file")
    edit("222")
    assert version.enqueue().result(60) == 222
    worker.signal(signal.SIGINT)
    assert worker.wait() == 0


# Declarations without handlers


def test_a_declared_task_runs_only_where_it_has_a_handler(lanemq):
    def declare(app):
        @app.queue("docs").declare(account="{customer}", retries=5)
        def extract(customer: str, day: date, pages: int = 3) -> date: ...

        return extract

    web, worker = App(), App()
    job = declare(web).enqueue("acme", date(2030, 1, 2))
    with pytest.raises(ValueError, match="no tasks"):
        Worker(web)
    with pytest.raises(TypeError, match="only declared"):
        web.queues["docs"].tasks["extract"]("acme", date.today())
    extract = declare(worker)

    @extract.handler(retry_on=ConnectionError)
    async def run(job, customer, day, pages):
        if job.attempt == 1:
            raise ConnectionError
        return day.replace(day=pages) if job.account == customer else None

    assert lanemq.drain(worker).retried == 1
    assert job.result() == date(2030, 1, 3)
    with pytest.raises(ValueError, match="already has a handler"):
        extract.handler(lambda customer, day, pages: day)
    with pytest.raises(TypeError, match="unknown option 'lane'"):
        extract.handler(lane="{day}")
    declare(mismatched := App()).handler(lambda customer, day: day)
    with pytest.raises(TypeError, match=r"cannot run.*pages"):
        Worker(mismatched)


def test_an_application_boots_twice_in_one_process(app):
    port = free_port()

    @app.queue("docs").declare
    def work() -> int: ...

    def ask(request):
        with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rb") as response:
            connection.sendall(request + b"\r\n\r\n")
            return response.read()

    def test():
        result = work.enqueue().result(60)
        requests = [
            b"GET /health?a HTTP/1.0",
            b"GET /health HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: h2c",
            b"GET / HTTP/1.1",
            b"\x16\x03",
        ]
        assert [int(ask(each).split()[1]) for each in requests] == [200, 200, 404, 400]
        assert ask(b"HEAD /metrics HTTP/1.1").endswith(b"\r\n\r\n")
        return result

    def boot(number):
        work.handler(lambda: number)
        work.on_failure(lambda failure: number)
        return beside([Worker(app, health_port=port)], test)

    assert [boot(1), boot(2)] == [1, 2]
