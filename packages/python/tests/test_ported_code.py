"""What code from other task queues does: it passes ORM rows and enums, and calls its tasks directly."""

import functools
from datetime import UTC, date
from enum import Enum
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from lanemq import Cron, Every, Job, Retry, Unique, Worker
from lanemq._steps.job_log import JobLog


class Row:
    pass


class Plan(Enum):
    FREE = "free"


@pytest.fixture
def docs(app):
    return app.queue("docs")


@pytest.fixture
def echo(docs):
    @docs.task(timeout=None)
    def echo(job: Job | None, n: int = 1) -> list:
        return [n, job and job.account]

    return echo


def test_a_task_with_an_optional_job_can_be_called_directly(lanemq, app, echo):
    ref = echo.using(account="acme").enqueue(2)
    lanemq.drain(app)
    assert (ref.result(), echo(None, 3)) == ([2, "acme"], [3, None])


def test_a_decorator_of_a_handler_can_convert_arguments(lanemq, app, docs):
    def with_rows(function):
        @functools.wraps(function)
        def wrapper(*args, row):
            return function(*args, row=Row())

        return wrapper

    @docs.declare
    def index(row: int) -> str: ...

    @index.handler
    @with_rows
    def run(job: Job, row: Row) -> str:
        return type(row).__name__

    ref = index.enqueue(7)
    lanemq.drain(app)
    assert ref.result() == "Row"


def test_a_worker_names_every_argument_that_cannot_be_sent(app, docs):
    @docs.task
    def index(n: int, rows: list[Row]): ...

    @docs.task
    def late(n: int, job: Job): ...

    @docs.task
    def load() -> Row: ...

    with pytest.raises(TypeError, match=r"argument 'rows'.*Row.*an ID"):
        index.enqueue(1, [])
    with pytest.raises(TypeError, match=r"'index'.*'rows'.*\n.*'late'.*first parameter.*\n.*'load'.*result.*Row"):
        Worker(app)


@pytest.mark.parametrize(("account", "text"), [(0, "0"), (UUID(int=1), str(UUID(int=1))), (Plan.FREE, "free")])
def test_every_call_takes_the_same_kinds_of_account(docs, echo, account, text):
    docs.configure_account(account, weight=2)
    ref = echo.using(account=account, unique=Unique(1)).enqueue()
    echo.using(account=account).schedule(1, Every("1d"))
    assert (ref.account, echo.find(1, account=account).id) == (text, ref.id)
    assert [each.account for each in docs.schedules(account=account)] == [text]


def test_a_job_is_found_by_an_enum(docs, echo):
    declared = docs.task(unique=Unique(Plan.FREE))(lambda: None)
    assert declared.enqueue().id == declared.find("free").id
    assert echo.using(key=Plan.FREE).enqueue().id == echo.find(Plan.FREE).id
    assert echo.using(lane=Plan.FREE, unique=Unique(1)).enqueue().id == echo.find(1, lane=Plan.FREE).id


def test_an_enum_names_a_lane_and_a_key_by_its_value(echo):
    job = echo.using(account=Plan.FREE, lane=Plan.FREE, key=Plan.FREE).prepare()
    assert (job.partition, job.key) == ("free:free", "echo:free")


def test_a_parent_of_release_07_finds_the_children_that_an_enum_has_named(lanemq, app, docs, echo, monkeypatch):
    name, put = "Plan.FREE", JobLog.put

    @docs.task
    def parent(job: Job) -> list:
        return job.sync.gather("all", [echo.using(delay="1h", **{each: name}).prepare() for each in ("lane", "key")])

    def put_as_07(log, key, value, *rest):
        return put(log, key, value.replace(b',"redriven":false', b""), *rest)

    monkeypatch.setattr(JobLog, "put", put_as_07)
    ref = parent.enqueue()
    assert lanemq.drain(app).completed == 0
    name = Plan.FREE
    assert lanemq.drain(app, delayed=True).completed == 3
    assert ref.result(0) == [[1, None]] * 2


def test_an_enqueue_hook_sees_default_arguments(app, echo):
    app.on_enqueue(lambda job: {"n": str(job.args["n"])})
    assert echo.prepare().headers["n"] == "1"


@pytest.mark.parametrize(("zone", "name"), [(ZoneInfo("Europe/Rome"), "Europe/Rome"), (UTC, "UTC")])
def test_a_schedule_takes_a_zone_object(docs, echo, zone, name):
    assert echo.schedule(1, Cron("0 4 * * *", tz=zone)).astimezone(zone).hour == 4
    assert [each.tz for each in docs.schedules()] == [name]


def test_errors_say_what_to_pass(echo):
    with pytest.raises(TypeError, match=r"unknown option 'countdown'.* delay,"):
        echo.using(countdown=1)
    for unfit in (None, date.today()):
        with pytest.raises(TypeError, match="is not a duration: use seconds"):
            Retry(unfit)
