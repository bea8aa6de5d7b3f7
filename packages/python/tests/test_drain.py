"""`drain` with rate limits, mocks, and customers that are paused or erased."""

import importlib
from urllib.parse import quote

import pytest
from servers import PROGRAMS, beside, until

from lanemq import Job, Limits, RetryLater, Worker

DOCS = "/api/v1/resources/queues/docs"
ACME = f"{DOCS}/accounts/acme"


@pytest.mark.parametrize("account", ["acme", "50%", "org:42", "é/ü"])
def test_drain_leaves_the_jobs_of_a_paused_customer(lanemq, app, account):
    task = app.queue("docs").task(name="held")(lambda: None)
    lanemq.drain(app)  # Declares the queue's accounts.
    for each in (account, account, "other"):
        task.using(account=each).enqueue()
    route = f"{DOCS}/accounts/{quote(account, safe='')}"
    app.client.request("POST", f"{route}/pause", {})
    assert lanemq.drain(app).completed == 1
    app.client.request("POST", f"{route}/resume", {})
    assert lanemq.drain(app).completed == 2


def test_drain_ends_the_backoff_that_an_earlier_worker_has_left_and_keeps_the_attempts(lanemq, app):
    runs = []

    @app.queue("docs").task(retries=1, backoff=3600, max_backoff=3600)
    def flaky(job: Job, how: str):
        runs.append((how, job.attempt))
        if len(runs) <= 2:
            raise RetryLater(3600) if how == "later" else ValueError("once")

    for how in ("error", "later"):
        flaky.enqueue(how)
    beside([Worker(app, concurrency=1)], lambda: until(lambda: len(runs) == 2))
    assert lanemq.drain(app).completed == 2
    assert [attempt for how, attempt in runs if how == "error"] == [1, 2]


def test_drain_leaves_the_jobs_of_a_paused_lane(lanemq, app):
    task = app.queue("docs").task(name="held")(lambda: None)
    for lane in ("a", "b"):
        task.using(account="acme", lane=lane).enqueue()
    app.client.request("POST", f"{DOCS}/partitions/acme:a/pause", {})
    assert lanemq.drain(app).completed == 1


def test_drain_skips_a_rate_limit_behind_more_than_a_page_of_paused_jobs(lanemq, app):
    task = app.queue("docs").task(name="held")(lambda: None)
    lanemq.drain(app)
    app.client.request("POST", f"{ACME}/pause", {})
    app.client.request("POST", f"{DOCS}/accounts/other/configure", {"maxPerSecond": 0.001})
    app.enqueue_many(task.using(account="acme").prepare() for _ in range(1100))
    for _ in range(3):
        task.using(account="other").enqueue()
    assert lanemq.drain(app).completed == 3
    assert app.client.request("GET", f"{DOCS}/accounts/other")["settings"]["maxPerSecond"] == 0.001


def test_drain_skips_the_declared_rate_limits_and_restores_those_that_no_job_has_changed(lanemq, app):
    slow = Limits(per_second=0.001)

    @app.queue("docs", limits=slow, per_account=slow).task(account="acme", lane="a")
    def send(n: int) -> None:
        if n == 2:
            app.client.configure("docs", maxPerSecond=5)

    for n in range(3):
        send.enqueue(n)
    assert lanemq.drain(app).completed == 3
    options = app.client.request("GET", DOCS)["options"]
    assert (options["maxPerSecond"], options["maxPerSecondPerAccount"]) == (5, 0.001)


def test_drain_runs_the_task_of_a_child_process_with_the_mocks_of_the_test(lanemq, monkeypatch):
    monkeypatch.syspath_prepend(PROGRAMS)
    tasks = importlib.import_module("processes")
    monkeypatch.setattr(tasks, "terminate_a_fork", lambda: 42)
    ref = tasks.fork_in_process.enqueue()
    lanemq.drain(tasks.app)
    assert ref.result() == 42


def test_drain_waits_for_a_customer_named_with_dots_beside_more_than_a_page_of_paused_customers(lanemq, app):
    task = app.queue("docs").task(name="held")(lambda: None)
    lanemq.drain(app)
    app.client.configure("docs", maxPerSecondPerAccount=2)
    paused = [f"c{index}" for index in range(110)]
    for account in paused:
        app.client.request("POST", f"{DOCS}/accounts/{account}/pause", {})
    app.enqueue_many(task.using(account=account).prepare() for account in [*paused, "..", "..", ".."])
    assert lanemq.drain(app).completed == 3


def test_drain_goes_on_if_a_job_deletes_another_queue(lanemq, app):
    app.queue("docs").task(name="unused")(lambda: None)
    app.queue("chores").task(name="clean-up")(lambda: app.client.request("DELETE", DOCS)).enqueue()
    assert lanemq.drain(app, delayed=True).completed == 1


def test_drain_goes_on_if_a_customer_is_erased_after_its_delayed_job_was_listed(lanemq, app, monkeypatch):
    task = app.queue("docs").task(name="remind")(lambda: None)
    for account in ("acme", "other"):
        task.using(account=account, delay="1h").enqueue()
    request = lanemq.client.arequest

    async def late_request(method, route, *body):
        if method == "POST" and "acme" in route:
            await request("DELETE", ACME)
        return await request(method, route, *body)

    monkeypatch.setattr(lanemq.client, "arequest", late_request)
    assert lanemq.drain(app, delayed=True).completed == 1
