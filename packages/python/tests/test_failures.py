"""`retry_on`, what hooks see, and the handler for a final failure."""

import asyncio
from datetime import UTC, date, datetime

import pytest
from freezegun import freeze_time
from servers import beside, until

from lanemq import App, DeadLetter, Job, RetryLater, Worker


def dead_letter_by_hand(client, count=1):
    messages = client.request("GET", f"/api/v1/pop/queue/docs?partitions={count}")["messages"]
    assert len(messages) == count
    nacks = [{name: each[name] for name in ("transactionId", "partitionId", "leaseId")} for each in messages]
    nacks = [each | {"status": "dlq", "error": "by hand"} for each in nacks]
    client.request("POST", "/api/v1/ack/batch", {"acknowledgments": nacks})


@pytest.mark.parametrize("retry_on", [OSError, (KeyError, OSError), lambda error: isinstance(error, OSError)])
def test_only_the_named_exceptions_are_retried(lanemq, app, retry_on):
    errors = [
        ConnectionError(),
        ExceptionGroup("all named", [ConnectionError(), RetryLater(0)]),
        ValueError(),
        ExceptionGroup("one is not", [ConnectionError(), ValueError()]),
        DeadLetter(),
    ]
    runs = [0] * len(errors)

    @app.queue("docs").task(retries=2, retry_on=retry_on)
    def fail(index: int):
        runs[index] += 1
        raise errors[index]

    app.enqueue_many(fail.prepare(index) for index in range(len(errors)))
    assert lanemq.drain(app).dead == len(errors)
    assert runs == [3, 3, 1, 1, 1]


def test_a_broken_retry_on_retries_and_an_invalid_one_is_refused(lanemq, app):
    queue = app.queue("docs")
    queue.task(name="a", retries=1, retry_on=lambda error: error.status)(lambda: 1 / 0).enqueue()
    assert lanemq.drain(app).retried == 1
    for bad in ("OSError", [OSError()], int):
        with pytest.raises(TypeError, match="retry_on"):
            queue.task(name="b", retry_on=bad)(lambda: None)


def test_hooks_see_timeouts_and_cannot_suppress_a_failure(lanemq, app):
    seen = []

    def swallow(job):
        try:
            yield
        except Exception as error:
            seen.append((job.task, type(error)))

    app.hook(swallow)
    app.hook(swallow)
    queue = app.queue("docs")

    @queue.task(retries=0, timeout=0.05, lane="a")
    async def in_loop():
        await asyncio.sleep(600)

    @queue.task(retries=0, timeout=0.05, lane="a")
    def in_thread(job: Job):
        until(lambda: job.cancelled)

    for task in (in_loop, in_thread, queue.task(name="divide", retries=0, lane="a")(lambda: 1 / 0)):
        task.enqueue()
    drained = lanemq.drain(app)
    assert (drained.completed, drained.dead) == (0, 3)
    expected = [("in_loop", TimeoutError), ("in_thread", TimeoutError), ("divide", ZeroDivisionError)]
    assert seen[::2] == seen[1::2] == expected


@pytest.mark.parametrize("is_async", [False, True])
def test_the_handler_gets_the_final_failure_and_is_retried_itself(lanemq, app, is_async):
    failures = []

    @app.queue("docs").task(account="{customer}", retries=2)
    def extract(customer: str, day: date, pages: int = 3):
        if customer != "fine":
            raise LookupError("page 7")

    def record(failure):
        failures.append(failure)
        if len(failures) == 1:
            raise ConnectionError

    async def arecord(failure):
        record(failure)

    extract.on_failure(arecord if is_async else record)
    job = extract.enqueue("a:b", date(2030, 1, 2))
    extract.enqueue("fine", date(2030, 1, 2))
    drained = lanemq.drain(app)
    assert (drained.completed, drained.retried, drained.dead) == (1, 2, 1)
    first, second = failures
    assert first == second
    assert (first.id, first.task, first.account) == (job.id, "extract", "a:b")
    assert first.args == {"customer": "a:b", "day": date(2030, 1, 2), "pages": 3}
    assert first.error.startswith("LookupError: page 7")
    assert first.failed_at <= datetime.now(UTC)

    # A later worker does not repeat it, but a second failure after a redrive does.
    lanemq.drain(app)
    assert len(failures) == 2
    [letter] = lanemq.client.request("GET", "/api/v1/dlq?queue=docs")["messages"]
    lanemq.client.request("POST", f"/api/v1/dlq/{letter['id']}/replay", {"toAllGroups": False})
    lanemq.client.push("docs", {"task": "extract", "args": {"day": "never"}}, partition="_:invalid")
    lanemq.drain(app)
    assert sorted(str(each.args["day"]) for each in failures[2:]) == ["2030-01-02", "never"]


def test_the_handler_runs_for_jobs_that_the_broker_ended_while_no_worker_ran(lanemq, app, monkeypatch):
    monkeypatch.setattr("lanemq._worker.failures._PAGE_ROWS", 4)
    failures = []
    extract = app.queue("docs").task(name="extract")(lambda n: None)
    extract.on_failure(failures.append)
    # Those of one request have the same time, and fill several pages.
    for numbers in (range(3), range(3, 13), range(13, 15)):
        app.enqueue_many(extract.prepare(n) for n in numbers)
        dead_letter_by_hand(lanemq.client, len(numbers))
    lanemq.client.configure("docs", maxDeliveries=1)
    crashed = extract.enqueue(15)
    lanemq.client.request("GET", "/api/v1/pop/queue/docs?leaseSeconds=1")
    until(lambda: lanemq.client.request("GET", "/api/v1/pop/queue/docs") or crashed.status().state == "dead")

    beside([Worker(app), Worker(app)], lambda: until(lambda: len(failures) >= 16))
    lanemq.drain(app)
    assert sorted(each.args["n"] for each in failures) == list(range(16))


def test_each_task_has_a_cursor_that_outlasts_the_keys_of_its_handlers_jobs(lanemq, monkeypatch):
    for name in ("_SWEEP_SECONDS_MIN", "CURSOR_LAG_SECONDS"):
        monkeypatch.setattr(f"lanemq._worker.failures.{name}", 0.02)
    monkeypatch.setattr("lanemq._worker.failures._SWEEP_SECONDS", 0.05)
    failures, apps = [], {"a": App(), "b": App()}
    for name, app in apps.items():
        task = app.queue("docs").task(name=name)(lambda: None)
        task.on_failure(lambda failure: failures.append(failure.task))
        lanemq.drain(app)
    for name in ("b", "a"):
        apps[name].queues["docs"].tasks[name].enqueue()
        dead_letter_by_hand(lanemq.client)
    newest = lanemq.client.request("GET", "/api/v1/dlq?queue=docs")["messages"][0]
    namespace = {"name": "lanemq-on-failure", "queue": "docs.on-failure", "partition": "_:cursors"}

    def cursor_is_past():
        return failures and lanemq.client.get(namespace, "a").value == newest["failedAt"]

    beside([Worker(apps["a"])], lambda: until(cursor_is_past))
    lanemq.client.request("DELETE", f"/api/v1/resources/queues/docs.on-failure/partitions/_:{newest['id']}")
    for app in apps.values():
        lanemq.drain(app)
    assert failures == ["a", "b"]


def test_a_handler_does_not_run_for_a_dead_letter_that_is_gone(lanemq, app):
    failures = []
    extract = app.queue("docs").task(name="extract", retries=0)(lambda: 1 / 0)

    @extract.on_failure
    def purge(failure):
        failures.append(failure)
        lanemq.client.request("DELETE", "/api/v1/dlq?queue=docs")

    app.enqueue_many([extract.prepare(), extract.prepare()])
    assert (lanemq.drain(app).dead, len(failures)) == (2, 1)
    with pytest.raises(ValueError, match="already has"):
        extract.on_failure(print)
    with pytest.raises(TypeError, match="one argument"):
        app.queue("docs").task(name="other")(lambda: None).on_failure(lambda job, error: None)


def test_the_handler_runs_under_a_clock_that_is_years_ahead(lanemq, app):
    failures = []
    extract = app.queue("docs").task(name="extract", retries=0)(lambda: 1 / 0)
    extract.on_failure(failures.append)
    extract.enqueue()
    with freeze_time("2060-01-01", tick=True):
        lanemq.drain(app)
    assert len(failures) == 1


def test_a_failure_handler_is_refused_on_a_queue_without_dead_letters(lanemq, app):
    queue = app.queue("docs", options={"deadLetterQueue": False, "dlqAfterMaxRetries": False})
    queue.task(name="task")(lambda: None).on_failure(lambda _: None)
    with pytest.raises(ValueError, match="set deadLetterQueue to True"):
        lanemq.drain(app)
