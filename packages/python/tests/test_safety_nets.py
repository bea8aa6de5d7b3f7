"""What an operator relies on after a week in production. tests/tasks/safety-nets.test.ts has TypeScript's cases."""

import asyncio
import contextvars
import logging
import pickle
import time
from datetime import UTC, datetime

import pytest
from servers import beside, free_port, until

from lanemq import App, DeadLetter, Every, Job, JobFailed, LaneError, RetryLater, Worker, current_job
from lanemq._tasks.job import running_job


def test_a_worker_logs_one_line_for_each_finished_job_without_its_arguments(app, caplog):
    caplog.set_level(logging.INFO, "lanemq.jobs")
    queue, account = app.queue("jobs"), 'a "b"\noutcome=x\u2028'

    @queue.task(backoff=0.001)
    def work(job: Job, does: str, pin: str) -> None:
        if does == "retry" and job.attempt == 1:
            raise ValueError("once")
        if does == "fail":
            raise DeadLetter("no")
        while does == "wait" and not job.cancelled:
            job.progress(1)
            time.sleep(0.01)

    @queue.declare
    def gone() -> None: ...

    refs = [work.using(account=account).enqueue(does, "hush") for does in ("retry", "fail", "wait")]
    refs.append(gone.enqueue())

    def records():
        return [each for each in caplog.records if each.name == "lanemq.jobs"]

    def check():
        until(lambda: refs[2].status().progress == 1)
        refs[2].cancel()
        until(lambda: len(records()) >= 4)

    beside([Worker(app, unknown_task_wait=0)], check)
    first, *others = (record for ref in refs for record in records() if record.job["id"] == ref.id)
    took, job_id = first.job.pop("duration_ms"), first.job.pop("id")
    assert first.job == {"queue": "jobs", "task": "work", "account": account, "outcome": "succeeded", "attempt": 2}
    names = r'queue=jobs task=work account="a \"b\"\noutcome=x\u2028"'
    assert first.getMessage() == f"job finished: outcome=succeeded {names} attempt=2 duration_ms={took} id={job_id}"
    outcomes = [(each.job["task"], each.job["outcome"]) for each in others]
    assert outcomes == [("work", "failed"), ("work", "cancelled"), ("gone", "failed")]
    assert "hush" not in caplog.text


def test_the_failure_handler_of_the_app_hears_of_every_failed_job(app, lanemq):
    queue, heard, own = app.queue("jobs"), [], []
    app.on_failure(lambda failure: heard.append(failure))
    with pytest.raises(ValueError, match="already has"):
        app.on_failure(lambda failure: None)

    @queue.task
    def work(n: int) -> None:
        raise DeadLetter("no")

    @queue.declare
    def gone(n: int) -> None: ...

    work.on_failure(lambda failure: own.append(failure.id))
    late = work.using(key="late", expires=datetime.fromtimestamp(1, UTC))
    refs = [work.using(account="acme").enqueue(1), gone.enqueue(2), late.enqueue(3)]
    app.client.push("jobs", "text", partition="_:plain")
    lanemq.drain(app)
    lanemq.drain(app)
    failures = {each.id: (each.task, each.account, each.args, each.error.partition("\n")[0]) for each in heard}
    assert [failures.pop(ref.id) for ref in refs] == [
        ("work", "acme", {"n": 1}, "lanemq.DeadLetter: no"),
        ("gone", None, {"n": 2}, "no worker knows the task 'gone'"),
        ("work", None, {"n": 3}, "the job has expired"),
    ]
    assert [(task, error[:9]) for task, _, _, error in failures.values()] == [("", "not a job")]
    assert (len(heard), own) == (4, [refs[0].id])


def test_max_crashes_counts_lost_leases_and_not_the_runs_that_ended_in_retry_later(app, lanemq):
    queue = app.queue("jobs", lease=1, options={"retryDelay": 1, "retryPolicy": "backoff"})

    def work(job: Job) -> str:
        if job.attempt < 4:
            raise RetryLater(0.1)
        return "done"

    with pytest.raises(ValueError, match="max_crashes"):
        queue.task(max_crashes=0)(work)
    tasks = [queue.task(name=f"limit-{limit}", max_crashes=limit, retries=0)(work) for limit in (1, 2)]
    lanemq.drain(app)
    once, twice = (task.enqueue() for task in tasks)
    # A worker takes both jobs, and dies.
    assert len(app.client.request("GET", "/api/v1/pop/queue/jobs?batch=2&partitions=2")["messages"]) == 2

    def check():
        with pytest.raises(JobFailed, match="its worker crashed or froze in 1 run, the limit of the task's max_cr"):
            once.result(60)
        assert twice.result(60) == "done"

    beside([Worker(app)], check)


def test_refused_connections_end_a_call_early_but_not_that_of_a_job(monkeypatch):
    clock = [0.0]

    async def sleep(_driver, seconds):
        clock[0] += seconds

    def waited(call) -> float:
        clock[0] = 0
        with pytest.raises(ConnectionError) as caught:
            call()
        error = pickle.loads(pickle.dumps(caught.value))
        assert isinstance(error, LaneError) and (error.code, error.outcome_unknown) == ("network", False)
        return clock[0]

    def declare(**options):
        return App(f"http://127.0.0.1:{free_port()}", **options).queue("jobs").declare(name="work")(lambda: None)

    def in_job():
        running_job.set(Job("jobs", {"partition": "_:a", "transactionId": "a"}, print))
        work.enqueue()

    monkeypatch.setattr("lanemq._transport.transport.monotonic", lambda: clock[0])
    monkeypatch.setattr("lanemq._base.drivers.BlockingDriver.sleep", sleep)
    work = declare()
    assert waited(work.enqueue) == waited(work.queue.counts) == pytest.approx(4.5)
    assert waited(declare(retry_for=30).enqueue) > 20
    assert waited(lambda: contextvars.Context().run(in_job)) > 20


def test_the_app_gives_the_account_of_each_job_that_names_none_and_current_job_the_running_job(lanemq):
    customer = contextvars.ContextVar("customer", default=None)
    app = App(account=lambda: job.account if (job := current_job()) else customer.get())
    queue = app.queue("jobs")

    @queue.task
    async def inner() -> str:
        return (await asyncio.to_thread(current_job)).id

    @queue.task
    def outer() -> str:
        return inner.enqueue().id

    declared = queue.task(name="declared", account="own")(lambda: None)
    cron = queue.cron("0 0 1 1 *", name="cron")(lambda: None)
    with customer.set("acme"):
        inner.schedule("daily", Every("1d"))
        refs = [outer.using(key="k").enqueue(), outer.find("k"), inner.prepare().ref]
        refs += [inner.using(account=7).enqueue(), declared.enqueue(), cron.enqueue()]
    refs.append(inner.enqueue())
    assert [ref.account for ref in refs] == ["acme", "acme", "acme", "7", "own", None, None]
    assert len(list(queue.schedules(account="acme"))) == 1
    with customer.set(object()), pytest.raises(ValueError, match="the account must be"):
        inner.enqueue()
    lanemq.drain(app)
    child = inner.job(refs[0].result())
    assert (child.account, child.result(), current_job()) == ("acme", child.id, None)
