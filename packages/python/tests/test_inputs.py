"""What people type gives the right result or a clear error. tests/tasks/inputs.extended.test.ts runs the same table."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Literal
from uuid import UUID, uuid4

import pytest
from django.utils.datastructures import MultiValueDict
from django.utils.functional import lazystr
from pydantic import BaseModel, Field, PositiveInt, StrictStr
from servers import ROOT, Broker, Process, beside, free_port, until

from lanemq import (
    App,
    Cron,
    Debounce,
    Every,
    Job,
    LaneError,
    Limits,
    Retry,
    RetryLater,
    Unique,
    Worker,
)
from lanemq.__main__ import main
from lanemq._base.warn import warn_once

TABLE = json.loads((ROOT / "tests/tasks/inputs.json").read_text())
ID = UUID(int=1)
FORM = MultiValueDict({"a": ["1"]})
CHOICES = MultiValueDict({"a": ["1", "2"]})


@pytest.fixture
def queue(app):
    return app.queue(uuid4().hex)


def assert_warned(caplog, expected):
    assert [str(expected) in text for text in caplog.messages] == [True] * bool(expected), caplog.messages


@pytest.mark.parametrize(("text", "ms"), [*TABLE["durations"], ("30", 30_000), ("1s  1m", 61_000)])
def test_durations(text, ms):
    if ms is None:
        with pytest.raises(ValueError, match="not a duration"):
            RetryLater(text)
    else:
        assert Retry(text).delay == RetryLater(text).delay == ms / 1000


@pytest.mark.parametrize("kind", [Retry, RetryLater])
@pytest.mark.parametrize("unit", [1, 1000])
def test_a_timestamp_is_no_delay(kind, unit):
    with pytest.raises(ValueError, match="is a timestamp"):
        kind(datetime.now(UTC).timestamp() * unit + 5)


@pytest.mark.parametrize("option", ["delay", "expires", "timeout"])
def test_a_timestamp_is_no_duration(queue, option):
    task = queue.task(lambda: None)
    task.using(**{option: 300 * 86_400}).enqueue()
    with pytest.raises(ValueError, match="is a timestamp"):
        task.using(**{option: datetime.now(UTC).timestamp() + 60}).enqueue()


@pytest.mark.parametrize("option", ["delay", "expires"])
def test_unix_seconds_are_no_milliseconds(queue, option):
    time = datetime.fromtimestamp(datetime.now(UTC).timestamp() / 1000, UTC)
    with pytest.raises(ValueError, match="Unix seconds"):
        queue.task(lambda: None).using(**{option: time}).enqueue()


@pytest.mark.parametrize("row", TABLE["schedules"], ids=str)
def test_schedules(queue, caplog, row):
    task, when = queue.task(lambda: None), Cron(row.get("cron", "0 8 1 7 *"), tz=row.get("zone", "UTC"))
    if "error" in row:
        with pytest.raises(LaneError, match=row["error"]):
            task.schedule("a", when)
    else:
        assert f"{task.schedule('a', when):%H:%M}".endswith(row["utc"])
        assert_warned(caplog, row.get("warning"))


def test_the_abbreviation_of_a_local_zone_is_refused(queue):
    task = queue.task(lambda: None)

    def hour(name, offset):
        return task.schedule("a", Cron("0 8 1 1 *", tz=timezone(timedelta(hours=offset), name))).hour

    assert hour("UTC", 0) == 8
    for zone in (("CST", -6), ("CST", 8), ("IST", 1), ("BST", 1)):
        with pytest.raises((ValueError, LaneError), match="ambiguous"):
            hour(*zone)


def options_of(given):
    kinds = {"unique": Unique, "debounce": lambda key: Debounce(key, "1h")}
    return {name: kinds[name](value) if name in kinds else value for name, value in given.items()}


CONSTANTS = [{"task": {name: "doc"}, "error": "write '{doc}'"} for name in ("account", "lane")]


@pytest.mark.parametrize("row", TABLE["calls"] + CONSTANTS, ids=str)
def test_calls(app, caplog, row):
    warn_once.cache_clear()
    queue = app.queue(uuid4().hex, forget_after=row.get("forgetAfter"))

    def enqueue():
        task = queue.task(name=queue.name, **options_of(row.get("task", {})))(lambda doc: None)
        for doc in row.get("docs", ["d1", "d2", "d3"]):
            task.using(**options_of(row.get("job", {}))).enqueue(doc)

    if "error" in row:
        with pytest.raises(ValueError, match=row["error"]):
            enqueue()
    else:
        enqueue()
        assert queue.counts()["queued"] == row["jobs"]
        assert_warned(caplog, row.get("warning"))


def test_a_zone_is_not_refused_for_a_schedule_that_runs_all_day(queue):
    when = Cron("*/5 * * * *", tz=timezone(timedelta(hours=8), "CST"))
    assert queue.task(lambda: None).schedule("a", when).minute % 5 == 0


def test_a_template_is_refused_on_each_way_to_the_broker(queue):
    task = queue.task(lambda doc: None)
    for call in (
        lambda: task.schedule("{doc[id]}", Every("1h"), {"id": 7}),
        lambda: task.using(key="{doc}").prepare(7),
        lambda: task.using(object(), key="{doc}").enqueue(7),
    ):
        with pytest.raises(ValueError, match="not filled in"):
            call()


class Card(BaseModel):
    kind: Literal["card"]
    id: str
    card: Any = None


class Cash(BaseModel):
    kind: Literal["cash"]
    id: int | str
    till: str


class Exact(BaseModel, strict=True):
    id: str


def echo(queue, kind):
    @queue.task
    def show(value: kind):
        return repr(value)

    return show


@pytest.mark.parametrize(
    ("kind", "given", "received"),
    [
        (str, ID, str(ID)),
        (str, 7, "7"),
        (str | None, Decimal("1.50"), "1.50"),
        (list[str], [Path("a/b"), date(2030, 1, 2), lazystr("hi")], ["a/b", "2030-01-02", "hi"]),
        (str | list[str], [ID], [str(ID)]),
        (set[str], {ID}, {str(ID)}),
        (dict[str, str], {ID: ID}, {str(ID): str(ID)}),
        (tuple[str, UUID, str | int], (ID, ID, 7), (str(ID), ID, 7)),
        (list[str], {ID: 1}.keys(), [str(ID)]),
        (tuple[StrictStr, str], ("7", 7), ("7", "7")),
        (list[str], range(1000, 1002), ["1000", "1001"]),
        (dict[str, str] | dict[str, str | int], {"a": 1, "b": ID}, {"a": 1, "b": str(ID)}),
        (
            list[Card | Cash],
            [{"kind": "cash", "id": 1, "till": 2}, {"kind": "card", "id": 1}],
            [Cash(kind="cash", id=1, till="2"), Card(kind="card", id="1")],
        ),
        (
            Annotated[Card | Cash, Field(discriminator="kind")],
            {"kind": "card", "id": 1, "card": {"id": 2}},
            Card(kind="card", id="1", card={"id": 2}),
        ),
        (dict[str, str], FORM, {"a": "1"}),
        (Any, dict(CHOICES.lists()), {"a": ["1", "2"]}),
    ],
)
def test_a_value_gets_its_obvious_form(lanemq, queue, kind, given, received):
    before, ref = repr(given), echo(queue, kind).enqueue(given)
    lanemq.drain(queue.app)
    assert (ref.result(), repr(given)) == (repr(received), before)


@pytest.mark.parametrize("given", [None, True, 1.0, datetime(2030, 1, 2, tzinfo=UTC), [ID]])
def test_other_values_are_no_strings(queue, given):
    with pytest.raises(ValueError, match="valid string"):
        echo(queue, str).enqueue(given)


@pytest.mark.parametrize(("kind", "given"), [(PositiveInt | str, -1), (dict[str, int], {1: 1, Path("1"): 2})])
def test_a_string_evades_no_bound_and_merges_no_keys(queue, kind, given):
    with pytest.raises(ValueError, match="valid string"):
        echo(queue, kind).enqueue(given)


@pytest.mark.parametrize(
    ("kind", "given"),
    [
        (StrictStr, 7),
        (StrictStr | bytes, 7),
        (list[StrictStr | None], [ID]),
        (dict[StrictStr, str], {7: 7}),
        (Exact, {"id": 7}),
    ],
)
def test_a_strict_string_takes_nothing_else(queue, kind, given):
    with pytest.raises(ValueError, match="valid string"):
        echo(queue, kind).enqueue(given)


def test_a_form_that_would_get_or_lose_lists_is_refused(queue):
    for kind, form in [(Any, [FORM]), (dict, CHOICES), (list[dict[str, str]], [CHOICES])]:
        with pytest.raises(ValueError, match=r"dict\(form.lists"):
            echo(App().queue("forms"), kind).prepare(form)
    with pytest.raises(ValueError, match=r"dict\(form.lists"):
        echo(queue, Any).enqueue(1).send("form", FORM)


def test_a_job_passes_on_its_headers_but_not_its_options(lanemq, queue):
    @queue.task
    def child(job: Job):
        return job.headers

    @queue.task(retries=0)
    async def parent(job: Job):
        return (await child.using(headers={**job.headers, "b": "2"}).aenqueue()).id

    ref = parent.using(key="k", priority=1, timeout="1h", headers={"a": "1"}).enqueue()
    lanemq.drain(queue.app)
    assert child.job(ref.result()).result() == {"a": "1", "b": "2"}


def test_a_rate_can_be_a_fraction(app):
    task = app.queue("calls", limits=Limits(per_second=0.0001)).task(lambda: None)

    def call_twice():
        task.enqueue().result(60)
        with pytest.raises(TimeoutError, match=r"still pending[^,]+$"):
            task.enqueue().result(0.1)

    beside([Worker(app)], call_twice)


def test_result_says_that_no_worker_has_the_task(queue, caplog, monkeypatch):
    monkeypatch.setattr("lanemq._tasks.job_ref._FIRST_POLL_SECONDS", 0.01)
    monkeypatch.setattr("lanemq._tasks.missing_workers._LOOKUP_SECONDS", 60)
    waited, timed = (queue.declare(name=name)(lambda: None).enqueue() for name in ("waited", "timed"))
    with pytest.raises(TimeoutError, match=r"no worker for task 'timed' .*python -m lanemq worker"):
        timed.result(-1)
    with ThreadPoolExecutor() as pool:
        pool.submit(waited.result, 90)
        until(lambda: "no worker for task 'waited'" in caplog.text)
        waited.cancel()


def test_a_wrong_url_or_option_names_the_remedy(own, tmp_path):
    broker = own(Broker(tmp_path))
    urls = {broker.url + end: remedy for end, remedy in TABLE["urls"]}
    for url, remedy in (urls | {f"http://127.0.0.1:{free_port()}": "lanemq serve"}).items():
        with pytest.raises(LaneError, match=f"{remedy}[^;]+$"):
            App(url, retry_for=0).queue("jobs").task(lambda: None).enqueue()
    with pytest.raises(TypeError, match="'tokn': the options are token"):
        App(tokn="a")


@pytest.mark.parametrize(
    ("command", "remedy"),
    [
        ("serve --port 1", "`lanemq serve`"),
        ("shop:app", "lanemq worker shop:app"),
        ("worker shop/jobs.py", "worker shop.jobs:app"),
        ("worker src/jobs.ts", "lanemq-worker src/jobs.ts"),
    ],
)
def test_a_wrong_command_names_the_right_one(command, remedy, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["lanemq", *command.split()])
    with pytest.raises(SystemExit, match="2"):
        main()
    assert remedy in capsys.readouterr().err


def test_a_worker_finds_the_tasks_of_installed_apps(app, own, tmp_path):
    (tmp_path / "blog").mkdir()
    (tmp_path / "settings.py").write_text("INSTALLED_APPS = ['blog', 'django.contrib.contenttypes']")
    (tmp_path / "jobs.py").write_text("import lanemq\napp = lanemq.App()\napp.autodiscover_tasks()")
    (tmp_path / "blog/tasks.py").write_text("""if True:
        from django.contrib.contenttypes.models import ContentType
        from jobs import app

        @app.queue("blog").task(run_in="process")
        def model():
            return ContentType.__name__
    """)
    command = [sys.executable, "-m", "lanemq", "worker", "jobs:app"]
    own(Process(command, {"DJANGO_SETTINGS_MODULE": "settings"}, cwd=tmp_path)).wait_for("ready")
    assert app.queue("blog").declare(name="model")(lambda: None).enqueue().result(60) == "ContentType"


def test_the_django_backend_reads_the_same_inputs(lanemq):
    program = """if True:
        import django.conf, lanemq, lanemq.django, pytest, uuid
        from django.http import QueryDict
        from django.tasks import task
        django.conf.settings.configure(TASKS={"default": {"BACKEND": "lanemq.django.Backend"}})

        @task(timeout="2 hours")
        def index(doc): ...

        with pytest.raises(django.tasks.exceptions.InvalidTask, match="write '{doc}'"):
            task(account="doc")(index.func)

        @task(takes_context=True, priority=1, unique=lanemq.Unique("{doc}"))
        def parent(context, doc):
            index.using(headers=context.job.headers).enqueue(doc)
            worker.stop()

        with pytest.raises(ValueError, match="pass the value itself"):
            index.using(debounce=lanemq.Debounce("{doc}", "5s")).enqueue(1)
        for lossy in (QueryDict("a=1&a=2"), [{7: 5}]):
            with pytest.raises(ValueError, match="would"):
                index.enqueue(lossy)
        assert index.enqueue(QueryDict("a=1")).args == [{"a": "1"}]

        @task(takes_context=True)
        def send(context, id: str, other: uuid.UUID = None, *more: "list[str]", bare=None, **rest: str | None): ...

        django.setup()
        id = uuid.uuid4()
        sent = send.get_result(send.enqueue(id, "a", [7], [id], to=id, number=7).id)
        assert (sent.args, sent.kwargs) == ([str(id), "a", [7], [str(id)]], {"to": str(id), "number": 7})
        send.prepare(id=id)
        send.schedule("hourly", lanemq.Every("1h"), id)
        for name in ("other", "bare"):
            with pytest.raises(TypeError, match="Unsupported type"):
                send.enqueue("a", **{name: id})
        parent.enqueue("{doc}")
        worker = lanemq.Worker(lanemq.django.worker_app())
        worker.run()
    """
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120, check=False)
    assert ended.returncode == 0, ended.stderr
