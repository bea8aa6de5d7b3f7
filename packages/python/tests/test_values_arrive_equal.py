"""A value arrives equal, or its call fails, as in tests/tasks/values-arrive-equal.test.ts."""

import array
import asyncio
import builtins
import collections
import contextlib
import dataclasses
import datetime as dt
import decimal
import email.utils
import fractions
import functools
import ipaddress
import pathlib
import types
import uuid
import zoneinfo
from typing import Any

import pytest
from pydantic import BaseModel, PrivateAttr

from lanemq import Job, JobFailed, Retry, RetryLater

ARGUMENTS = [([1, 2],), ([("a", 1)],), (2027, 1, 2), ("1.5",), ("10.0.0.1",), (5,), ("1" * 32,), ("b", [1]), ()]


def instances():
    """One of each public class of the modules that define the standard library's values."""
    for module in (builtins, collections, dt, decimal, fractions, ipaddress, pathlib, uuid, array):
        for name, kind in vars(module).items():
            is_value = isinstance(kind, type) and not issubclass(kind, BaseException | collections.abc.Iterator)
            for arguments in ARGUMENTS if is_value and not name.startswith("_") else ():
                with contextlib.suppress(Exception):
                    if (value := kind(*arguments)) == kind(*arguments):
                        yield value
                        break
    yield from (types.SimpleNamespace(a=1), dt.datetime(2027, 1, 2, tzinfo=dt.UTC), [(1, uuid.UUID(int=1))])


def test_what_is_taken_as_an_argument_arrives_equal_and_can_be_a_result(lanemq, app):
    values, seen, queue = list(instances()), {}, app.queue("values")
    take = queue.task(name="take")(lambda index, value: seen.update({index: value}))
    give = queue.task(name="give")(lambda index: values[index])

    @queue.task(retries=0)
    async def through(job: Job, index: int) -> bool:
        stepped = await job.step("step", lambda: values[index])
        return [stepped, *await job.gather("child", [give.prepare(index)])] == [values[index]] * 2

    taken = []
    for index, value in enumerate(values):
        with contextlib.suppress(ValueError):
            take.enqueue(index, value)
            taken.append(index)
    results = [give.enqueue(index) for index in range(len(values))]
    passed = [through.enqueue(index) for index in taken]
    lanemq.drain(app)
    assert {tuple, set, bytes, dt.date, dt.timedelta, decimal.Decimal, uuid.UUID} <= {type(values[at]) for at in taken}
    assert seen == {index: values[index] for index in taken}
    assert [ref.result(0) for ref in passed] == [True] * len(taken)
    for index, ref in enumerate(results):
        with contextlib.nullcontext() if index in taken else contextlib.suppress(JobFailed):
            assert ref.result(0) == values[index]


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (tuple, (1, (2,))),
        (tuple[str, Any], ("id", uuid.UUID(int=1))),
        (collections.deque, collections.deque([dt.date(2027, 1, 2)])),
        (uuid.UUID | str, str(uuid.UUID(int=1))),
    ],
)
def test_a_result_arrives_equal_where_its_annotation_leaves_a_part_open(lanemq, app, kind, value):
    def give():
        return value

    give.__annotations__ = {"return": kind}
    child = app.queue("q").task(give)

    @app.queue("parents").task
    async def parent(job: Job) -> bool:
        return await job.gather("child", [child.prepare()]) == [value]

    refs = [child.enqueue(), parent.enqueue()]
    lanemq.drain(app)
    assert [ref.result(0) for ref in refs] == [value, True]


def test_a_time_of_day_keeps_its_offset_and_is_refused_with_a_zone_that_has_none(lanemq, app):
    @app.queue("q").task
    def echo(at: dt.time) -> dt.time:
        return at

    ref = echo.enqueue(dt.time(9, tzinfo=dt.UTC))
    lanemq.drain(app)
    assert ref.result(0) == dt.time(9, tzinfo=dt.UTC)
    with pytest.raises(ValueError, match="would lose its time zone"):
        echo.enqueue(dt.time(9, tzinfo=zoneinfo.ZoneInfo("Europe/Rome")))


def test_a_reader_that_declares_another_type_gets_that_type(lanemq, app):
    ref = app.queue("q").task(name="give")(lambda: uuid.UUID(int=1)).enqueue()
    lanemq.drain(app)

    @type(app)().queue("q").declare
    def give() -> str: ...

    assert give.job(ref.id).result(0) == app.job(ref.id).result(0) == str(uuid.UUID(int=1))


class Cart(BaseModel):
    total: int
    _discount: int = 0
    _lock: object = PrivateAttr(default_factory=object)
    _double: int

    def model_post_init(self, _):
        self._double = 2 * self.total


def test_a_model_is_refused_only_if_a_private_attribute_would_change(lanemq, app):
    @app.queue("q").task
    def pay(cart: Cart, discount: int) -> list[Cart]:
        cart._discount = discount
        return [cart]

    same, changed = pay.enqueue(Cart(total=2), 0), pay.enqueue(Cart(total=2), 5)
    lanemq.drain(app)
    [cart] = same.result(0)
    assert cart._double == 4
    with pytest.raises(JobFailed, match="_discount is a private attribute"):
        changed.result(0)
    cart._discount = 5
    with pytest.raises(ValueError, match=r"cart\._discount is a private attribute"):
        pay.enqueue(cart, 0)


@dataclasses.dataclass
class Basket:
    total: int

    def __post_init__(self):
        self.double = 2 * self.total

    @functools.cached_property
    def label(self):
        return str(uuid.uuid4())


@pytest.mark.parametrize("name", ["double", "discount"])
def test_a_dataclass_is_refused_only_if_an_attribute_that_is_no_field_would_change(lanemq, app, name):
    @app.queue("q").task
    def pay(basket: Basket) -> int:
        return basket.double

    basket = Basket(2)
    assert basket.label
    ref = pay.enqueue(basket)
    lanemq.drain(app)
    assert ref.result(0) == 4
    setattr(basket, name, 5)
    with pytest.raises(ValueError, match=rf"basket\.{name} is not a field"):
        pay.enqueue(basket)


class Line(BaseModel):
    _order: Any = None
    _note: str = ""


class Order(BaseModel):
    lines: list[Line]
    _average: float = float("nan")
    _count: Any

    def model_post_init(self, _):
        self._count = self.count
        for line in self.lines:
            line._order = self

    def count(self):
        return len(self.lines)


def test_a_private_attribute_may_refer_back_to_its_model(lanemq, app):
    @app.queue("q").task
    def echo(order: Order) -> Order:
        return order

    order = Order(lines=[Line() for _ in range(50)])
    ref = echo.enqueue(order)
    lanemq.drain(app)
    assert ref.result(0).lines[0]._order._count() == 50
    order.lines[-1]._note = "changed"
    with pytest.raises(ValueError, match="_note is a private attribute"):
        echo.enqueue(order)


async def forgotten(step):
    asyncio.ensure_future(step)  # noqa: RUF006
    await asyncio.sleep(0.05)


async def still_running(step):
    asyncio.ensure_future(step)  # noqa: RUF006
    await asyncio.sleep(0)


async def nested(step):
    async def outer():
        await asyncio.create_task(step)

    await forgotten(outer())


async def gathered(step):
    await forgotten(asyncio.gather(step))


async def unchecked(step):
    await asyncio.wait([asyncio.create_task(step)])


async def awaited_late(step):
    task = asyncio.create_task(step)
    await asyncio.sleep(0.2)
    await asyncio.gather(task, return_exceptions=True)


async def asked(step):
    [task], _ = await asyncio.wait([asyncio.create_task(step)])
    task.exception()


async def lost_race(step):
    await asyncio.wait(map(asyncio.create_task, [step, asyncio.sleep(0)]), return_when=asyncio.FIRST_COMPLETED)


UNHANDLED, HANDLED = [forgotten, still_running, nested, gathered, unchecked], [awaited_late, asked, lost_race]


@pytest.mark.parametrize("start", [*UNHANDLED, *HANDLED])
def test_a_step_whose_error_nothing_retrieves_fails_the_run_and_is_repeated(lanemq, app, start):
    calls = []

    async def charge(attempt):
        await asyncio.sleep(0.01)
        calls.append(attempt)
        if attempt == 1:
            raise ConnectionError("it is down")

    @app.queue("q").task
    async def work(job: Job) -> None:
        await start(job.step("charge", charge, job.attempt))

    ref = work.enqueue()
    lanemq.drain(app)
    assert ref.status().outcome == "succeeded"
    assert calls == ([1, 2] if start in UNHANDLED else [1])
    assert ["it is down" in each.error for each in ref.status().errors] == [True] * (start in UNHANDLED)


def test_delays_take_iso_strings_and_both_forms_of_retry_after(lanemq, app):
    at = dt.datetime.now(dt.UTC) + dt.timedelta(hours=1)
    task = app.queue("q").declare(name="work")(lambda: None)
    for delay in (at, at.isoformat(), email.utils.format_datetime(at, usegmt=True), "3600", "PT1H"):
        assert [round(kind(delay).delay / 1800) for kind in (RetryLater, Retry)] == [2, 2]
        task.using(delay=delay).enqueue()
    due = [dt.datetime.fromisoformat(row["dueAt"]) for row in app.client.request("GET", "/api/v1/due")["messages"]]
    assert [round((each - at) / dt.timedelta(minutes=30)) for each in due] == [0] * 5
    assert RetryLater(at - dt.timedelta(hours=2)).delay == 0
    for delay in ("2027-03-04T09:00", "P1M", "P"):
        with pytest.raises(ValueError, match=r"needs a time zone|is not a duration"):
            RetryLater(delay)
