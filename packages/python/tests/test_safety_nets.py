"""What an operator relies on after a week in production. tests/tasks/safety-nets.test.ts has TypeScript's cases."""

import asyncio
import contextvars
import logging
import pickle
import subprocess
import sys
import time
import uuid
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


def test_a_job_finishes_if_the_application_gives_its_log_records_a_job_attribute(app, lanemq, caplog, monkeypatch):
    def record_with_job(*args, **kwargs):
        record = logging.LogRecord(*args, **kwargs)
        record.job = current_job()
        return record

    caplog.set_level(logging.INFO, "lanemq.jobs")
    monkeypatch.setattr(logging, "_logRecordFactory", record_with_job)
    ref = app.queue("jobs").task(name="work")(lambda: "done").enqueue()
    beside([Worker(app)], lambda: ref.result(10))
    assert [each.job["id"] for each in caplog.records if each.name == "lanemq.jobs"] == [ref.id]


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


def test_a_job_expires_after_retry_later_whatever_its_reason_says(app):
    @app.queue("jobs").task(expires=1)
    def work() -> None:
        raise RetryLater("1h", "interrupted: busy")

    def check():
        job = work.enqueue()
        until(lambda: job.status().phase == "expired")

    beside([Worker(app)], check)


def test_crashes_that_a_job_has_shared_with_others_do_not_end_it(app, lanemq, monkeypatch):
    queue = app.queue("jobs", lease=1, options={"retryDelay": 1, "retryPolicy": "backoff"})
    marks = []

    def note_mark(job_id):
        namespace = {"name": "lanemq-crashes", "queue": "jobs", "partition": "_:long"}
        get = {"op": "get", "ns": namespace, "key": job_id}
        marks.append(app.client.request("POST", "/api/v1/kv", {"operations": [get]})["results"][0]["found"])

    @queue.task
    def quick(job_id: str) -> None:
        note_mark(job_id)

    @queue.task(retries=0)
    def long(job: Job) -> None:
        note_mark(job._id)
        # The other job waits for a limited time, and a crash after its start proves nothing.
        worker._trials._trial.until = 0
        quick.enqueue(job._id).result(60)

    lanemq.drain(app)
    job = long.using(lane="long").enqueue()
    for _ in range(3):
        # A worker takes the job, and dies.
        until(lambda: (app.client.request("GET", "/api/v1/pop/queue/jobs") or {}).get("messages"))
    app.client.configure("jobs", leaseTime=60)
    worker = Worker(app)
    beside([worker], lambda: job.result(60))
    assert marks == [True, False]


def suspect_of(app, lanemq, function):
    """A job whose next run is a trial."""
    task = app.queue("jobs", lease=1, options={"retryDelay": 1, "retryPolicy": "backoff"}).task(function)
    lanemq.drain(app)
    job = task.using(lane="suspect").enqueue()
    for _ in range(2):
        until(lambda: (app.client.request("GET", "/api/v1/pop/queue/jobs") or {}).get("messages"))
    app.client.configure("jobs", leaseTime=60)
    return job


def test_a_job_that_waits_for_a_trial_does_not_start_after_the_stop(app, lanemq, monkeypatch):
    monkeypatch.setattr("lanemq._worker.crash_trials._HOLD_SECONDS", 600)
    runs = []

    @app.queue("other").task
    def other() -> None:
        runs.append("other")

    def suspect() -> None:
        runs.append("suspect")
        until(lambda: worker._is_stopping)

    def check():
        until(lambda: runs)
        other.enqueue()
        until(lambda: len(worker._running) == 2)

    suspect_of(app, lanemq, suspect)
    worker = Worker(app)
    beside([worker], check)
    assert runs == ["suspect"]


def test_a_job_that_keeps_coming_back_after_two_crashes_does_not_hold_its_worker_each_time(app, lanemq, monkeypatch):
    trials = []
    monkeypatch.setattr("lanemq._worker.crash_trials.monotonic", lambda: 8.0 if trials else 0.0)

    def suspect() -> None:
        trials.append(worker._trials._trial is not None)
        if len(trials) == 1:
            raise RetryLater(0.001)

    job = suspect_of(app, lanemq, suspect)
    worker = Worker(app)
    beside([worker], lambda: job.result(60))
    assert trials == [True, False]


def test_a_long_trial_of_one_job_does_not_cost_the_next_job_its_trial(app, lanemq, monkeypatch):
    trials = []
    monkeypatch.setattr("lanemq._worker.crash_trials.monotonic", lambda: 8.0 if trials else 0.0)

    @app.queue("jobs", lease=1, options={"retryDelay": 1, "retryPolicy": "backoff"}).task(max_crashes=2)
    def suspect() -> None:
        trials.append(worker._trials._trial is not None)

    lanemq.drain(app)
    jobs = [suspect.using(lane=lane).enqueue() for lane in "ab"]
    assert len(app.client.request("GET", "/api/v1/pop/queue/jobs?batch=2&partitions=2")["messages"]) == 2
    app.client.configure("jobs", leaseTime=60)
    worker = Worker(app)
    beside([worker], lambda: [job.result(60) for job in jobs])
    assert trials == [True, True]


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


def test_a_task_takes_over_the_jobs_failures_schedules_and_cron_job_of_its_former_names(app, lanemq):
    old, failures = App(), []

    @old.queue("jobs").declare(name="old")
    def before(fails: bool) -> str: ...

    old.queue("jobs").cron("0 0 1 1 *", name="old-cron")(lambda: None)
    beside([Worker(old)], lambda: None)
    passing, failing = before.enqueue(False), before.enqueue(True)
    for schedule in ("moved", "removed"):
        before.schedule(schedule, Every("1d"), False)
    queue = app.queue("jobs")

    @queue.task(former_names=["old"])
    def new(job: Job, fails: bool) -> str:
        if fails:
            raise DeadLetter("no")
        return job.task

    new.on_failure(lambda failure: failures.append(failure.id))
    queue.cron("0 0 1 1 *", name="new-cron", former_names=["old-cron"])(lambda: None)
    with pytest.raises(ValueError, match="already has a task 'old'"):
        queue.declare(name="old")(lambda: None)
    with pytest.raises(TypeError, match="must be a list"):
        queue.declare(name="other", former_names="older")(lambda: None)
    new.schedule("moved", Every("1d"), False)
    assert new.unschedule("removed")
    beside([Worker(app)], lambda: passing.result(60) and until(lambda: failures))
    assert (passing.result(), failures) == ("old", [failing.id])
    rows = app.client.request("GET", "/api/v1/timers/jobs")["rows"]
    assert sorted(row["timerKey"] for row in rows) == ["new-cron", "schedule:new:moved"]


def test_a_job_that_a_hook_enqueues_gets_the_account_of_the_running_job(lanemq):
    app, accounts = App(account=lambda: (job := current_job()) and job.account), []
    audit = app.queue("audit").declare(name="audit")(lambda: None)

    @app.hook
    def record(job):
        accounts.append(audit.enqueue().account)
        yield
        accounts.append(audit.enqueue().account)

    app.queue("jobs").task(name="work")(lambda: None).using(account="acme").enqueue()
    lanemq.drain(app)
    assert accounts == ["acme", "acme"]


def test_a_renamed_cron_job_stops_under_its_former_name_also_if_an_old_worker_was_the_last_to_start(app, lanemq):
    old = App()
    old.queue("jobs").cron("0 0 1 1 *", name="old")(lambda: None)
    app.queue("jobs").cron("0 0 1 1 *", name="new", former_names=["old"])(lambda: None)

    def check():
        beside([Worker(old)], lambda: None)
        until(lambda: [row["timerKey"] for row in app.client.request("GET", "/api/v1/timers/jobs")["rows"]] == ["new"])

    beside([Worker(app, unknown_task_wait=0)], check)


def test_a_task_takes_kwargs_and_a_uuid_needs_no_annotation(app, lanemq):
    queue, seen, row = app.queue("jobs"), [], uuid.uuid4()

    @queue.task(account="{customer}")
    def loose(job: Job, first, second: int = 2, **kwargs):
        seen.append((job.account, first, second, kwargs))

    @queue.task
    def typed(**counts: int):
        seen.append(counts)

    @queue.declare
    def split(n: int, **options): ...

    split.handler(lambda n, **options: seen.append((n, options)))
    extra = {"customer": "acme", "kwargs": (1, 2), "row": row, "at": datetime(2030, 1, 1, tzinfo=UTC)}
    loose.enqueue(row, **extra)
    typed.enqueue(a="1")
    split.enqueue(1, b=None)
    with pytest.raises(ValueError, match="valid integer"):
        typed.enqueue(a="one")
    with pytest.raises(TypeError, match="name of the Job parameter"):
        loose.enqueue(1, job=2, customer="acme")
    with pytest.raises(TypeError, match="missing a required argument"):
        loose.enqueue(customer="acme")
    assert lanemq.drain(app).completed == 3
    assert sorted(seen, key=str) == [("acme", row, 2, extra), (1, {"b": None}), {"a": 1}]


def test_django_tasks_take_a_name_and_an_account_under_every_backend(lanemq, tmp_path):
    (tmp_path / "customers.py").write_text("def current(): return 'from-settings'")
    program = """if True:
        import asyncio, django.conf, django.tasks, lanemq, pytest
        from lanemq.django import task, worker_app
        django.conf.settings.configure(TASKS={
            "default": {"BACKEND": "lanemq.django.Backend", "OPTIONS": {"account": "customers.current"}},
            "old": {"BACKEND": "lanemq.django.Backend"},
            "immediate": {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend"},
            "dummy": {"BACKEND": "django.tasks.backends.dummy.DummyBackend"},
        })
        django.setup()

        @django.tasks.task(name="ship", backend="old")
        def before(order): ...

        stored = before.enqueue(1).id
        del lanemq.django._declared["ship"]  # As after a deploy.

        @django.tasks.task(name="shop.ship", former_names=["ship"], takes_context=True)
        def ship(context, order):
            return [context.job.task, context.job.account, context.task_result.id]

        @task(account="{customer}")
        def bill(customer):
            return lanemq.current_job().account

        with pytest.raises(django.tasks.exceptions.InvalidTask, match="same name"):
            task(name="shop.ship")(bill.func)
        assert (ship.name, ship.using(priority=1).name, bill.name) == ("shop.ship", "shop.ship", "bill")
        ids = [stored, ship.enqueue(2).id, ship.using(account="{acme}").using(priority=1).enqueue(3).id]
        bills = [bill.enqueue("own").id, bill.using(account=7).enqueue("own").id]

        @task(name="double", retries=3, backend="immediate")
        def double(n):
            return 2 * n

        assert double.using(account="acme").enqueue(2).return_value == 4
        assert double.using(account="acme", backend="dummy").enqueue(2).args == [2]

        async def work():
            async with lanemq.Worker(worker_app()):
                for each in ids + bills:
                    await ship.job(each).aresult(60)

        asyncio.run(work())
        expected = [["ship", None], ["shop.ship", "from-settings"], ["shop.ship", "{acme}"]]
        for each, names in zip(ids, expected):
            result = ship.get_result(each)
            assert (result.id, result.return_value) == (each, [*names, each])
        assert [bill.get_result(each).return_value for each in bills] == ["own", "7"]
    """
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, cwd=tmp_path, check=False)
    assert ended.returncode == 0, ended.stderr
