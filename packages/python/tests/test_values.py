"""Arguments and results arrive as they were sent, or the call raises."""

import dataclasses
import enum
import importlib
import inspect
import itertools
import json
import subprocess
import sys
from collections import deque
from collections.abc import Generator, Iterable
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import PurePosixPath
from types import SimpleNamespace
from typing import Annotated, Any, Literal, NamedTuple, TypedDict
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from pydantic import AfterValidator, BaseModel, ConfigDict, Field, PlainSerializer, RootModel, SecretStr, create_model
from pydantic.alias_generators import to_pascal
from releases import RELEASES
from servers import IS_SOAK, PROGRAMS, ROOT

from lanemq import App, DeadLetter, Job, Push


class Colour(enum.Enum):
    RED = "red"
    BLUE = 2


class Kind(NamedTuple):
    annotation: Any
    values: st.SearchStrategy
    is_exact: bool = True  # Then no value may be refused.


ZONES = st.sampled_from([None, UTC, timezone(timedelta(hours=-3, minutes=-30))])
TEXT = st.text(max_size=5) | st.sampled_from(["abcd", "1", "null", "2020-01-02", "red", "a/~b"])
BYTES = Kind(bytes, st.binary(max_size=5))
KEYS = [Kind(str, TEXT), Kind(int, st.integers()), Kind(UUID, st.uuids()), Kind(date, st.dates())]
LEAVES = [
    *KEYS,
    Kind(bool, st.booleans()),
    Kind(float, st.floats(allow_nan=False, allow_infinity=False)),
    Kind(Decimal, st.decimals(allow_nan=False, allow_infinity=False)),
    Kind(datetime, st.datetimes(timezones=ZONES)),
    Kind(time, st.times(timezones=ZONES)),
    Kind(timedelta, st.timedeltas(timedelta(days=-9999), timedelta(days=9999))),
    Kind(Colour, st.sampled_from(Colour)),
    Kind(Literal["a", 1], st.sampled_from(["a", 1])),
    Kind(PurePosixPath, st.just(PurePosixPath("a/b"))),
    Kind(type(None), st.none()),
    BYTES._replace(is_exact=False),  # In a model they follow its configuration.
    Kind(datetime, st.datetimes(datetime(1970, 1, 1), timezones=st.just(ZoneInfo("Europe/Zurich"))), False),
    Kind(float, st.floats(), False),
    Kind(SecretStr, TEXT.map(SecretStr), False),
]
Score = Annotated[float, PlainSerializer(lambda score: round(score, 1))]
Hour = Annotated[datetime, PlainSerializer(lambda at: at.replace(minute=0))]
Word = Annotated[str, PlainSerializer(str.upper)]
SERIALIZED = [Kind(Score, st.floats(0, 9)), Kind(Hour, st.datetimes()), Kind(Word, TEXT)]
SERIALIZED += [Kind(each.annotation | None, each.values | st.none()) for each in SERIALIZED]
CONFIGS = [
    ({}, True),
    ({"extra": "allow"}, True),
    ({"alias_generator": to_pascal, "serialize_by_alias": True, "validate_by_name": True}, True),
    ({"ser_json_bytes": "base64", "val_json_bytes": "base64"}, True),
    ({"ser_json_bytes": "base64"}, False),
    ({"extra": "forbid"}, False),
]


@st.composite
def kinds(draw, depth=3, leaves=LEAVES):
    shapes = ["model", "leaf", "union", "any", "list", "tuple", "set", "dict", "dataclass", "typed dict", "root"]
    shape = draw(st.sampled_from(shapes)) if depth else "leaf"
    if shape == "leaf":
        return draw(st.sampled_from(leaves))
    if shape == "set":
        a, collect = draw(st.sampled_from(KEYS)), draw(st.sampled_from([set, frozenset]))
        return Kind(collect[a.annotation], st.lists(a.values, max_size=3).map(collect))
    a = draw(kinds(depth - 1, leaves))
    if shape == "any":
        return Kind(Any, a.values, False)
    if shape == "root":
        root = RootModel[a.annotation]
        return Kind(root, a.values.map(root.model_construct), a.is_exact)
    if shape == "list":
        declared, collect = draw(st.sampled_from([(list, list), (deque, deque), (Iterable, list)]))
        return Kind(declared[a.annotation], st.lists(a.values, max_size=2).map(collect), a.is_exact)
    if shape == "dict":
        key = draw(st.sampled_from(KEYS))
        return Kind(dict[key.annotation, a.annotation], st.dictionaries(key.values, a.values, max_size=2), a.is_exact)
    b = draw(kinds(depth - 1, leaves))
    is_exact, fields = a.is_exact and b.is_exact, {"a": a.annotation, "b": b.annotation}
    if shape == "union":
        return Kind(a.annotation | b.annotation, a.values | b.values, False)
    if shape == "tuple":
        return Kind(tuple[a.annotation, b.annotation], st.tuples(a.values, b.values), is_exact)
    if shape == "typed dict":
        values = st.fixed_dictionaries({}, optional={"a": a.values, "b": b.values})
        return Kind(TypedDict("Typed", fields, total=False), values, is_exact)
    if shape == "dataclass":
        data = dataclasses.make_dataclass("Data", fields.items())
        return Kind(data, st.builds(data, a.values, b.values), is_exact)
    config, is_sound = draw(st.sampled_from(CONFIGS))
    optional = {"b": (b.annotation, draw(b.values)), "id": (UUID, Field(default_factory=uuid4))}
    model = create_model("Model", __config__=ConfigDict(**config), a=a.annotation, **optional)
    values = st.fixed_dictionaries({"a": a.values}, optional={"b": b.values, "id": st.uuids()})
    return Kind(model, values.map(lambda given: model.model_construct(**given)), is_exact and is_sound)


def described(value):
    """Equal only for values that a program cannot tell apart."""
    if isinstance(value, BaseModel):
        return (
            value.__pydantic_generic_metadata__["origin"] or type(value),
            described(vars(value)),
            value.model_fields_set,
        )
    if dataclasses.is_dataclass(value):
        return type(value), described(vars(value))
    if isinstance(value, dict):
        return type(value), {described(key): described(item) for key, item in value.items()}
    if isinstance(value, set | frozenset):
        return type(value), set(map(described, value))
    if isinstance(value, list | tuple | deque):
        return type(value), list(map(described, value))
    if isinstance(value, datetime) and isinstance(value.tzinfo, ZoneInfo):
        return str(value), value.tzinfo.key
    return type(value), value.get_secret_value() if isinstance(value, SecretStr) else str(value)


def echo_task(app, kind, seen=None):
    def echo(value):
        if seen is not None:
            seen.append(value)
        return value

    echo.__annotations__ = {"value": kind, "return": kind}
    return app.queue("docs").task(name=uuid4().hex)(echo)


@settings(max_examples=400, derandomize=True, database=None, deadline=None, suppress_health_check=list(HealthCheck))
@given(st.data())
def test_a_value_arrives_as_it_was_sent_or_the_call_raises(data):
    kind = data.draw(kinds())
    signature = echo_task(App(), kind.annotation)._signature

    def as_argument(value):
        job = json.loads(signature.encode_job({"value": value}))
        return signature.decode_arguments(job)["value"]

    def as_result(value):
        stored = json.loads(text := signature.encode_result(value))
        return signature.decode_result(stored, getattr(text, "hint", None))

    def as_step(value):
        stored = json.loads(b"{%s}" % signature._result.encode_returned(value, "step", "step"))
        return signature._result.decode(stored["value"], "step", stored.get("types"))

    for value in data.draw(st.lists(kind.values, min_size=1, max_size=3)):
        for send in (as_argument, as_result, as_step):
            try:
                sent = signature.bind((value,), {})["value"]
                received = send(sent)
            except ValueError:
                assert not kind.is_exact
            else:
                assert described(received) == described(sent)


@pytest.fixture(scope="module")
def released_apps(tmp_path_factory):
    """The `App` of each release, from a package of another name."""
    folder = tmp_path_factory.mktemp("releases")
    for release in RELEASES:
        command = ["git", "archive", f"--prefix=lanemq_{release}/", f"{release}:packages/python/src/lanemq"]
        subprocess.run(["tar", "-x"], input=subprocess.check_output(command, cwd=ROOT), cwd=folder, check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        return [importlib.import_module(f"lanemq_{release}").App for release in RELEASES]


def stored(task, place, value):
    return task.prepare(value)._payload if place == "argument" else task._signature.encode_result(value)


def received(task, place, text):
    data, decode = json.loads(text), task._signature.decode_arguments
    if place == "result":
        return described(task._signature.decode_result(data))
    given = {"payload": data, "data": data["args"], "unset": data.get("unset")}
    return described(decode(*map(given.get, inspect.signature(decode).parameters))["value"])


@pytest.mark.filterwarnings("ignore")
@settings(
    max_examples=300 if IS_SOAK else 100,
    derandomize=True,
    database=None,
    deadline=None,
    suppress_health_check=list(HealthCheck),
)
@given(st.data())
def test_values_convert_as_in_earlier_releases_unless_those_changed_them(released_apps, data):
    kind = data.draw(kinds(leaves=LEAVES + SERIALIZED))
    task, *earlier = (echo_task(app(), kind.annotation) for app in (App, *released_apps))
    value = data.draw(kind.values)
    for old, place in itertools.product(earlier, ("argument", "result")):
        try:
            sent = task._signature.bind((value,), {})["value"]
            expected = received(old, place, text := stored(old, place, sent))
        except ValueError:
            continue
        if "ValidatorIterator" in str(expected):
            continue  # Releases lost the items of some iterables.
        assert received(task, place, text) == expected
        try:
            text = stored(task, place, sent)
        except ValueError:
            assert expected != described(sent)
            continue
        if expected == described(sent):
            assert received(task, place, text) == expected
        if old is earlier[-1]:
            assert received(old, place, text) == expected or expected != described(sent)


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(
    ("first", "later", "role"),
    [("0.7", "this", "user"), ("this", "latest", "user"), ("0.7", "this", "system"), ("this", "this", "system")],
)
def test_a_gather_of_message_parts_resumes_in_another_release(lanemq, released_apps, first, later, role):
    from openai.types.chat import ChatCompletionMessageParam

    def declare(release, role):
        kind = {"0.7": released_apps[1], "latest": released_apps[-1], "this": App}[release]
        package = kind.__module__.partition(".")[0]
        app = sys.modules[package].App()
        broker = SimpleNamespace(url=lanemq.url, token=lambda _: lanemq.token, directory=None)
        testing = importlib.import_module(f"{package}.testing").LaneMQ(broker, None)

        @app.queue("docs").task(name="child")
        def child(messages: list[ChatCompletionMessageParam]) -> int:
            return len(messages)

        @app.queue("docs").task(name="parent")
        async def parent(job: sys.modules[package].Job) -> list[int]:
            messages = [{"role": role, "content": [{"type": "text", "text": "a"}]}]
            return await job.gather("all", [child.prepare(messages), child.using(delay="1h").prepare([])])

        return parent, lambda **options: testing.drain(app, **options)

    parent, drain = declare(first, "user")
    ref = parent.enqueue()
    assert drain().errors == []
    errors = declare(later, role)[1](delayed=True).errors
    assert ref.result(60) == [1, 0] if role == "user" else "other children" in errors[0]


def test_the_values_of_real_libraries_arrive_whole():
    command = [sys.executable, "-m", "pytest", "-q", "-n0", PROGRAMS / "library_values.py"]
    ran = subprocess.run(command, capture_output=True, text=True)
    assert ran.returncode == 0, ran.stdout + ran.stderr


def test_a_step_does_not_run_again_once_its_type_accepts_the_value_that_it_had_rejected(lanemq, app):
    calls = []

    @app.queue("docs").task(retries=1)
    async def work(job: Job) -> Any:
        kind = list[str | None] if calls else list[str]

        def ask() -> kind:
            calls.append(1)
            return ["a", None]

        try:
            return await job.step("ask", ask)
        except DeadLetter:
            raise RuntimeError from None

    ref = work.enqueue()
    assert (lanemq.drain(app).retried, ref.result(), calls) == (1, ["a", None], [1])


def refuse(value):
    raise ValueError(f"{value} is wrong")


@pytest.mark.parametrize(
    "kind", [int, UUID, Annotated[str, AfterValidator(refuse)], Annotated[str, PlainSerializer(refuse)]]
)
def test_errors_quote_no_value(lanemq, app, kind):
    word = "ßecret"

    def give() -> kind:
        return word

    @app.queue("docs").task
    def work(job: Job, value: kind = None) -> None:
        job.sync.step("a", give)

    work.enqueue()
    app.client.push("docs", {"task": "work", "args": {"value": word}})
    ref = app.queue("docs").task(give).enqueue()
    errors = [*lanemq.drain(app).errors, ref.status().result_error]
    assert [("ß" in each, "ecret" in each) for each in errors] == [(False, False)] * 3


def test_the_hints_of_a_producer_spare_no_model_its_validation():
    model = create_model("Upload", content=bytes, size=(int, Field(gt=0)))
    task = echo_task(App(), list[model])
    job = json.loads(task.prepare([model(content=b"\xff", size=1)])._payload)
    assert task._signature.decode_arguments(job)["value"][0].content == b"\xff"
    job["args"]["value"][0]["size"] = -1
    for types in (job["types"], {"class": 7}, {"class": "builtins:bytes"}, {"class": "pathlib:Path"}, [1]):
        with pytest.raises(ValueError):
            task._signature.decode_arguments(job | {"types": types})


def test_data_that_looks_like_hints_stays_data(lanemq, app):
    hint = {"parts": {"approved": {"class": "decimal:Decimal"}}}
    form = {"lanemq-unset": [hint], "lanemq-unset~": '{"lanemq-unset":1}'}
    value, seen = {"approved": 0, "form": form}, []

    @app.queue("docs").task
    async def work(job: Job) -> dict:
        seen.extend([await job.step("a", lambda: value), await job.wait_for("form", timeout=60)])
        return value

    ref = work.enqueue()
    ref.send("form", value)
    lanemq.drain(app)
    assert [repr(each) for each in (*seen, ref.result(), ref.status().result)] == [repr(value)] * 4
    # HTTP clients do not escape the key.
    for use, data in [
        ("result", {"approved": 0, "form": form}),
        ("result", {"approved": 0, "lanemq-unset": [{"class": 7}]}),
        ("step", {"approved": 0, **form}),
    ]:
        assert repr(work._signature._result.decode(data, use)["approved"]) == "0"


def test_a_typed_dict_in_a_result_keeps_its_zones():
    task = echo_task(App(), TypedDict("Meeting", {"at": datetime}))
    text = stored(task, "result", {"at": datetime(2030, 1, 2, tzinfo=ZoneInfo("Europe/Zurich"))})
    assert str(task._signature.decode_result(json.loads(text))["at"].tzinfo) == "Europe/Zurich"


@pytest.mark.parametrize("kind", [datetime, list[datetime], dict[str, datetime]])
def test_a_value_without_a_record_keeps_its_zones_as_an_event_and_as_a_result(lanemq, app, kind):
    def value_in(zone):
        at = datetime(2030, 1, 2, tzinfo=ZoneInfo(zone))
        return {datetime: at, list[datetime]: [at], dict[str, datetime]: {"at": at}}[kind]

    zones = ["Europe/Zurich", "Europe/Paris", "Europe/London"]

    @app.queue("x").task
    def child(zone: str) -> kind:
        return value_in(zone)

    @app.queue("x").task
    async def parent(job: Job) -> list[kind]:
        job.write("only this")
        results = await job.gather("all", [child.prepare(zone) for zone in zones[:2]])
        return [*results, await job.wait_for("time", kind, timeout="1h")]

    alone, ref = child.enqueue(zones[0]), parent.enqueue()
    assert [ref.send("time", value_in(zone)) for zone in (zones[2], zones[0])] == [True, False]
    assert lanemq.drain(app).errors == []
    assert repr([alone.result(0), *ref.result(0)]) == repr([value_in(zone) for zone in [zones[0], *zones]])
    assert [update.chunks for update in ref.output()] == [["only this"]]
    raw = app.client.request(
        "GET", "/api/v1/resources/queues/{}/partitions/{}/messages/{}/status".format(*alone._address)
    )
    assert raw["result"] == json.loads(json.dumps(value_in(zones[0]), default=datetime.isoformat))


def test_a_parent_gets_the_zones_of_children_that_it_shares(lanemq, app):
    zones = ["Europe/Zurich", "Europe/Paris", "Europe/Zurich"]

    @app.queue("x").task
    def child(zone: str) -> datetime:
        return datetime(2030, 1, 2, tzinfo=ZoneInfo(zone))

    @app.queue("x").task
    def parent(job: Job) -> list[str]:
        times = job.sync.gather("all", [child.using(key=str(at)).prepare(zone) for at, zone in enumerate(zones)])
        job.sync.sleep("replay", "1h")
        return [str(each.tzinfo) for each in times]

    for at, zone in enumerate(zones):
        child.using(key=str(at)).enqueue(zone)
    lanemq.drain(app)
    ref = parent.enqueue()
    assert lanemq.drain(app, skip_sleeps=True).errors == []
    assert ref.result(0) == zones


def test_the_type_of_the_receiver_takes_precedence_over_a_hint():
    text = stored(echo_task(App(), dict), "result", {"a": b"\xff"})
    assert echo_task(App(), dict[str, float | Literal["_w=="]])._signature.decode_result(json.loads(text)) == {
        "a": "_w=="
    }


def test_a_model_whose_class_cannot_be_found_is_refused():
    class Local(Address):
        street: str

    converter = echo_task(App(), RootModel[Any])._signature._result
    with pytest.raises(ValueError, match="would arrive as dict"):
        converter.encode_returned(Local(street="a"), "step", "step")


def test_iterables_take_what_they_declare():
    for kind, value, read in [
        (Iterable[str], {"a": 1}, list.pop),
        (Iterable[str], "a", list.pop),
        (Generator[str], iter("a"), next),
    ]:
        task = echo_task(App(), kind)
        assert read(task._signature.decode_arguments(json.loads(task.prepare(value)._payload))["value"]) == "a"


class Address(BaseModel):
    city: str | None = None
    zip: str | None = None


class Patch(BaseModel):
    id: UUID = Field(default_factory=uuid4)
    name: str | None = None
    addresses: dict[str, list[Address]] = {}


def test_unset_fields_stay_unset_and_other_readers_see_every_field(lanemq, app):
    seen, patch = [], Patch(addresses={"a/b": [Address(zip=None)]})
    echo = echo_task(app, Patch, seen)
    job, plain = echo.prepare(patch), patch.model_dump(mode="json")
    assert json.loads(job._payload) == {
        "task": echo.name,
        "args": {"value": plain},
        "unset": {"/value": ["id", "name"], "/value/addresses/a~1b/0": ["city"]},
    }
    nonsense = [{"task": echo.name, "args": {"value": {}}, "unset": each} for each in (7, {"/value": [[]]})]
    app.client.push_many([job, *(Push("docs", each, partition=job.partition) for each in nonsense)])
    assert lanemq.drain(app).completed == 3
    assert described(seen[0]) == described(job.ref.result()) == described(patch)
    assert app.job(job.ref.id).result() == job.ref.status().result == plain


def test_numbers_keep_their_type_and_precision_at_the_broker(lanemq, app):
    values = [1.0, 1, -0.0, 2**70, 1e300, 0.1]
    job = echo_task(app, list[int | float]).enqueue(values)
    lanemq.drain(app)
    assert described(job.result()) == described(values)


def test_bytes_arrive_whole(lanemq, app):
    half, text, binary = (
        create_model("File", __config__=ConfigDict(**dict.fromkeys(options, "base64")), content=bytes)
        for options in (["ser_json_bytes"], [], ["ser_json_bytes", "val_json_bytes"])
    )
    cases = [(dict, {"a": b"abc"}), (half, half(content=b"abc"))]
    cases += [(kind, kind(content=b"\xff")) for kind in (text, binary)]
    jobs = [echo_task(app, kind).enqueue(value) for kind, value in cases]
    bare = echo_task(app, str | bytes).enqueue(b"abc")
    lanemq.drain(app)
    assert [job.result() for job in jobs] == [value for _, value in cases]
    assert bare.result() == b"abc"


def test_a_result_that_would_arrive_changed_is_refused():
    user = create_model("User", password=(str, Field("", exclude=True)), key=(SecretStr | None, None))
    rounded = create_model("Rounded", score=Score | None)
    for kind, value in [
        (user, user(password="hidden")),
        (user, user(key="hidden")),
        (TypedDict("Named", {"name": str}), {"name": "a", "password": "hidden"}),
        (rounded, rounded(score=0.25)),
    ]:
        with pytest.raises(ValueError, match="result") as raised:
            echo_task(App(), kind)._signature.encode_result(value)
        assert "hidden" not in str(raised.value)


def test_the_fields_of_a_table_model_arrive_as_declared(lanemq, app):
    import sqlmodel

    class Hero(sqlmodel.SQLModel, table=True):
        id: UUID = sqlmodel.Field(default_factory=uuid4, primary_key=True)
        born: date

    seen, hero = [], Hero(born=date(2000, 1, 2))
    job = echo_task(app, list[Hero], seen).enqueue([hero])
    lanemq.drain(app)
    for [received] in (seen[0], job.result()):
        assert (received.id, received.born, received.model_fields_set) == (hero.id, hero.born, {"born"})


TYPE_CHECKED = """
from typing import TYPE_CHECKING
from dataclasses import dataclass
import lanemq

if TYPE_CHECKING:
    import datetime as dt
    from collections.abc import Sequence
    from decimal import Decimal
    from uuid import UUID

    from _typeshed import StrPath
    from lanemq import Job

    Prices = list[Decimal]

app = lanemq.App()

@app.queue("docs").task
def bill(job: Job, prices: Prices, days: Sequence[dt.date] | None, file: StrPath, n: int = 0) -> Decimal:
    assert (job.attempt, days[0].year, file, n) == (1, 2030, "a", 7)
    return sum(prices)

@dataclass
class Line:
    id: UUID

@dataclass
class Order:
    lines: Sequence[Line]

@app.queue("docs").task
def ship(order: Order | None) -> int:
    return order.lines[0].id.int

@app.queue("typos").task
def typo(price: Decimel): ...
"""


@pytest.mark.parametrize("is_future", [True, False])
def test_annotations_may_exist_only_for_type_checkers(lanemq, tmp_path, monkeypatch, is_future):
    name = f"type_checked_{is_future}"
    (tmp_path / f"{name}.py").write_text("from __future__ import annotations\n" * is_future + TYPE_CHECKED)
    monkeypatch.syspath_prepend(tmp_path)
    module = __import__(name)
    with pytest.raises(NameError, match="Decimel"):
        module.typo.enqueue(1)
    del module.app.queues["typos"]
    job = module.bill.enqueue([Decimal("0.1")] * 3, [date(2030, 1, 2)], "a", "7")
    shipped = module.ship.enqueue(module.Order([module.Line(UUID(int=5))]))
    assert lanemq.drain(module.app).completed == 2
    assert (job.result(), shipped.result()) == (Decimal("0.3"), 5)
    assert not hasattr(module, "Decimal")
