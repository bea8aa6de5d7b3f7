"""Arguments and results arrive as they were sent, or the call raises."""

import dataclasses
import enum
import json
import sys
import warnings
from collections import deque
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import PurePosixPath
from typing import Annotated, Any, Literal, NamedTuple
from uuid import UUID, uuid4

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from pydantic import BaseModel, ConfigDict, Field, PlainSerializer, RootModel, SecretStr, create_model
from pydantic.alias_generators import to_pascal
from typing_extensions import TypedDict

from lanemq import App, ConversionWarning, JobFailed, Push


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
    BYTES._replace(is_exact=False),  # In a model they must be UTF-8, unless it says otherwise.
    Kind(float, st.floats(), False),
    Kind(SecretStr, TEXT.map(SecretStr), False),
]
CONFIGS = [
    ({}, True),
    ({"extra": "allow"}, True),
    ({"alias_generator": to_pascal, "serialize_by_alias": True, "validate_by_name": True}, True),
    ({"ser_json_bytes": "base64", "val_json_bytes": "base64"}, True),
    ({"ser_json_bytes": "base64"}, False),
    ({"extra": "forbid"}, False),
]


@st.composite
def kinds(draw, depth=3):
    shapes = ["model", "leaf", "union", "any", "list", "tuple", "set", "dict", "dataclass", "typed dict", "root"]
    shape = draw(st.sampled_from(shapes)) if depth else "leaf"
    if shape == "leaf":
        return draw(st.sampled_from(LEAVES))
    if shape == "set":
        a, collect = draw(st.sampled_from(KEYS)), draw(st.sampled_from([set, frozenset]))
        return Kind(collect[a.annotation], st.lists(a.values, max_size=3).map(collect))
    a = draw(kinds(depth - 1))
    if shape == "any":
        return Kind(Any, a.values, False)
    if shape == "root":
        root = RootModel[a.annotation]
        return Kind(root, a.values.map(root.model_construct), a.is_exact)
    if shape == "list":
        collect = draw(st.sampled_from([list, deque]))
        return Kind(collect[a.annotation], st.lists(a.values, max_size=2).map(collect), a.is_exact)
    if shape == "dict":
        key = draw(st.sampled_from(KEYS))
        return Kind(dict[key.annotation, a.annotation], st.dictionaries(key.values, a.values, max_size=2), a.is_exact)
    b = draw(kinds(depth - 1))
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
        return type(value), described(vars(value)), value.model_fields_set
    if dataclasses.is_dataclass(value):
        return type(value), described(vars(value))
    if isinstance(value, dict):
        return type(value), {described(key): described(item) for key, item in value.items()}
    if isinstance(value, set | frozenset):
        return type(value), set(map(described, value))
    if isinstance(value, list | tuple | deque):
        return type(value), list(map(described, value))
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
        return signature.decode_arguments(job["args"], job.get("unset"))["value"]

    def as_result(value):
        return signature.decode_result(json.loads(signature.encode_result(value)))

    for value in data.draw(st.lists(kind.values, min_size=1, max_size=3)):
        for send in (as_argument, as_result):
            with warnings.catch_warnings(action="error", category=ConversionWarning):
                try:
                    sent = signature.bind((value,), {})["value"]
                    received = send(sent)
                except (ValueError, ConversionWarning):
                    assert not kind.is_exact
                else:
                    assert described(received) == described(sent)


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
    # As release 0.6 reads a result.
    assert Patch.model_validate_json(echo._signature.encode_result(patch)).model_dump(mode="json") == plain


def test_numbers_keep_their_type_and_precision_at_the_broker(lanemq, app):
    values = [1.0, 1, -0.0, 2**70, 1e300, 0.1]
    job = echo_task(app, list[int | float]).enqueue(values)
    lanemq.drain(app)
    assert described(job.result()) == described(values)


def test_bytes_that_would_change_are_refused_with_the_cure(lanemq, app):
    half, text, binary = (
        create_model("File", __config__=ConfigDict(**dict.fromkeys(options, "base64")), content=bytes)
        for options in (["ser_json_bytes"], [], ["ser_json_bytes", "val_json_bytes"])
    )
    cases = [(str | bytes, b"abc"), (dict, {"a": b"abc"}), (half, half(content=b"abc")), (text, text(content=b"\xff"))]
    jobs = []
    for kind, value in cases:
        with pytest.raises(ValueError, match="val_json_bytes"):
            echo_task(app, kind).enqueue(value)

        def give(index: int):
            return cases[index][1]

        give.__annotations__ = {"index": int, "return": kind}
        jobs.append(app.queue("docs").task(name=uuid4().hex)(give).enqueue(len(jobs)))
    intact = echo_task(app, binary).enqueue(binary(content=b"\xff"))
    lanemq.drain(app)
    assert intact.result().content == b"\xff"
    for job in jobs:
        with pytest.raises(JobFailed, match="not stored"):
            job.result()


def test_a_result_that_release_0_6_could_store_is_stored_with_a_warning():
    user = create_model("User", password=(str, Field("", exclude=True)), key=(SecretStr | None, None))
    rounded = create_model("Rounded", score=Annotated[float, PlainSerializer(lambda score: round(score, 1))])
    for kind, value in [
        (user, user(password="hidden", key="hidden")),
        (list[Address], [Address()] * 2000),
        (UUID | str, str(uuid4())),
        (Any, uuid4()),
        (rounded, rounded(score=0.25)),
    ]:
        with pytest.warns(ConversionWarning):
            text = echo_task(App(), kind)._signature.encode_result(value)
        assert b"hidden" not in text
        assert len(text) < 65_536


def test_the_fields_of_a_table_model_arrive_as_declared(lanemq, app):
    import sqlmodel

    class Hero(sqlmodel.SQLModel, table=True):
        id: UUID = sqlmodel.Field(default_factory=uuid4, primary_key=True)
        born: date

    seen, hero = [], Hero(born=date(2000, 1, 2))
    with warnings.catch_warnings(action="error", category=ConversionWarning):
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


@pytest.mark.parametrize("is_future", [True, False] if sys.version_info >= (3, 14) else [True])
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
