"""An `except` reads the same from the errors of real clients and from their copies."""

import asyncio
import copy
import dataclasses
import math
import socket
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Annotated, Any

import aiohttp
import asyncpg
import httpx
import psycopg
import pydantic
import pytest
import requests
import sqlalchemy
import stripe
from servers import responding

from lanemq import App, Job, RetryLater
from lanemq._base import orm
from lanemq._client import tracing
from lanemq._client.message import leaves
from lanemq._steps.job_log import log_route
from lanemq.testing import LaneMQ

KEY = "hunter2"
DUPLICATE = "do $$ begin raise unique_violation using constraint = 'one_mail'; end $$"


@pytest.fixture
def url(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    monkeypatch.setattr(stripe, "enable_telemetry", False)
    with responding(429, {"error": {"type": "card_error", "code": "declined", "message": "no"}}) as url:
        yield url


def test_real_errors(lanemq: LaneMQ, app: App, url: str, database: str) -> None:
    options = {"base_url": url, "api_key": KEY, "max_retries": 0}
    engine = sqlalchemy.create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(database))

    def of_http(error: Any) -> Any:
        response, request = error.response, error.response.request
        assert request.headers["accept"] and getattr(request.url, "host", "127.0.0.1") == "127.0.0.1"
        assert not isinstance(error, requests.HTTPError) or request.path_url == "/"
        return response.json(), response.text, response.headers["Retry-After"], str(response.url), error.request.method

    def with_psycopg() -> None:
        with psycopg.connect(database) as connection:
            connection.execute(DUPLICATE)

    def with_sqlalchemy() -> None:
        with engine.connect() as connection:
            connection.exec_driver_sql(DUPLICATE)

    async def with_asyncpg() -> None:
        async with asyncpg.create_pool(database, min_size=1) as pool:
            await pool.execute(DUPLICATE)

    async def refused() -> None:
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            async with aiohttp.ClientSession() as session:
                await session.get(f"http://127.0.0.1:{closed.getsockname()[1]}")

    # Every process that collects the tests would spend seconds on these.
    import anthropic
    import openai

    payments = stripe.StripeClient(KEY, base_addresses={"api": url}, max_network_retries=0)
    cases = {
        lambda: openai.OpenAI(**options).models.list(): of_http,
        lambda: anthropic.Anthropic(**options).models.list(): of_http,
        lambda: httpx.get(url, headers={"authorization": KEY}).raise_for_status(): of_http,
        lambda: requests.get(url, headers={"authorization": KEY}).raise_for_status(): of_http,
        lambda: payments.v1.charges.list(): lambda error: (error.http_status, error.error.code, error.user_message),
        refused: lambda error: (error.host, error.os_error.errno),
        with_psycopg: lambda error: (error.sqlstate, error.diag.constraint_name.upper()),
        with_sqlalchemy: lambda error: (type(error.orig), error.orig.diag.constraint_name),
        with_asyncpg: lambda error: error.constraint_name,
    }
    seen = []

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> None:
        for index, (fail, read) in enumerate(cases.items()):
            try:
                await job.step(str(index), fail)
            except Exception as error:
                seen.append((type(error), str(error), read(error)))
        await job.sleep("nap", "1d")

    ref = work.enqueue()
    assert lanemq.drain(app, skip_sleeps=True, timeout="2m").errors == []
    engine.dispose()
    assert seen[: len(cases)] == seen[len(cases) :] != []
    assert KEY not in str(app.client.request("GET", log_route(*ref._address[:3])))


async def incomplete_error(job: Job) -> Any:
    def fail() -> None:
        error = ConnectionError()
        error.config, error.hook, error.call = {"key": KEY}, print, SimpleNamespace(config={"key": KEY}, hook=print)
        raise error

    with pytest.raises(ConnectionError) as caught:
        await job.step("call", fail)
    await job.step("fallback", int)
    return caught.value


@pytest.mark.parametrize("then", ["wait", "nested", "parallel"])
def test_a_field_that_was_not_stored_may_be_logged(lanemq: LaneMQ, app: App, then: str) -> None:
    @app.queue("jobs").task(retries=1)
    async def work(job: Job) -> Any:
        async def outer() -> None:
            await job.step("inner", asyncio.sleep, 0.1)
            assert job.attempt > 1

        async def beside() -> None:
            await asyncio.sleep(0.02)
            await job.step("beside", int)

        error = await incomplete_error(job)
        line = [f"{each}" for each in (error.config, error.hook, error.call.config, error.call.hook)]
        if then == "wait":
            await job.sleep("nap", "1d")
        await asyncio.gather(job.step("outer", outer), *([beside()] if then == "parallel" else []))
        return line

    ref = work.enqueue()
    lanemq.drain(app)
    assert lanemq.drain(app, skip_sleeps=True).errors == []
    assert ref.result(0) == ["<not stored>"] * 4


@pytest.mark.parametrize(
    ("need", "lacked"),
    [
        (lambda error: error.config["key"], "config"),
        (lambda error: bool(getattr(error, "config", None)), "config"),
        (lambda error: error.hook(), "hook"),
        (lambda error: error.call.config == {}, "config"),
        (lambda error: error.call.json(), "json"),
    ],
)
def test_using_what_the_copy_lacks_fails_the_first_run(
    lanemq: LaneMQ, app: App, need: Callable[[Any], object], lacked: str
) -> None:
    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> None:
        need(await incomplete_error(job))

    work.enqueue()
    assert f"which lacks {lacked}. Move the except inside the step" in lanemq.drain(app).errors[0]


class Declined(Exception):
    """The copy lacks `config`."""

    def __init__(self) -> None:
        self.config = {"reason": "funds"}
        self.limits = (Path("/tmp"), math.inf)


def throw(error: Exception) -> None:
    raise error from KeyError("card")


def test_an_except_reads_the_same_in_every_run(lanemq: LaneMQ, app: App) -> None:
    seen = []

    def decline() -> None:
        try:
            raise KeyError("card")
        except KeyError:
            raise Declined  # noqa: B904

    @app.queue("jobs").task
    def work(job: Job) -> None:
        try:
            job.sync.step("charge", decline)
        except Declined as error:
            seen.append((isinstance(error.config, dict), error.limits, repr(error.__context__)))
        job.sync.sleep("nap", "1d")

    work.enqueue()
    assert lanemq.drain(app, skip_sleeps=True).errors == []
    assert seen == [(False, (Path("/tmp"), math.inf), "KeyError('card')")] * 2


def test_each_of_several_runs_catches_the_class_that_it_has_defined(lanemq: LaneMQ, app: App) -> None:
    both = asyncio.Barrier(2)

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> None:
        class Local(Exception): ...

        await both.wait()
        with pytest.raises(Local):
            await job.step("call", throw, Local())

    work.enqueue()
    work.enqueue()
    assert lanemq.drain(app, concurrency=2).completed == 2


@pytest.mark.parametrize("way", ["itself", "cause", "group"])
def test_hooks_and_retry_on_get_the_original(lanemq: LaneMQ, app: App, way: str) -> None:
    original, seen = Declined(), []

    @app.hook
    def watch(job: Job) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            seen.append(error)
            raise

    @app.queue("jobs").task(retries=1, retry_on=lambda error: bool(seen.append(error)))
    async def work(job: Job) -> None:
        try:
            await job.step("charge", throw, original)
        except Declined as error:
            error.add_note("order 7")
            if way == "itself":
                raise
            if way == "cause":
                raise ValueError from error
            raise ExceptionGroup("not paid", [error]) from None

    work.enqueue()
    assert lanemq.drain(app).dead == 1
    part = {"itself": lambda e: e, "cause": lambda e: e.__cause__, "group": lambda e: leaves(e)[0]}[way]
    assert len(seen) >= 2
    assert all(part(each) is original for each in seen)
    assert (original.__notes__, original.__context__) == (["order 7"], None)
    assert {"work", "throw"} <= {each.name for each in traceback.extract_tb(original.__traceback__)}


def test_a_step_that_polls_after_a_caught_error_does_not_fill_the_log(lanemq: LaneMQ, app: App) -> None:
    lengths = []

    def poll() -> None:
        lengths.append(len(app.client.request("GET", log_route(*ref._address[:3]))["entries"]))
        if len(lengths) < 4:
            raise RetryLater(0.001)

    @app.queue("jobs").task
    async def work(job: Job) -> None:
        await incomplete_error(job)
        await job.step("poll", poll)

    ref = work.enqueue()
    assert (lanemq.drain(app).completed, lengths) == (1, lengths[:1] * 4)


def test_a_deploy_may_change_the_calls_after_a_caught_error(lanemq: LaneMQ, app: App) -> None:
    version = ["old"]

    @app.queue("jobs").task
    def work(job: Job) -> str:
        try:
            job.sync.step("call", throw, Declined())
        except Declined:
            job.sync.step(version[0], int)
        job.sync.sleep("nap", "1d")
        return version[0]

    ref = work.enqueue()
    lanemq.drain(app)
    version[0] = "new"
    assert (lanemq.drain(app, skip_sleeps=True).errors, ref.result(0)) == ([], "new")


def test_a_strict_task_stays_with_a_fallback_that_has_failed(lanemq: LaneMQ, app: App) -> None:
    ran = []

    def fail_once(name: str) -> None:
        ran.append(name)
        if ran.count(name) == 1:
            raise ConnectionError

    @app.queue("jobs").task(caught_errors="strict")
    async def work(job: Job) -> None:
        try:
            await job.step("ship", fail_once, "ship")
        except ConnectionError:
            await job.step("refund", fail_once, "refund")

    work.enqueue()
    lanemq.drain(app)
    assert ran == ["ship", "refund", "refund"]


@pytest.mark.parametrize("waits", [True, False])
def test_logging_an_error_adds_no_run(lanemq: LaneMQ, app: App, waits: bool) -> None:
    lines = []

    @app.queue("jobs").task(retries=1)
    async def work(job: Job) -> None:
        lines.append(repr(vars(await incomplete_error(job))))
        await (job.sleep("nap", "1d") if waits else job.step("next", int))
        assert job.attempt > 1

    work.enqueue()
    assert (lanemq.drain(app).errors, len(lines)) == ([], 1 if waits else 2)


def test_a_class_that_is_created_on_first_use_costs_a_retry(lanemq: LaneMQ, app: App) -> None:
    classes = []

    def no_such_key() -> type[Exception]:
        classes[:] = classes or [type("NoSuchKey", (Exception,), {})]
        return classes[0]

    def fail() -> None:
        raise no_such_key()

    @app.queue("jobs").task
    def work(job: Job) -> str:
        try:
            job.sync.step("get", fail)
        except no_such_key():
            job.sync.sleep("nap", "1d")
            return "missing"
        except Exception:
            return job.sync.step("alarm", str, "broken")

    ref = work.enqueue()
    lanemq.drain(app)
    # As in a new process.
    classes.pop().__qualname__ = "Gone"
    assert (lanemq.drain(app, skip_sleeps=True).retried, ref.result(0)) == (1, "missing")


class Frozen(Exception):
    """Like a frozen class of attrs."""

    def __setattr__(self, name: str, value: Any) -> None:
        if not name.startswith("__"):
            raise AttributeError(name)
        super().__setattr__(name, value)


def test_the_copy_of_a_frozen_error_has_its_class(lanemq: LaneMQ, app: App) -> None:
    def charge() -> None:
        raise Frozen(402)

    @app.queue("docs").task(retries=0)
    def pay(job: Job) -> int:
        try:
            job.sync.step("charge", charge)
        except Frozen as error:
            job.sync.sleep("nap", 60)
            return int(error.args[0])
        return 0

    ref = pay.enqueue()
    lanemq.drain(app, skip_sleeps=True)
    assert ref.result(0) == 402


@dataclasses.dataclass
class Card:
    number: int


def invalid(count: int, kind: Any = int) -> Exception:
    with pytest.raises(pydantic.ValidationError) as failure:
        pydantic.TypeAdapter(list[kind]).validate_python(["x"] * count)
    return failure.value


def group(count: int) -> Exception:
    last = [KeyError("k"), ExceptionGroup("inner", [FileNotFoundError(2, "gone"), invalid(2)])]
    return ExceptionGroup("many", [*map(ValueError, range(count)), *last])


def test_the_copy_of_a_large_error_is_right_or_refuses_to_be_used(lanemq: LaneMQ, app: App) -> None:
    keyed = {"__all__": 1, None: 2, b"k": 3}
    refused = "refused"
    cases: list[tuple[Exception, Callable[[Any], Any], Any]] = [
        (ValueError(list(range(5000))), lambda e: 4999 in e.args[0], refused),
        (ValueError(dict.fromkeys(map(str, range(5000)), 1)), lambda e: e.args[0].get("4999"), refused),
        (ValueError({(1, 2): 3}), lambda e: (1, 2) in e.args[0], refused),
        (ValueError({"k" * 101: 3}), lambda e: "k" * 101 in e.args[0], refused),
        (ValueError(keyed), lambda e: e.args[0] == keyed, True),
        (ValueError(httpx.Headers([("Vary", "a"), ("Vary", "b")])), lambda e: e.args[0]["vary"], "a, b"),
        (group(150), lambda e: e.exceptions[150].args[0], "k"),
        (group(3000), lambda e: len(e.exceptions), 3002),
        (group(3000), lambda e: len(e.subgroup((KeyError, FileNotFoundError)).exceptions), 2),
        (group(3000), lambda e: e.exceptions[2999].args[0] == 2999, refused),
        (group(3000), lambda e: e.exceptions[-1].exceptions[0].errno == 2, refused),
        (group(3000), lambda e: e.exceptions[-1].exceptions[1].errors(), refused),
        (invalid(150), lambda e: e.errors()[149]["loc"][0], 149),
        (invalid(3000), lambda e: [isinstance(e, pydantic.ValidationError), e.error_count()], [True, 3000]),
        (invalid(3000), lambda e: e.errors(), refused),
        (invalid(1), lambda e: e.errors()[0]["input"] == "x", refused),
        (invalid(1), lambda e: ["<not stored>" in text for text in (str(e), e.json())], [True, True]),
        (invalid(1, Annotated[str, pydantic.Field(min_length=2)]), lambda e: e.errors()[0]["ctx"], {"min_length": 2}),
        (ValueError(*range(150)), lambda e: e.args[149], 149),
        (ValueError(*range(5000)), lambda e: len(e.args), 5000),
        (ValueError(*range(5000)), lambda e: 4999 in e.args, refused),
        (ValueError(["x" * 20_000]), lambda e: "y" in e.args[0][0], refused),
        (ValueError("x" * 20_000 + "y"), lambda e: str(e)[-2:], "xy"),
        (ValueError(httpx.Response(500, json=["x" * 20_000])), lambda e: e.args[0].json(), refused),
        (ValueError(Card(7)), lambda e: [isinstance(e.args[0], each) for each in (Card, Path)], [True, False]),
        (ValueError(Card(7)), lambda e: [e.args[0] == Card(7), copy.deepcopy(e.args[0]).number], [True, 7]),
    ]

    def check(index: int) -> None:
        raise cases[index][0]

    @app.queue("docs").task(retries=0)
    def read(job: Job, index: int) -> Any:
        try:
            job.sync.step("check", check, index)
        except Exception as error:
            try:
                return cases[index][1](error)
            except TypeError as refusal:
                return refused if "Move the except inside the step" in str(refusal) else str(refusal)

    refs = [read.enqueue(index) for index in range(len(cases))]
    lanemq.drain(app)
    assert [ref.result(0) for ref in refs] == [expected for _, _, expected in cases]


@dataclasses.dataclass(frozen=True)
class Overdrawn(Exception):
    code: int


def test_a_frozen_error_keeps_its_class_in_a_span_and_with_a_note(lanemq: LaneMQ, app: App) -> None:
    for context in (tracing.step_span("charge"), orm.refusing_uncommitted_writes("charge")):
        with pytest.raises(Overdrawn), context:
            raise Overdrawn(402)

    @app.queue("docs").task(retries=0)
    def pay(job: Job) -> None:
        try:
            job.sync.step("parse", lambda: int("x"))
        except ValueError:
            job.sync.step("fallback", lambda: 1)
        raise Overdrawn(402)

    ref = pay.enqueue()
    lanemq.drain(app)
    with pytest.raises(Exception, match="Overdrawn") as failure:
        ref.result(0)
    assert "FrozenInstanceError" not in str(failure.value)
