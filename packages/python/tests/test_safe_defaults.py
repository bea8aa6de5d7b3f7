"""With default settings, a call gives the right result or fails, as in tests/tasks/safe-defaults.test.ts."""

from collections import Counter, OrderedDict
from contextlib import nullcontext
from contextvars import ContextVar
from datetime import UTC, datetime
from decimal import Decimal
from enum import StrEnum
from types import SimpleNamespace
from typing import Any
from uuid import UUID

import pytest
from pydantic import BaseModel
from servers import beside
from test_deployed_steps import Site, secured_broker, token

from lanemq import App, Every, Job, LaneError, Limits, Worker

user: ContextVar[str] = ContextVar("user", default="nobody")
contexts = App().queue("contexts")


@contexts.task(run_in="process", lane="one")
def swap_user(name: str) -> str:
    before = user.get()
    user.set(name)
    return before


@contexts.task(run_in="process", lane="one")
async def aswap_user(name: str) -> str:
    return swap_user(name)


def test_a_job_in_a_child_process_does_not_see_the_context_of_an_earlier_one(lanemq, real_children):
    refs = [task.enqueue("ann") for task in (swap_user, swap_user, aswap_user, aswap_user)]
    lanemq.drain(contexts.app)
    assert [ref.result(0) for ref in refs] == ["nobody"] * 4


@pytest.mark.parametrize(
    ("messages", "enqueues", "is_refused"),
    [
        ([{"type": "opened"}], False, True),
        ([{"task": "buy milk", "done": False}, {"task": "work", "args": {}}], False, True),
        ([1, 2, 3], True, True),
        ([1] * 11 + [{"task": "work"}] * 30, True, True),
        ([1] * 11 + [{"task": "work"}] * 1200, True, True),
        ([{"task": "work", "args": {}}, {"task": "work"}], False, False),
        ([1], True, False),
    ],
)
def test_a_worker_does_not_start_on_a_queue_of_events(lanemq, messages, enqueues, is_refused):
    app = App(lanemq.url)
    work = app.queue("events").task(name="work")(lambda: None)
    # Plain queues have accounts too.
    app.client.configure("events", accountSeparator=":")
    app.client.request("POST", "/api/v1/push", {"items": [{"queue": "events", "payload": each} for each in messages]})
    if enqueues:
        work.enqueue()
    before = app.client.request("GET", "/api/v1/resources/queues/events")
    with pytest.raises(LaneError, match="holds messages that are not jobs") if is_refused else nullcontext():
        lanemq.drain(app)
    assert (app.client.request("GET", "/api/v1/resources/queues/events") == before) == is_refused


def test_a_stray_message_keeps_no_worker_from_a_queue_that_workers_have_served(lanemq):
    app = App(lanemq.url)
    queue = app.queue("served", options={"completedRetentionSeconds": 60, "spread": True})
    work = queue.task(name="work")(lambda: None)
    work.enqueue()
    lanemq.drain(app)
    app.client.request("POST", "/api/v1/push", {"items": [{"queue": "served", "payload": "stray"}] * 3})
    ref = work.enqueue()
    lanemq.drain(app)
    assert ref.result(0) is None


def test_the_arguments_of_a_child_are_encrypted_in_a_plain_queue_too(lanemq):
    app = App(lanemq.url)
    child = app.queue("plain").task(name="child")(lambda: None)

    @app.queue("secret", options={"encryptionEnabled": True}).task(name="parent")
    async def parent(job: Job) -> None:
        await job.gather("children", [child.prepare()])

    parent.enqueue()
    lanemq.drain(app)
    messages = app.client.request("GET", "/api/v1/messages?queue=plain")["messages"]
    assert [each["isEncrypted"] for each in messages] == [True]


def test_a_queue_that_is_declared_as_encrypted_is_so_before_each_job(own, tmp_path):
    site = Site(own, own(secured_broker(tmp_path)))
    ways = {
        "enqueue": lambda task: task.enqueue(),
        "schedule": lambda task: task.schedule("a", Every("1h")),
        "transaction": lambda task: task.queue.app.client.transaction().push(task.prepare()).commit(),
        "outbox": lambda task: task.using(SimpleNamespace(execute=lambda *_: None)).enqueue(),
    }
    for name, enqueue in ways.items():
        web, admin = (
            App(site.url, token=token(grants)).queue(name, options={"encryptionEnabled": True}).declare(lambda: None)
            for grants in ([f"push:{name}", f"read:{name}"], None)
        )
        with pytest.raises(LaneError, match=f"lanemq configure {name} encryptionEnabled=true"):
            enqueue(web)
        enqueue(admin)
        assert site.admin.configure(name)["options"]["encryptionEnabled"]
        enqueue(web)
        site.admin.request("DELETE", f"/api/v1/resources/queues/{name}")
        # A job in the outbox must not need the broker.
        with nullcontext() if name == "outbox" else pytest.raises(LaneError, match="encryptionEnabled=true"):
            enqueue(web)


def test_a_worker_without_the_manage_grant_starts_only_if_the_queue_has_its_options(own, tmp_path):
    site = Site(own, own(secured_broker(tmp_path)))

    def app_with(**declared):
        app = App(site.url, token=token(["consume:docs", "push:docs"]))
        app.queue("docs", **declared).task(name="work", account="acme")(lambda: "done")
        return app

    declared = {"limits": Limits(concurrency=1, backlog=0), "options": {"retryLimit": 3}}
    with pytest.raises(LaneError, match=r"or run: lanemq configure docs maxLeasedPartitions=1 retryLimit=3$"):
        Worker(app_with(**declared)).run()
    site.admin.configure("docs", maxLeasedPartitions=1, retryLimit=3)
    with pytest.raises(LaneError, match=r"or run: lanemq configure docs forgetAfterSeconds=3600 accountSeparator=:$"):
        Worker(app_with(**declared)).run()
    site.admin.configure("docs", forgetAfterSeconds=3600, accountSeparator=":")
    app = app_with(**declared)
    assert beside([Worker(app)], lambda: app.queues["docs"].tasks["work"].enqueue().result(60)) == "done"


def test_a_declaration_that_a_worker_would_overlook_fails(app):
    served, other = app.queue("served", lease=9), app.queue("other")
    task = served.task(name="early")(lambda: None)

    def declare_late():
        task.enqueue().result(60)
        for declare in (
            lambda: other.task(lambda: None),
            lambda: served.cron("@daily")(lambda: None),
            lambda: task.on_failure(lambda _: None),
            lambda: app.queue("served", limits=Limits(concurrency=1)),
        ):
            with pytest.raises(RuntimeError, match="declare it before the worker"):
                declare()
        app.queue("other", lease=9).declare(name="elsewhere")(lambda: None)
        return app.queue("served", lease=9).task(name="late")(lambda: "ran").enqueue().result(60)

    assert beside([Worker(app)], declare_late) == "ran"
    worker = Worker(app)
    other.task(lambda: None)
    with pytest.raises(RuntimeError, match="queue 'other' was declared after the worker was created"):
        worker.run()


def test_a_child_has_the_account_of_its_parent_unless_it_names_one(lanemq, app):
    @app.queue("family").task
    def child(job: Job) -> str | None:
        return job.account

    @app.queue("family").task
    async def parent(job: Job) -> list[str | None]:
        children = [child.using(**each) for each in ({}, {"key": "k"}, {"lane": "one"}, {"account": "shared"})]
        return await job.gather("all", [each.prepare() for each in children])

    refs = [parent.using(account=account).enqueue() for account in ("a:b", None)]
    assert lanemq.drain(app).errors == []
    assert [ref.result(0) for ref in refs] == [[*[account] * 3, "shared"] for account in ("a:b", None)]


def test_a_schedule_stays_with_its_account(app):
    report = app.queue("reports").task(name="report", account="{to}")(lambda to: None)
    report.schedule("daily", Every("1d"), "acme")
    with pytest.raises(LaneError, match="put the account into its ID"):
        report.schedule("daily", Every("1d"), "globex")
    assert [each.account for each in report.queue.schedules()] == ["acme"]


def test_an_unknown_option_of_a_queue_is_refused():
    with pytest.raises(TypeError, match=r"'encryption'.*encryptionEnabled"):
        App().queue("docs", options={"encryption": True})


class Plan(StrEnum):
    FREE = "free"


AT = datetime(2030, 1, 2, tzinfo=UTC)


@pytest.mark.parametrize(
    "value",
    [
        {7: 5},
        {UUID(int=1): {AT.date(): 1.5}},
        {"at": AT, "price": Decimal("1.50"), "pair": (1, (2, 3)), "tags": {"a"}},
        {"counts": Counter("aab"), "ordered": OrderedDict(a=1), "plan": Plan.FREE},
    ],
    ids=repr,
)
def test_a_value_without_an_exact_type_arrives_equal(lanemq, app, value):
    seen = []

    @app.queue("docs").task(retries=0)
    async def work(job: Job, typed: dict, bare) -> dict:
        seen.extend([typed, bare, await job.step("a", lambda: value), await job.wait_for("event", timeout=60)])
        await job.sleep("replay", "1h")
        return value

    ref = work.enqueue(value, value)
    ref.send("event", value)
    assert lanemq.drain(app, skip_sleeps=True).errors == []
    assert [*seen, ref.result(0)] == [value] * 9


class Upload(BaseModel):
    content: bytes
    id: Any


def test_the_bytes_and_integers_of_a_typescript_result_arrive_in_a_model():
    @App().queue("docs").declare
    def upload() -> list[Upload]: ...

    js = [[[0, "content"], "Uint8Array"], [[0, "id"], "bigint"]]
    result = [
        {"content": "_w==", "id": "9007199254740993", "lanemq-unset": [{"js": js}]},
        {"content": "_w==", "id": "1"},
    ]
    assert upload._signature.decode_result(result) == [
        Upload(content=b"\xff", id=2**53 + 1),
        Upload(content=b"_w==", id="1"),
    ]
