"""`drain` with customers that are paused or erased."""

from urllib.parse import quote

import pytest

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


def test_drain_leaves_the_jobs_of_a_paused_lane(lanemq, app):
    task = app.queue("docs").task(name="held")(lambda: None)
    for lane in ("a", "b"):
        task.using(account="acme", lane=lane).enqueue()
    app.client.request("POST", f"{DOCS}/partitions/acme:a/pause", {})
    assert lanemq.drain(app).completed == 1


def test_drain_waits_for_a_rate_limit_behind_more_than_a_page_of_paused_jobs(lanemq, app):
    task = app.queue("docs").task(name="held")(lambda: None)
    lanemq.drain(app)
    app.client.request("POST", f"{ACME}/pause", {})
    app.client.request("POST", f"{DOCS}/accounts/other/configure", {"maxPerSecond": 2})
    app.enqueue_many(task.using(account="acme").prepare() for _ in range(1100))
    for _ in range(3):
        task.using(account="other").enqueue()
    assert lanemq.drain(app).completed == 3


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
