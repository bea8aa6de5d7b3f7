"""An option has an effect, or the SDK says that it has none."""

import ast
import asyncio
import inspect
import logging
import re
import socket
from datetime import UTC, datetime
from pathlib import Path

import pytest
from servers import PROGRAMS, Broker

from lanemq import (
    TLS,
    App,
    Client,
    ClientOptions,
    LaneError,
    Limits,
    Push,
    Queue,
    Record,
    Task,
    TaskOptions,
    Transaction,
    Worker,
)
from lanemq.__main__ import _load_worker, _parser
from lanemq._transport.transport import Transport
from lanemq._worker.crons import Crons
from lanemq._worker.declarations import declare_crons, declare_options
from lanemq.testing import LaneMQ

PAST = datetime(2020, 1, 1, tzinfo=UTC)
# A value for each parameter's name, which differs from its default.
VALUES = {
    **dict.fromkeys(
        ["queue", "name", "namespace", "key", "partition", "group", "account", "lane", "data", "value"], "x"
    ),
    **dict.fromkeys(["delay", "ttl", "expect", "delta", "progress_after", "lease", "forget_after", "weight"], 7),
    **dict.fromkeys(["priority", "concurrency", "per_second", "backlog"], 7),
    **dict.fromkeys(["limits", "per_account"], Limits(backlog=7)),
    **dict.fromkeys(["cron", "expression"], "0 0 1 1 *"),
    "method": "GET",
    "path": "/health",
    "body": {},
    "headers": {"a": "b"},
    "wait": 0.01,
    "wait_if_unknown": True,
    "coalesce": True,
    "tz": "Europe/Rome",
    "options": {"ttl": 7},
    **dict.fromkeys(["since", "until"], PAST),
    **dict.fromkeys(["last", "expected_offset"], 7),
    **dict.fromkeys(["queues", "partitions"], "x"),
    "start": "now",
    "where": "data exists",
    "shard": (0, 2),
    "max_records": 7,
    "pushes": [Push("x", "x")],
    "offsets": {"x": 1},
    "after": {"x": Record(0, "x", None, {}, PAST, False)},
    "to": "beginning",
    "before": 0,
    "force": True,
}


def parameters(function, *, optional):
    found = inspect.signature(function).parameters.values()
    named = [each for each in found if each.name != "self" and each.kind not in (each.VAR_KEYWORD, each.VAR_POSITIONAL)]
    return [each.name for each in named if (each.default is not each.empty) == optional]


def methods(kind):
    found = inspect.getmembers(kind, inspect.isfunction)
    return [each for name, each in found if name[0] != "_" and not inspect.iscoroutinefunction(each)]


def declare(queue):
    asyncio.run(declare_options(queue))
    asyncio.run(declare_crons(queue, Crons(queue.app, 0)))


def schedule(app, call):
    call(app.queue("x"))(lambda: None)
    declare(app.queue("x"))


# How to make each function's options reach the broker.
USES = {
    **dict.fromkeys(methods(Client), lambda app, call: call(app.client)),
    **dict.fromkeys(methods(Transaction), lambda app, call: call(app.client.transaction()).commit()),
    Client.feed: lambda app, call: next(iter(call(app.client))),
    Push: lambda app, call: app.client.push_many([call()]),
    Limits: lambda app, call: declare(app.queue("x", limits=call())),
    App.queue: lambda app, call: declare(call(app)),
    Queue.cron: schedule,
    Queue.configure_account: lambda app, call: call(app.queue("x")),
    Task.using: lambda app, call: call(app.queue("x").task(lambda: None)).enqueue(),
}
del USES[Client.consume], USES[Client.entities], USES[Client.follow], USES[Transaction.ack]


@pytest.mark.parametrize(
    "function", [each for each in USES if parameters(each, optional=True)], ids=lambda each: each.__qualname__
)
def test_each_option_of_a_call_changes_a_request_that_the_broker_understands(lanemq, monkeypatch, caplog, function):
    sent, send = [], Transport.send

    async def record(transport, request):
        sent.append(re.sub("[0-9a-f]{24}", "KEY", repr(request)))
        return await send(transport, request)

    def requests_with(*options):
        sent.clear()
        arguments = {name: VALUES[name] for name in [*parameters(function, optional=False), *options]}
        try:
            USES[function](App(), lambda *target: function(*target, **arguments))
        except LaneError as error:
            # The timer's key is taken by the same call without a partition.
            refusals = {"expect": "rolled_back", "expected_offset": "offset_conflict", "partition": "conflict"}
            assert [error.code] == [refusals[name] for name in options]
        return set(sent)

    lanemq.client.push("x", "x", partition="x")
    monkeypatch.setattr(Transport, "send", record)
    plain = requests_with() | requests_with()
    # test_outbox.py covers `database`, test_entities.py `on_missed`, and test_feed.py `follow`.
    options = [name for name in parameters(function, optional=True) if name not in ("database", "on_missed", "follow")]
    assert [name for name in options if requests_with(name) <= plain] == []
    assert [each.message for each in caplog.records if each.levelno >= logging.WARNING] == []


def test_each_option_that_acts_in_the_process_is_used_by_a_test():
    nodes = [node for file in Path(__file__).parent.rglob("*.py") for node in ast.walk(ast.parse(file.read_text()))]
    used = {node.arg for node in nodes if isinstance(node, ast.keyword)}
    used |= {
        key.value for node in nodes if isinstance(node, ast.Dict) for key in node.keys if isinstance(key, ast.Constant)
    }
    functions = [Worker, TLS, Client.consume, Client.entities, Client.follow, Transaction.ack, LaneMQ.drain]
    options = {name for each in functions for name in parameters(each, optional=True)}
    assert {*options, *ClientOptions.__annotations__, *TaskOptions.__annotations__} - used == set()


def test_each_option_of_a_worker_has_a_flag(capsys):
    with pytest.raises(SystemExit):
        _parser().parse_args(["worker", "--help"])
    flags = {flag.replace("-", "_") for flag in re.findall(r"--([\w-]+)", capsys.readouterr().out)}
    assert flags - {"help", "reload", "log_level"} == set(parameters(Worker, optional=True))


def test_the_log_level_applies_although_the_app_has_configured_logging(caplog, monkeypatch):
    monkeypatch.syspath_prepend(PROGRAMS)
    with caplog.at_level("ERROR", "lanemq"):
        _load_worker(_parser(), {"app": "stopping", "log_level": "debug"})
        assert logging.getLogger("lanemq").level == logging.DEBUG


@pytest.mark.parametrize(("scheme", "tls"), [("http", TLS(ca="ca.pem")), ("https", TLS(key="key.pem"))])
def test_tls_settings_that_cannot_apply_are_refused(scheme, tls):
    with socket.socket() as closed, pytest.raises(ValueError, match="has no effect"):
        closed.bind(("127.0.0.1", 0))
        Client(f"{scheme}://127.0.0.1:{closed.getsockname()[1]}", retry_for=0, tls=tls).request("GET", "/health")


REFUSED = {
    "health_host": lambda app: Worker(app, health_host="::1"),
    "max_tasks_per_child": lambda app: Worker(app, max_tasks_per_child=1),
    "max_memory_per_child": lambda app: Worker(app, max_memory_per_child="1GiB"),
    "concurrency": lambda app: Worker(app, concurrency=3, queue_concurrency={"x": 1}),
    "priority": lambda app: Worker(app.queue("x", options={"priority": 1}).app),
    "on_failure": lambda app: app.queue("y").declare(lambda: None).on_failure(lambda _: None) and Worker(app),
    "leaseTime=2": lambda app: app.queue("x", lease=1, options={"leaseTime": 2}),
    "maxSize=1": lambda app: app.queue("x", limits=Limits(backlog=1), options={"maxSize": 2}),
}


@pytest.mark.parametrize("option", REFUSED)
def test_an_option_that_cannot_apply_is_refused(option):
    app = App()
    app.queue("x").task(lambda: None)
    with pytest.raises(ValueError, match=option):
        REFUSED[option](app)


@pytest.mark.parametrize("options", [{}, {"retries": 1}, {"retries": 5}])
def test_retries_that_the_broker_cuts_short_are_logged(lanemq, app, caplog, options):
    app.queue("x", options={"maxDeliveries": 2}).task(**options)(lambda: 1 / 0).enqueue()
    lanemq.drain(app)
    assert "was dead-lettered" in caplog.text
    assert ("may have had retries left" in caplog.text) == (options == {"retries": 5})


def test_the_options_of_a_failure_queue_apply(lanemq, app):
    app.queue("x").task(lambda: None).on_failure(lambda _: None)
    app.queue("x.on-failure", lease=7)
    lanemq.drain(app)
    assert lanemq.client.configure("x.on-failure")["options"]["leaseTime"] == 7


def test_an_account_that_only_enqueue_names_gets_its_share(lanemq, app):
    ran = []
    task = app.queue("x").task(lambda name: ran.append(name))
    app.enqueue_many(task.using(account=name).prepare(name) for name in ["large"] * 100 + ["small"])
    lanemq.drain(app)
    assert ran.index("small") < 50


@pytest.mark.parametrize("separator", ["/", ""])
def test_an_operators_separator_stays(lanemq, app, caplog, separator):
    lanemq.client.configure("x", accountSeparator=separator)
    declare(app.queue("x"))
    assert lanemq.client.configure("x")["options"].get("accountSeparator", "") == separator
    assert "ignores the accounts" in caplog.text


def test_a_refused_separator_leaves_the_other_options(own, tmp_path, caplog):
    app = App(own(Broker(tmp_path, "--shards", 2)).url)
    app.client.configure("old", spread=2)
    declare(app.queue("old", lease=7, per_account=Limits()))
    assert app.client.configure("old")["options"].items() >= {"leaseTime": 7, "forgetAfterSeconds": 3600}.items()
    assert "queue 'old' ignores the accounts of jobs" in caplog.text
    with pytest.raises(LaneError, match=r"lacks maxSizePerAccount=1.*use a new queue"):
        declare(app.queue("old", per_account=Limits(backlog=1)))
    app.queue("new", options={"spread": 2}).task(account="a")(lambda: None)
    declare(app.queue("new"))
    assert app.client.configure("new")["options"].items() >= {"spread": 2, "accountSeparator": ":"}.items()
