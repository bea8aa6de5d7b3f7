"""The rows of docs/guides/from-celery.md. Each scenario runs on a Celery worker, and on a LaneMQ worker."""

import subprocess
import sys
import time
from contextvars import ContextVar
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from uuid import UUID

import pytest
from celery import Celery, beat, chord, current_task, signals
from celery.contrib.testing.worker import start_worker
from celery.exceptions import MaxRetriesExceededError, TaskRevokedError
from celery.schedules import crontab
from django.utils.datastructures import MultiValueDict
from servers import beside, until

from lanemq import App, Cron, Every, Job, JobFailed, LaneError, Limits, Retry, Worker

CALLS = []
ORDER = [datetime(2030, 1, 2, tzinfo=UTC), UUID(int=1), Decimal("1.50")]


def fail(kind):
    CALLS.append(kind)
    raise {"network": ConnectionError, "bug": KeyError}[kind]


def type_names(*values):
    return [type(value).__name__ for value in values]


@pytest.fixture(scope="module")
def celery():
    app = Celery(broker="memory://", backend="cache+memory://", fixups=[])
    app.conf.update(broker_transport_options={"polling_interval": 0.01}, worker_prefetch_multiplier=0)

    app.task(name="fail")(fail)
    app.task(name="fetch", autoretry_for=(ConnectionError,), max_retries=2, default_retry_delay=0)(fail)
    app.task(name="untyped")(type_names)

    @app.task(name="double")
    def double(n):
        return 2 * n

    @app.task(name="total")
    def total(numbers):
        return sum(numbers)

    @app.task(name="now")
    def now():
        return time.time()

    @app.task(name="current")
    def current():
        return current_task.request.id

    @app.task(name="describe", bind=True)
    def describe(self):
        return [self.request.id, self.request.headers["source"]]

    @app.task(name="poll", bind=True, max_retries=2)
    def poll(self):
        CALLS.append(self.request.retries)
        raise self.retry(countdown=0)

    @app.task(name="outlast", bind=True)
    def outlast(self):
        CALLS.append(self.request.retries)
        raise self.retry(eta=datetime.fromisoformat(self.request.expires) + timedelta(seconds=0.1))

    app.task(name="insist", autoretry_for=(ConnectionError,), default_retry_delay=0)(fail)

    app.task(name="limited", rate_limit="1/h")(fail)
    app.task(name="linger", autoretry_for=(ConnectionError,), default_retry_delay=3600)(fail)

    @app.task(name="errback")
    def errback(request, error, trace):
        CALLS.append(type(error))

    @app.task(name="echo")
    def echo(value):
        return value

    @app.task(name="forward", bind=True, acks_late=True, autoretry_for=(LaneError,), max_retries=None)
    def forward(self, n):
        moved = App().queue("default").declare(name="double")(lambda n: ...)
        CALLS.append(moved.using(key=self.request.id).enqueue(n))

    # The worker would otherwise replace the log handlers, which other tests use.
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(app.log, "setup", lambda *_, **__: None)
        with start_worker(app, perform_ping_check=False, shutdown_timeout=60):
            yield app


def get(result):
    return result.get(timeout=60, interval=0.01, propagate=False, disable_sync_subtasks=False)


@pytest.fixture
def queue(app):
    CALLS.clear()
    return app.queue("default")


@pytest.fixture
def run(app):
    return lambda ref: beside([Worker(app)], lambda: ref.result(60))


@pytest.fixture
def double(queue):
    return queue.task(name="double")(lambda n: 2 * n)


def test_a_result_is_read_by_id(celery, app, double, run):
    theirs, ours = celery.tasks["double"].delay(2), double.enqueue(2)
    assert get(celery.AsyncResult(theirs.id)) == run(app.job(ours.id)) == 4
    assert len(theirs.id) == 36 < len(ours.id)


def test_a_chosen_id_becomes_a_key(celery, double, run):
    assert get(celery.tasks["double"].apply_async([2], task_id="order-7")) == get(celery.AsyncResult("order-7")) == 4
    ours = double.using(key="order-7").enqueue(2)
    assert ours.id == double.using(key="order-7").enqueue(3).id != "order-7"
    assert run(double.find(key="order-7")) == 4


def test_a_hook_provides_the_current_job(celery, app, queue, run):
    current = ContextVar("current")

    @app.hook
    def remember(job):
        current.set(job)
        yield

    theirs, ours = celery.tasks["current"].delay(), queue.task(name="current")(lambda: current.get().id).enqueue()
    assert (get(theirs), run(ours)) == (theirs.id, ours.id)


def test_a_task_is_sent_by_name(celery, double, run):
    declared = App().queue("default").declare(name="double")(lambda n: ...)
    assert get(celery.send_task("double", [2])) == run(declared.enqueue(2)) == 4


def test_a_task_sees_its_id_and_headers(celery, queue, run):
    @queue.task
    def describe(job: Job):
        return [job.id, job.headers["source"]]

    headers = {"source": "api"}
    theirs, ours = celery.tasks["describe"].apply_async(headers=headers), describe.using(headers=headers).enqueue()
    assert (get(theirs), run(ours)) == ([theirs.id, "api"], [ours.id, "api"])


@pytest.mark.parametrize("option", ["countdown", "eta"])
def test_a_delayed_job_does_not_start_early(celery, queue, run, option):
    now = queue.task(lambda: time.time())
    due = datetime.now(UTC) + timedelta(seconds=0.3)
    delay = due if option == "eta" else 0.3
    theirs, ours = celery.tasks["now"].apply_async(**{option: delay}), now.using(delay=delay).enqueue()
    # The clocks of the broker and of Celery's timer are not exactly this one.
    assert min(run(ours), get(theirs)) > due.timestamp() - 0.05


def test_an_expired_job_does_not_run(celery, double, run):
    past = datetime.now(UTC) - timedelta(seconds=1)
    assert isinstance(get(celery.tasks["double"].apply_async([1], expires=past)), TaskRevokedError)
    with pytest.raises(JobFailed, match="expired"):
        run(double.using(expires=past).enqueue(1))


@pytest.mark.parametrize(("kind", "runs"), [("network", 3), ("bug", 1)])
def test_only_the_named_exceptions_are_retried(celery, lanemq, app, queue, kind, runs):
    get(celery.tasks["fetch"].delay(kind))
    assert len(CALLS) == runs
    queue.task(retry_on=ConnectionError, retries=2)(fail).enqueue(kind)
    assert (lanemq.drain(app).dead, len(CALLS)) == (1, 2 * runs)


def test_a_task_asks_for_its_own_retries(celery, lanemq, app, queue):
    @queue.task(retry_on=(), retries=2)
    def poll(job: Job):
        CALLS.append(job.failures)
        raise Retry(0)

    get(celery.tasks["poll"].delay())
    poll.enqueue()
    assert (lanemq.drain(app).dead, CALLS) == (1, [0, 1, 2] * 2)


def test_only_lanemq_retries_by_default(celery, lanemq, app, queue):
    assert isinstance(get(celery.tasks["fail"].delay("bug")), KeyError)
    assert len(CALLS) == 1
    ref = queue.task(fail).enqueue("bug")
    assert lanemq.drain(app).retried == 20
    with pytest.raises(JobFailed, match="KeyError"):
        ref.result()


def test_a_chord_in_a_chain(celery, queue, double, run):
    @queue.task
    def flow(job: Job):
        numbers = job.sync.gather("parts", [double.prepare(n) for n in (1, 2, 3)])
        return job.sync.step("double", lambda: double(sum(numbers)))

    part, total = celery.tasks["double"], celery.tasks["total"]
    theirs = chord([part.s(n) for n in (1, 2, 3)], total.s()) | part.s()
    assert get(theirs.delay()) == run(flow.enqueue()) == 24


def test_dates_uuids_and_decimals_keep_their_types(celery, queue, run):
    @queue.task
    def typed(at: datetime, order: UUID, price: Decimal):
        return type_names(at, order, price)

    assert get(celery.tasks["untyped"].delay(*ORDER)) == run(typed.enqueue(*ORDER)) == type_names(*ORDER)
    assert run(queue.task(lambda values: type_names(*values)).enqueue(ORDER)) == type_names(*ORDER)


def test_a_forwarding_task_moves_a_delayed_job_once(celery, lanemq, app, double):
    # The same ID twice is what a redelivery looks like.
    for _ in range(2):
        celery.tasks["forward"].apply_async([2], countdown=0.01, task_id="one")
    until(lambda: len(CALLS) == 2)
    assert (lanemq.drain(app).completed, [ref.result() for ref in CALLS]) == (1, [4, 4])


def test_only_celery_expires_a_retry(celery, queue):
    @queue.task
    def outlast(job: Job):
        if not job.failures:
            raise Retry(0.6)

    def expires_before_its_start():
        ref = outlast.using(expires=0.5).enqueue()
        status = list(ref.updates())[-1]
        assert status.succeeded or not status.errors
        return not status.succeeded

    # On a loaded machine, a job can expire before its first run.
    while not CALLS:
        assert isinstance(get(celery.tasks["outlast"].apply_async(expires=0.5)), TaskRevokedError)
    assert CALLS == [0]
    beside([Worker(queue.app)], lambda: until(lambda: not expires_before_its_start()))


def test_a_countdown_may_have_passed_but_only_celery_takes_a_naive_time(celery, double, run):
    theirs, naive = celery.tasks["double"], datetime.fromisoformat("2020-01-01")
    assert get(theirs.apply_async([1], countdown=-5)) == run(double.using(delay=-5).enqueue(1)) == 2
    assert get(theirs.apply_async([1], eta=naive)) == 2
    with pytest.raises(ValueError, match="needs a time zone"):
        double.using(delay=naive).enqueue(1)


def test_the_defaults_of_celery_that_the_guide_names(celery, queue):
    get(celery.tasks["insist"].delay("network"))
    assert (len(CALLS), celery.tasks["fail"].default_retry_delay) == (4, 180)
    assert crontab(0, 8, 1).day_of_week == {1}


def test_the_backoff_of_celery_stops_growing_at_ten_minutes(celery):
    options = {"autoretry_for": (KeyError,), "retry_backoff": True, "retry_jitter": False, "max_retries": 12}
    task, delays = celery.task(name="patient", shared=False, **options)(fail), []
    task.on_retry = lambda *arguments: delays.append(arguments[-1].exception.exc.when)
    task.apply(["bug"])
    assert sorted(delays)[-3:] == [512, 600, 600]


def test_celery_finds_tasks_outside_django_and_loses_a_job_that_waits_for_its_commit(tmp_path):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/tasks.py").write_text("import celery\n@celery.shared_task\ndef mail(): ...")
    program = """if True:
        import os, celery, django.conf
        from django.db import transaction
        database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
        django.conf.settings.configure(DATABASES={"default": database})
        app = celery.Celery(broker="memory://", fixups=[], task_cls="celery.contrib.django.task:DjangoTask")
        app.autodiscover_tasks(["shop"], force=True)
        celery.signals.after_task_publish.connect(lambda **_: print("sent", flush=True), weak=False)
        for after_commit in (lambda: None, lambda: os._exit(0)):
            with transaction.atomic():
                transaction.on_commit(lambda: print("committed", flush=True) or after_commit())
                app.tasks["shop.tasks.mail"].delay_on_commit()
    """
    printed = subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True, timeout=120)
    assert printed.split() == ["committed", "sent", "committed"]


def test_a_form_has_one_value_for_each_key(celery, queue, run):
    @queue.task
    def echo(form: dict):
        return form

    form = MultiValueDict({"a": ["1"]})
    assert get(celery.tasks["echo"].delay(form)) == run(echo.enqueue(form)) == {"a": "1"}


def test_only_lanemq_fails_for_an_unknown_job(celery, queue):
    assert celery.AsyncResult("unknown").state == "PENDING"
    queue.pause()
    with pytest.raises(JobFailed, match="unknown"):
        queue.job("_:unknown", "unknown").result()


def test_celery_raises_once_its_retries_are_used_up(celery, queue):
    assert isinstance(get(celery.tasks["poll"].delay()), MaxRetriesExceededError)


def test_a_failure_handler_runs_once_after_the_retries(celery, lanemq, app, queue):
    celery.tasks["fetch"].apply_async(["network"], link_error=celery.tasks["errback"].s())
    until(lambda: len(CALLS) == 4)
    task = queue.task(retries=2)(fail)
    task.on_failure(lambda failure: CALLS.append(type(failure.error)))
    task.enqueue("network")
    lanemq.drain(app)
    assert [*["network"] * 3, ConnectionError, *["network"] * 3, str] == CALLS


def test_a_hook_sees_each_failure_but_the_signal_only_the_last(celery, lanemq, app, queue):
    @signals.task_failure.connect
    def on_failure(**_):
        CALLS.append("signal")

    @app.hook
    def hook(job):
        try:
            yield
        except ConnectionError:
            CALLS.append("hook")
            raise

    get(celery.tasks["fetch"].delay("network"))
    until(lambda: "signal" in CALLS)
    signals.task_failure.disconnect(on_failure)
    queue.task(retries=2)(fail).enqueue("network")
    lanemq.drain(app)
    assert (CALLS.count("signal"), CALLS.count("hook")) == (1, 3)


def test_both_space_limited_jobs_evenly(celery, app, queue):
    task = app.queue("limited", limits=Limits(per_second=1 / 3600)).task(lambda: CALLS.append("lanemq"))
    for _ in range(2):
        celery.tasks["limited"].delay("bug")
        task.enqueue()
    beside([Worker(app)], lambda: until(lambda: len(CALLS) > 1))
    assert sorted(CALLS) == ["bug", "lanemq"]


def test_only_beat_starts_a_run_while_another_is_in_backoff(celery, app, queue):
    scheduler = beat.Scheduler(celery, lazy=True)
    scheduler.add(name="a", task="linger", schedule=0.05, args=["network"])
    until(lambda: scheduler.tick() is not None and len(CALLS) > 1)
    get(celery.tasks["now"].delay())
    queue.task(backoff="1h", max_backoff="1h")(fail).schedule("a", Every(1, coalesce=False), "bug")
    beside([Worker(app)], lambda: until(lambda: (counts := queue.counts())["retrying"] and counts["queued"]))
    assert CALLS.count("bug") == 1


def test_only_celery_needs_both_day_fields_to_match(celery, double):
    now = datetime.now(UTC)
    theirs = now + crontab(0, 8, 5, 13, app=celery).remaining_estimate(now)
    assert (theirs.day, theirs.isoweekday()) == (13, 5)
    assert double.schedule("a", Cron("0 8 13 * 5"), 1) == min(
        double.schedule("a", Cron(each), 1) for each in ("0 8 13 * *", "0 8 * * 5")
    )
