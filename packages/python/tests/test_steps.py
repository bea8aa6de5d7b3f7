"""Steps, sleeps, events and output. `test_children.py` has `gather`."""

import asyncio
import functools
import hashlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta

import pytest
from programs import stepping
from pydantic import BaseModel, SecretStr
from servers import Broker, beside, cli, free_port, until

from lanemq import (
    App,
    EventTimeout,
    Job,
    JobFailed,
    LaneError,
    Suspended,
    Worker,
)
from lanemq._steps.job_log import log_route
from lanemq._transport.transport import Transport
from lanemq.testing import LaneMQ

each_way = pytest.mark.parametrize("way", stepping.WAYS)


def calls(lanemq, *names):
    return [getattr(lanemq.client.get("calls", name), "value", 0) for name in names]


def entries(ref, kind):
    return ref._client.request("GET", f"{log_route(*ref._address[:3])}?kind={kind}")["entries"]


def chunks(ref):
    found = []
    for update in ref.output():
        found = ([] if update.reset else found) + update.chunks
    return found


@each_way
def test_a_job_resumes_after_failures_and_waits(lanemq, way):
    app, ref = stepping.app, stepping.everything[way].enqueue()
    drained = lanemq.drain(app)
    assert (drained.completed, drained.retried, drained.errors, ref.status().state) == (3, 2, [], "delayed")
    assert ref.send("approval", stepping.Review(at=datetime(2031, 1, 1, tzinfo=UTC)))
    assert not ref.send("approval", None)
    drained = lanemq.drain(app, skip_sleeps=True, skip_timeouts=True)
    assert (drained.completed, drained.retried, ref.result(60)) == (1, 0, 2031)
    assert calls(lanemq, "review", "pair", "draft", "square") == [1, 1, 2, 3]
    assert [(each.reset, each.chunks) for each in ref.output()] == [(False, ["title", "draft 2", "timed out"])]
    assert not ref.send("other")


@each_way
def test_a_task_cannot_swallow_its_suspension(lanemq, way):
    ref = stepping.swallow[way].enqueue()
    for _ in range(2):
        drained = lanemq.drain(stepping.app)
        assert (drained.completed, drained.retried, drained.dead) == (0, 0, 0)
        lanemq.client.request(
            "POST", f"/api/v1/consumer-groups/__QUEUE_MODE__/queues/jobs/partitions/{ref._address.partition}/try-now"
        )
    ref.send("go")
    lanemq.drain(stepping.app, skip_sleeps=True)
    assert (ref.result(60), calls(lanemq, "too early")) == ("rested", [0])


@each_way
def test_no_step_starts_after_a_cancellation(lanemq, way):
    ref = stepping.interrupted[way].enqueue()
    assert lanemq.drain(stepping.app).dead == 0
    assert (ref.status().state, calls(lanemq, "next")) == ("cancelled", [0])
    with pytest.raises(JobFailed, match="was cancelled"):
        chunks(ref)


@each_way
def test_output_is_stored_before_the_jobs_own_ack(lanemq, way):
    ref = stepping.own_ack[way].enqueue()
    lanemq.drain(stepping.app)
    assert (chunks(ref), ref.result(60)) == (["first", "second", "third"], "done")


def test_a_step_survives_the_crash_of_its_process(lanemq, real_children):
    ref = stepping.crash.enqueue()
    assert (lanemq.drain(stepping.app).retried, ref.result(60)) == (1, 1)


def test_values_follow_the_annotation_of_any_callable(lanemq, app):
    def day(n: int) -> "date":  # noqa: UP037
        return date(2030, 1, n)

    class Calendar:
        def __call__(self) -> date:
            return day(2)

        async def third(self) -> date:
            return day(3)

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> str:
        functions = [functools.partial(day, 1), Calendar(), Calendar().third, lambda: Calendar().third()]
        values = [await job.step(str(index), function) for index, function in enumerate(functions)]
        assert values == [day(1), day(2), day(3), day(3)]
        assert await job.step("class", date, 2030, 1, day=4) == day(4)
        assert await job.step("names", dict, name=1, function=2) == {"name": 1, "function": 2}
        assert await job.step("thread", threading.get_ident) != threading.get_ident()
        await job.sleep("nap", "1h")
        assert job.step_key("é") == hashlib.sha256(f"{job._wire['id']}:é".encode()).hexdigest()[:32]
        return "same"

    ref = work.enqueue()
    assert lanemq.drain(app, skip_sleeps=True).errors == []
    assert ref.result(60) == "same"


def test_misuse_dead_letters_the_job_with_its_cause(lanemq, app):
    def text() -> str:
        return 7

    def socket() -> threading.Thread: ...

    async def twice(job):
        await job.step("a", int)
        await job.sleep("a", 0)

    async def inside(job):
        await job.sleep("b", 1)

    async def fill(job):
        for n in range(70):
            await job.step(str(n), lambda: "x" * 1_000_000)

    async def event(job):
        app.job(job.id).send("e", "seven")
        await job.wait_for("e", int, timeout=0)

    cases = {
        "1 to 200 bytes": lambda job: job.step("é" * 101, int),
        "'lanemq:x'": lambda job: job.sleep("lanemq:x", 1),
        "used twice": twice,
        "inside the step 'a'": lambda job: job.step("a", inside, job),
        "step 'text' cannot be stored": lambda job: job.step("text", text),
        "step 'nan' cannot be stored": lambda job: job.step("nan", lambda: float("nan")),
        "the limit is 1048576": lambda job: job.step("a", lambda: "x" * 2**20),
        "cannot be stored as JSON": lambda job: job.step("a", socket),
        "a log can have at most": fill,
        "the event 'e' does not fit": event,
        "EventTimeout": lambda job: job.wait_for("a", timeout=0),
        "time zone": lambda job: job.sleep("a", until=datetime(2030, 1, 1)),
        "needs a duration": lambda job: job.sleep("a", "soon"),
        "a chunk of output": lambda job: job.write(object()),
        "await job.step": lambda job: job.sync.step("a", int),
        "call job.sync.sleep": lambda job: asyncio.to_thread(job.sleep, "a", 1),
        "task.prepare": lambda job: job.gather("a", [1]),
        "its own lane": lambda job: app.job(job.id).aresult(),
        "cannot end first": lambda job: anext(aiter(app.job(job.id).output())),
    }

    @app.queue("jobs").task
    async def work(job: Job, case: str) -> None:
        await cases[case](job)

    refs = {case: work.enqueue(case) for case in cases}
    drained = lanemq.drain(app, concurrency=4, timeout=120)
    assert (drained.retried, drained.dead) == (0, len(cases))
    for case, ref in refs.items():
        assert case in ref.status().error.partition("\n")[0]


def test_a_failed_step_may_be_repeated_and_keeps_its_inner_steps(lanemq, app):
    ran = []

    @app.queue("jobs").task(retries=0)
    def work(job: Job) -> None:
        def outer() -> None:
            job.sync.step("inner", ran.append, "inner")
            job.write(len(ran))
            ran.append("outer")
            if len(ran) == 2:
                raise ConnectionError

        with pytest.raises(ConnectionError):
            job.sync.step("outer", outer)
        job.sync.step("outer", outer)

    ref = work.enqueue()
    assert lanemq.drain(app).errors == []
    assert (ran, chunks(ref)) == (["inner", "outer", "outer"], [2])


@pytest.mark.parametrize("how", ["gather", "group", "threads"])
def test_other_branches_go_on_until_they_wait_too(lanemq, app, how):
    ran, has_begun = [], threading.Event()

    def slow(name: str) -> None:
        time.sleep(0.05)
        ran.append(name)

    async def branch(job):
        await asyncio.gather(job.step("a", slow, "a"))
        await job.step("b", slow, "b")
        await job.sleep("nap", "1h")
        await job.step("c", slow, "c")

    async def in_loop(job: Job) -> None:
        if how == "gather":
            await asyncio.gather(job.wait_for("go", timeout="1d"), branch(job))
            return
        async with asyncio.TaskGroup() as group:
            group.create_task(job.wait_for("go", timeout="1d"))
            group.create_task(branch(job))

    def in_threads(job: Job) -> None:
        with ThreadPoolExecutor() as pool:
            pool.submit(job.sync.step, "a", lambda: has_begun.set() or slow("a"))
            has_begun.wait()
            job.sync.wait_for("go", timeout="1d")

    ref = app.queue("jobs").task(in_threads if how == "threads" else in_loop).enqueue()
    assert lanemq.drain(app).retried == 0
    assert ran == (["a"] if how == "threads" else ["a", "b"])
    assert lanemq.drain(app, skip_sleeps=True).completed == 0
    ref.send("go")
    assert lanemq.drain(app).completed == 1
    assert ran == (["a"] if how == "threads" else ["a", "b", "c"])


def test_a_running_step_is_stored_when_the_task_fails(lanemq, app):
    ran = []

    async def paid(name: str) -> None:
        await asyncio.sleep(0.05)
        ran.append(name)

    async def branch(job):
        await job.step("first", paid, "first")
        await job.step("second", paid, "second")

    async def fail() -> None:
        raise ConnectionError

    @app.queue("jobs").task(retries=1)
    async def work(job: Job) -> None:
        await asyncio.gather(branch(job), job.step("fail", fail))

    work.enqueue()
    assert "ConnectionError" in lanemq.drain(app).errors[0]
    assert ran.count("first") == 1


def test_a_step_that_was_cut_short_is_not_stored(lanemq, app):
    finished = []

    def partial(job: Job) -> str:
        return "partial" if job.attempt == 1 and until(lambda: job.cancelled) else "whole"

    def slow(job: Job) -> int:
        if job.attempt == 1:
            until(lambda: job._stop_reason)
        finished.append(job.attempt)
        return job.attempt

    @app.queue("jobs").task(timeout=0.2)
    def work(job: Job, checks: bool) -> str | int:
        return job.sync.step("a", partial if checks else slow, job)

    refs = [work.enqueue(True), work.enqueue(False)]
    lanemq.drain(app, concurrency=2)
    assert [ref.result(60) for ref in refs] == ["whole", *finished]


def test_a_deploy_may_change_the_steps_but_not_their_types(lanemq):
    def deploy(*steps):
        app = App()

        @app.queue("jobs").task
        async def work(job: Job) -> list:
            values = [await job.step(*step) for step in steps]
            await job.wait_for("go", timeout="1d")
            return values

        return app, work

    app, work = deploy(("a", lambda: "old"), ("removed", int))
    refs = [work.enqueue(), work.enqueue()]
    lanemq.drain(app)
    refs[0].send("go")
    lanemq.drain(deploy(("added", lambda: "new"), ("a", lambda: "new"))[0])
    assert refs[0].result(60) == ["new", "old"]
    refs[1].send("go")
    assert "step 'a' does not fit its type" in lanemq.drain(deploy(("a", int))[0]).errors[0]


def test_waits_end_by_the_brokers_clock_and_hold_only_their_lane(lanemq, app, caplog):
    seen = []

    @app.hook
    def watch(job):
        try:
            yield
        except Suspended:
            seen.append(job.data["args"]["n"])
            raise

    @app.queue("jobs").task(lane="{lane}", timeout="1m")
    async def work(job: Job, n: int, lane: str) -> float:
        if n == 1:
            # Each run names a later end, but the first one counts.
            await job.sleep("until", until=datetime.now(UTC) + timedelta(seconds=0.3))
            await job.sleep("past", until=datetime(2000, 1, 1, tzinfo=UTC))
            await job.wait_for("go", timeout="1h")
            with pytest.raises(EventTimeout):
                await job.wait_for("late", timeout=0.1)
            assert not await app.job(job.id).asend("late", 1)
        return time.time()

    def test():
        assert refs[3].result(60) and refs[0].result(60)
        until(lambda: "wait:go" in [entry["name"] for entry in entries(refs[1], "checkpoint")])
        assert not refs[2].status().final
        refs[1].send("go")
        assert began + 0.3 < refs[1].result(60) <= refs[2].result(60)

    began, worker = time.time(), Worker(app, concurrency=1)
    refs = app.enqueue_many([work.prepare(n, lane) for n, lane in enumerate("aaab")])
    beside([worker], test)
    assert set(seen) == {1}
    assert f'task="work",outcome="suspended"}} {len(seen)}\n' in worker.metrics()
    logged = [record.message for record in caplog.records if record.levelname != "INFO"]
    assert [text for text in logged if "event loop is blocked" not in text] == []


@pytest.mark.parametrize("timeout", ["1h", 0])
def test_an_event_between_the_check_and_the_wait_is_received(lanemq, app, timeout):
    @app.queue("jobs").task
    async def work(job: Job) -> int:
        # The run has read its log by now.
        await job.step("send", app.job(job.id).asend, "go", 7)
        return await job.wait_for("go", int, timeout=timeout)

    ref = work.enqueue()
    lanemq.drain(app)
    assert ref.result(0) == 7


def test_appends_share_requests_and_a_job_without_a_log_reads_none(lanemq, app, monkeypatch):
    paths, send = [], Transport.send
    monkeypatch.setattr(Transport, "send", lambda self, request: paths.append(request.path) or send(self, request))

    async def nothing() -> None: ...

    @app.queue("jobs").task
    async def work(job: Job) -> None:
        await asyncio.gather(*(job.step(str(n), nothing) for n in range(100)))

    app.enqueue_many(work.prepare() for _ in range(20))
    assert lanemq.drain(app, concurrency=20).completed == 20
    assert {path for path in paths if "/log" in path} == {"/api/v1/log"}
    assert paths.count("/api/v1/log") < 200


def test_a_step_and_a_reader_outlast_an_outage(own, tmp_path):
    port, ran, is_down = free_port(), [], threading.Event()
    broker = own(Broker(tmp_path, port=port))
    app = App(broker.url, retry_for=0.1)

    @app.queue("jobs").task(retries=0)
    def work(job: Job) -> None:
        job.write("before")
        job.sync.step("paid", lambda: is_down.wait(60) and ran.append(job.write("during")))

    def test():
        updates = iter(work.enqueue().output())
        assert next(updates).chunks == ["before"]
        broker.kill()
        is_down.set()
        own(Broker(tmp_path, port=port))
        assert [update.chunks for update in updates] == [["during"]]

    beside([Worker(app)], test)
    assert len(ran) == 1


def test_a_reader_learns_what_a_retry_makes_void(lanemq, app):
    may_go_on = threading.Semaphore(0)

    @app.queue("jobs").task(backoff=0.01)
    def work(job: Job) -> None:
        def draft() -> None:
            job.write(f"draft {job.attempt}")
            assert may_go_on.acquire(timeout=60)
            if job.attempt == 1:
                raise ConnectionError

        job.write("title")
        job.sync.step("draft", draft)

    async def read(ref):
        updates = []
        async for update in ref.output():
            updates.append(update)
            if update.chunks and update.chunks[-1].startswith("draft"):
                may_go_on.release()
        return updates

    ref = work.enqueue()
    updates = beside([Worker(app)], lambda: asyncio.run(read(ref)))
    [reset] = [index for index, update in enumerate(updates) if update.reset]
    assert [chunk for update in updates[:reset] for chunk in update.chunks] == ["title", "draft 1"]
    assert [chunk for update in updates[reset:] for chunk in update.chunks] == ["title", "draft 2"] == chunks(ref)


@pytest.mark.parametrize("second", [[1, 2, 3], [1, 2, 3, 4], [1, 5], [1], [True, 2], []])
def test_chunks_outside_steps_are_those_of_the_last_run(lanemq, app, second):
    jobs = []

    @app.queue("jobs").task
    async def work(job: Job) -> None:
        jobs.append(job)
        if job.attempt > 1:
            jobs[0].write("after the end")
        for chunk in [1, 2, 3] if job.attempt == 1 else second:
            job.write(chunk)
        assert job.attempt > 1

    ref = work.enqueue()
    lanemq.drain(app)
    assert repr(chunks(ref)) == repr(second)
    assert any("keep" in entry["value"] for entry in entries(ref, "output")) == (second[:3] != [1, 2, 3])


def test_much_output_arrives_in_order_and_its_buffer_is_bounded(lanemq, app, monkeypatch):
    @app.queue("jobs").task(retries=0)
    async def work(job: Job, size: int) -> None:
        chunk = {"text": "x" * size}
        for n in range(2000):
            chunk["n"] = n
            job.write(chunk)

    ref = work.enqueue(1000)
    lanemq.drain(app)
    assert [chunk["n"] for chunk in chunks(ref)] == list(range(2000))
    assert len(entries(ref, "output")) < 200
    monkeypatch.setattr("lanemq._steps.output_writer._UNSENT_BYTES_MAX", 500)
    work.enqueue(1000)
    assert "BufferError" in lanemq.drain(app).errors[0]


def test_an_event_and_a_reader_wait_for_the_outbox(lanemq, app):
    @app.queue("jobs").task
    async def work(job: Job) -> None:
        job.write(await job.wait_for("go", timeout="1h"))

    job = work.prepare()
    with pytest.raises(LaneError, match="404"):
        job.ref.send("go")
    with pytest.raises(ValueError, match="lanemq:"):
        job.ref.send("lanemq:go")
    job.ref._address = job.ref._address._replace(outbox_until=int(time.time()) + 600)
    with ThreadPoolExecutor() as pool:
        read, sent = pool.submit(chunks, job.ref), pool.submit(job.ref.send, "go", 7)
        time.sleep(0.1)
        app.enqueue_many([job])
        assert sent.result()
        lanemq.drain(app)
        assert read.result() == [7]


def test_a_token_for_reading_sees_only_the_output(own, tmp_path):
    broker = own(Broker(tmp_path, "--auth", "tokens"))
    app = App(broker.url, token=cli("token", "create", "--data", tmp_path, "--role", "admin"))

    @app.queue("jobs").task
    async def work(job: Job) -> None:
        job.write(len(await job.step("secret", str, "password")))

    ref = work.enqueue()
    beside([Worker(app)], lambda: ref.result(60))
    browser = App(broker.url, token=cli("token", "create", "--data", tmp_path, "--grant", "read:jobs"))
    shown = browser.queue("jobs").job(*ref._address[1:3])
    assert chunks(shown) == [8]
    for refused in (lambda: entries(shown, "checkpoint"), lambda: shown.send("go")):
        with pytest.raises(LaneError, match="403"):
            refused()


def test_each_step_that_runs_is_a_span(lanemq, monkeypatch):
    from opentelemetry import trace
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "get_tracer", provider.get_tracer)
    monkeypatch.setattr("lanemq._steps.gather._POLL_SECONDS_MIN", 300)
    app = App(tracing=True)

    @app.queue("jobs").task
    def child() -> None: ...

    @app.queue("jobs").task
    async def work(job: Job) -> None:
        await job.step("split", lambda: trace.get_current_span().set_attribute("inside", True))
        await job.gather("children", [child.prepare()])

    work.enqueue()
    lanemq.drain(app)
    spans = exporter.get_finished_spans()
    [step] = [span for span in spans if span.name == "step split"]
    runs = [span for span in spans if span.name in ("process jobs work", "process jobs child")]
    assert (step.attributes, step.parent.span_id) == ({"lanemq.step": "split", "inside": True}, runs[0].context.span_id)
    assert len(runs) == 3 and len({span.context.trace_id for span in spans}) == 1
    assert all(span.status.is_ok and not span.events for span in spans)


class Patch(BaseModel, extra="forbid"):
    name: str | None = None
    note: str | None = None


def test_values_and_events_arrive_as_they_were_sent(lanemq, app):
    plain, seen = {"2": 2**70, "1": 1.0, "\0": [-0.0, 1e300]}, []

    def patch() -> list[Patch]:
        return [Patch(name=None)]

    @app.queue("jobs").task
    async def work(job: Job) -> None:
        patches = [*await job.step("patch", patch), await job.wait_for("patch event", Patch, timeout="1h")]
        values = [await job.step("plain", lambda: plain), await job.wait_for("plain event", timeout="1h")]
        seen.append(([each.model_dump(exclude_unset=True) for each in patches], repr(values)))
        await job.sleep("nap", "1h")

    ref = work.enqueue()
    assert ref.send("patch event", Patch(name=None)) and ref.send("plain event", plain)
    assert lanemq.drain(app, skip_sleeps=True).completed == 1
    assert seen == [([{"name": None}] * 2, repr([plain] * 2))] * 2


def test_a_secret_is_refused_rather_than_masked(lanemq, app):
    class Login(BaseModel):
        token: SecretStr

    @app.queue("jobs").task
    async def work(job: Job) -> None:
        await job.step("login", Login, token="key")

    ref = work.enqueue()
    with pytest.raises(ValueError, match="is a secret"):
        ref.send("login", Login(token="key"))
    [error] = lanemq.drain(app).errors
    assert "is a secret" in error


@pytest.mark.parametrize("how", ["gather", "threads"])
def test_a_wait_does_not_hide_the_failure_of_a_step_beside_it(lanemq, app, how, monkeypatch):
    monkeypatch.setattr("lanemq._steps.step_runner._UNWIND_SECONDS", 60)

    def send_mail() -> None:
        raise ConnectionError

    async def notify(job):
        try:
            await job.step("mail", send_mail)
        finally:
            await asyncio.sleep(0.01)

    async def in_loop(job: Job) -> None:
        await asyncio.gather(notify(job), job.wait_for("approval", timeout="3d"))

    def in_threads(job: Job) -> None:
        with ThreadPoolExecutor(1) as pool:
            calls = [
                pool.submit(job.sync.step, "mail", send_mail),
                pool.submit(job.sync.wait_for, "approval", timeout="3d"),
            ]
            for call in calls:
                call.result()

    app.queue("jobs").task(retries=1)(in_threads if how == "threads" else in_loop).enqueue()
    drained = lanemq.drain(app)
    assert (drained.retried, drained.dead) == (1, 1)


def test_a_step_that_was_given_up_writes_no_more(lanemq, app):
    has_begun, may_go_on, has_written = (threading.Event() for _ in range(3))

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> None:
        def slow() -> None:
            has_begun.set()
            may_go_on.wait(60)
            job.write("first try")
            has_written.set()

        first = asyncio.create_task(job.step("draft", slow))
        await asyncio.to_thread(has_begun.wait, 60)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(first, 0)
        may_go_on.set()
        await asyncio.to_thread(has_written.wait, 60)
        await job.step("draft", job.write, "second try")

    ref = work.enqueue()
    assert lanemq.drain(app).completed == 1
    assert chunks(ref) == ["second try"]


def test_a_wait_in_a_thread_of_a_step_keeps_the_slot_until_it_ends(lanemq, app, monkeypatch, caplog):
    monkeypatch.setattr("lanemq._steps.step_runner._HELD_UP_SECONDS", 0)

    @app.queue("jobs").task(retries=0)
    def work(job: Job) -> int:
        def outer() -> int:
            wait = pool.submit(job.sync.wait_for, "go", timeout="1h")
            until(lambda: "keeps its slot during the wait 'go'" in caplog.text)
            app.job(job.id).send("go", job.attempt)
            return wait.result()

        with ThreadPoolExecutor() as pool:
            return job.sync.step("outer", outer)

    ref = work.enqueue()
    assert (lanemq.drain(app).errors, ref.result(0)) == ([], 1)


def test_a_suspended_run_cannot_ack_its_job(lanemq, app):
    @app.queue("jobs").task
    def work(job: Job) -> None:
        try:
            job.sync.sleep("nap", "1h")
        finally:
            app.client.transaction().ack(job).commit()

    ref = work.enqueue()
    lanemq.drain(app)
    assert ref.status().state == "delayed"


@pytest.mark.parametrize("how", ["loop", "threads"])
def test_waits_end_while_a_step_that_needs_them_is_running(lanemq, app, how):
    jobs = app.queue("jobs")

    @jobs.task
    def child() -> str:
        return "child"

    def start_waits(calls, start):
        return [
            start(calls.sleep, "nap", 0.1),
            start(calls.wait_for, "go", timeout="1d"),
            start(calls.gather, "all", [child.prepare()]),
        ]

    async def in_loop(job: Job) -> list:
        async def use() -> list:
            await app.job(job.id).asend("go", "event")
            return await asyncio.gather(*waits)

        waits = start_waits(job, lambda call, *args, **kwargs: asyncio.create_task(call(*args, **kwargs)))
        return await job.step("use", use)

    def in_threads(job: Job) -> list:
        has_begun = threading.Event()

        def in_step(call, *args, **kwargs):
            has_begun.wait(60)
            return call(*args, **kwargs)

        def use() -> list:
            has_begun.set()
            app.job(job.id).send("go", "event")
            return [wait.result() for wait in waits]

        with ThreadPoolExecutor(3) as pool:
            waits = start_waits(job.sync, functools.partial(pool.submit, in_step))
            return job.sync.step("use", use)

    ref = jobs.task(retries=0, timeout=20)(in_loop if how == "loop" else in_threads).enqueue()
    assert lanemq.drain(app, concurrency=2).errors == []
    assert ref.result(60) == [None, "event", ["child"]]


def test_a_hook_cannot_turn_a_suspension_into_a_failure(lanemq, app):
    @app.hook
    def wrap(job):
        try:
            yield
        except BaseException as error:
            raise RuntimeError("wrapped") from error

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> None:
        await job.sleep("nap", "1h")

    ref = work.enqueue()
    assert (lanemq.drain(app).dead, ref.status().state) == (0, "delayed")


def test_a_step_in_a_hook_after_the_task_is_not_retried(lanemq, app):
    @app.hook
    def audit(job):
        yield
        job.sync.step("audit", lambda: None)

    @app.queue("jobs").task(retries=1)
    def work() -> None:
        pass

    work.enqueue()
    drained = lanemq.drain(app)
    assert (drained.retried, drained.dead) == (0, 1)
    assert "after the task has ended" in drained.errors[0]


def test_a_step_may_be_a_method_of_a_job_ref(lanemq: LaneMQ, app: App) -> None:
    """Its return annotation is a type parameter of the class."""

    @app.queue("jobs").task
    def count() -> int:
        return 7

    counted = count.enqueue()
    lanemq.drain(app)

    @app.queue("jobs").task
    async def double(job: Job) -> int:
        return 2 * await job.step("count", counted.aresult)

    doubled = double.enqueue()
    lanemq.drain(app)
    assert doubled.result(10) == 14


class Box[T]:
    @staticmethod
    def same(value) -> "T":  # noqa: UP037
        return value


def test_a_step_may_be_a_method_of_a_generic_class_with_string_annotations(lanemq, app):
    class Local[U]:
        def get(self) -> "list[U]":  # noqa: UP037
            return [1]

        @classmethod
        def make(cls) -> "U":  # noqa: UP037
            return 2

    class Derived(Local[int]):
        pass

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> list:
        calls = [(Derived().get,), (Derived.make,), (Box.same, 3)]
        return [await job.step(str(index), *call) for index, call in enumerate(calls)]

    ref = work.enqueue()
    assert lanemq.drain(app).errors == []
    assert ref.result(10) == [[1], 2, 3]
