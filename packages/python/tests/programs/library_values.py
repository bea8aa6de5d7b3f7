"""Values of real libraries in each place of a job. `test_values.py` runs it apart, since it configures Django."""

import dataclasses
import json
import threading
from datetime import date, datetime
from decimal import Decimal
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, TypedDict
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import anthropic
import django
import openai
import pytest
import sqlalchemy
import sqlmodel
from anthropic.types import Message, MessageParam
from django.conf import settings
from django.db import connection, models
from openai.types.chat import ChatCompletion, ChatCompletionMessageParam, ParsedChatCompletion
from openai.types.responses import ParsedResponse, Response
from pydantic import BaseModel
from pydantic_ai import Agent, AgentRunResult, BinaryContent, ModelMessage
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider
from servers import ROOT
from sqlalchemy import orm

from lanemq import Job

RESPONSES = json.loads((ROOT / "tests/runtimes/model-responses.json").read_text())
PARTS = [{"role": "user", "content": [{"type": "text", "text": "Where?", "cache_control": {"type": "ephemeral"}}]}]
ASK = {"model": "any", "messages": PARTS}
COLUMNS = {"total": Decimal("9.90"), "day": date(2030, 1, 2), "scan": b"\xff\x00", "token": UUID(int=7)}
requests = []


class Provider(BaseHTTPRequestHandler):
    def do_POST(self):
        requests.append(json.loads(self.rfile.read(int(self.headers["content-length"]))))
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(RESPONSES[self.path]).encode())


server = ThreadingHTTPServer(("127.0.0.1", 0), Provider)
threading.Thread(target=server.serve_forever, daemon=True).start()


def client(path, kind=openai.OpenAI):
    return kind(base_url=f"http://127.0.0.1:{server.server_port}{path}", api_key="none")


def agent(path, **options):
    provider = OpenAIProvider(openai_client=client(path, openai.AsyncOpenAI))
    return Agent(OpenAIChatModel("gpt-4o", provider=provider), **options)


class City(BaseModel):
    name: str
    founded: date


class Chat(BaseModel):
    messages: list[ChatCompletionMessageParam]


def described(value):
    """Equal only for values that a program cannot tell apart."""
    name = type(value).__name__.partition("[")[0].replace("float", "int")  # The default of a float may be 0.
    if isinstance(value, AgentRunResult):
        return described([value.output, value.all_messages(), value.new_messages(), value.usage])
    if isinstance(value, BaseModel):
        fields = type(value).model_fields.keys()
        given = None if isinstance(value, sqlmodel.SQLModel) else value.model_fields_set & fields
        return name, described({key: getattr(value, key) for key in [*fields, *(value.model_extra or ())]}), given
    if dataclasses.is_dataclass(value):
        return name, {
            each.name: described(getattr(value, each.name)) for each in dataclasses.fields(value) if each.compare
        }
    if isinstance(value, dict):
        return {key: described(part) for key, part in value.items()}
    if isinstance(value, datetime):
        return value.isoformat(), getattr(value.tzinfo, "key", None)
    return list(map(described, value)) if isinstance(value, list) else (name, value)


@pytest.fixture
def as_step(lanemq, app):
    """Returns the value of a step in the first run and in a replay."""

    def run(function, *args, **kwargs):
        seen = []

        @app.queue("steps").task(name=uuid4().hex, retries=0)
        async def work(job: Job) -> None:
            seen.append(await job.step("a", function, *args, **kwargs))
            await job.sleep("nap", "1h")

        work.enqueue()
        assert lanemq.drain(app, skip_sleeps=True).errors == []
        assert len(seen) == 2
        return seen

    return run


@pytest.fixture
def everywhere(lanemq, app):
    """Checks a value as an argument, a step's value, an event and a result. Returns it as output."""

    def run(kind, value, expected=None, event=None):
        seen = []

        def give() -> kind:
            return value

        child = app.queue("values").task(name=uuid4().hex)(give)

        @app.queue("values").task(name=uuid4().hex, retries=0)
        async def work(job: Job, given: kind) -> kind:
            job.write(value)
            seen.extend([given, await job.step("a", give), await job.wait_for("e", kind, timeout="1h")])
            seen.extend(await job.gather("child", [child.prepare()]))
            return given

        ref = work.enqueue(value)
        ref.send("e", event or value)
        assert lanemq.drain(app).errors == []
        seen.append(ref.result(60))
        assert len(seen) >= 8
        for index, each in enumerate(seen):
            assert described(each) == described(expected or value), index
        [chunk] = [chunk for update in ref.output() for chunk in update.chunks]
        return chunk

    return run


CALLS = {
    **{
        f"chat{path}": (ChatCompletion, partial(client(path).chat.completions.create, **ASK))
        for path in ("/v1", "/tools", "/unlisted")
    },
    **{
        f"parse{path}": (
            ParsedChatCompletion[City],
            partial(client(path).chat.completions.parse, **ASK, response_format=City),
        )
        for path in ("/v1", "/unlisted")
    },
    **{
        f"anthropic{path}": (Message, partial(client(path, anthropic.Anthropic).messages.create, **ASK, max_tokens=9))
        for path in ("", "/unlisted")
    },
    "response": (Response, partial(client("/v1").responses.create, model="any", input="Where?")),
    "parsed response": (
        ParsedResponse[City],
        partial(client("/v1").responses.parse, model="any", input="Where?", text_format=City),
    ),
}


@pytest.mark.parametrize("name", CALLS)
def test_responses(name, as_step, everywhere):
    kind, call = CALLS[name]
    value, count = call(), len(requests)
    assert described(as_step(call.func, **call.keywords)) == described([value] * 2)
    assert len(requests) == count + 1
    assert everywhere(kind, value) == value.model_dump(mode="json", warnings=False)


def test_an_asynchronous_client_and_a_local_class(as_step):
    class Town(City): ...

    completions = client("/unlisted", openai.AsyncOpenAI).chat.completions
    assert [each.service_tier for each in as_step(completions.create, **ASK)] == ["on_demand"] * 2
    for each in as_step(completions.parse, **ASK, response_format=Town):
        assert type(each.choices[0].message.parsed) is Town


def test_conversations(everywhere):
    assert everywhere(list[ChatCompletionMessageParam], PARTS) == PARTS
    plain = [{"role": "user", "content": [{"type": "text", "text": "Where?"}]}]
    assert everywhere(Chat, Chat(messages=plain), Chat.model_construct(messages=plain)) == {"messages": plain}
    for name in ("chat/v1", "chat/tools"):
        message = CALLS[name][1]().choices[0].message
        everywhere(list[ChatCompletionMessageParam], [*PARTS, message.model_dump()])
        # An event has no type at its sender, so a model in it would keep its unset fields.
        plain = [*PARTS, message.to_dict()]
        everywhere(list[ChatCompletionMessageParam], [*PARTS, message], plain, event=plain)
    blocks = CALLS["anthropic"][1]().content
    plain = [*PARTS, {"role": "assistant", "content": [each.to_dict() for each in blocks]}]
    everywhere(list[MessageParam], plain)
    everywhere(list[MessageParam], [*PARTS, {"role": "assistant", "content": blocks}], plain, event=plain)


@pytest.mark.parametrize(("path", "kind"), [("/v1", str), ("/tools", City)])
def test_agents(path, kind, as_step, everywhere):
    prompt = ["Where?", BinaryContent.narrow_type(BinaryContent(b"\x89PNG\xff", media_type="image/png"))]
    value, count = agent(path, output_type=kind).run_sync(prompt), len(requests)
    first, replayed = as_step(agent(path, output_type=kind).run, prompt)
    assert (first.output, first.usage, len(requests)) == (value.output, value.usage, count + 1)
    assert described(first) == described(replayed)
    everywhere(list[ModelMessage], value.all_messages())
    # The result holds it in a private field, whose parts get no hints, so it would arrive as a string.
    del value.response.provider_details["timestamp"]
    assert "Zürich" in str(everywhere(AgentRunResult[kind], value)["output"])


class Columns(TypedDict):
    total: Decimal
    day: date
    scan: bytes
    token: UUID


class Invoice(sqlmodel.SQLModel, table=True):
    token: UUID = sqlmodel.Field(primary_key=True)
    total: Decimal = sqlmodel.Field(max_digits=5, decimal_places=2)
    day: date
    scan: bytes


def columns(row):
    return {name: getattr(row, name) for name in COLUMNS}


def test_zones_and_binary_fields(everywhere):
    @dataclasses.dataclass(frozen=True)
    class Meeting:
        times: list[datetime]
        scans: dict[int, bytes]

    zone = ZoneInfo("Europe/Zurich")
    times = [datetime(2030, *day, 2, 30, tzinfo=zone, fold=fold) for day in ((3, 31), (10, 27)) for fold in (0, 1)]
    everywhere(Meeting, Meeting(times, {}))
    chunk = everywhere(Meeting, Meeting(times, {1: b"\xff", 2: b"text"}))
    assert chunk["times"][2:] == ["2030-10-27T02:30:00+02:00", "2030-10-27T02:30:00+01:00"]


def test_sqlalchemy_and_sqlmodel(tmp_path, as_step, everywhere):
    @orm.registry().mapped
    class Bill:
        __table__ = Invoice.__table__

    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/db")
    Invoice.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add(invoice := Invoice(**COLUMNS))
        session.commit()  # It expires the row.
        assert everywhere(Invoice, invoice)["total"] == "9.90"
        everywhere(list[Columns], session.execute(Bill.__table__.select()).mappings().all(), [COLUMNS])
        rows = as_step(session.get, Bill, COLUMNS["token"])
        assert list(map(columns, rows)) == [COLUMNS] * 2
    with orm.Session(engine) as session:
        session.add(rows[1])
        rows[1].total = 1
        session.commit()
        assert session.scalars(sqlalchemy.select(Bill.total)).all() == [1]


@pytest.fixture(scope="module")
def django_database(tmp_path_factory):
    file = tmp_path_factory.mktemp("django") / "db"
    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": file}})
    django.setup()


def test_django(django_database, app, as_step, everywhere):
    class Order(models.Model):
        total = models.DecimalField(max_digits=5, decimal_places=2)
        day = models.DateField()
        scan = models.BinaryField()
        token = models.UUIDField()
        file = models.FileField(default="a.pdf")

        class Meta:
            app_label = "shop"

    def load() -> list[Order]:
        return Order.objects.all()

    with connection.schema_editor() as editor:
        editor.create_model(Order)
    for row in [*as_step(Order.objects.create, **COLUMNS), *as_step(load)[1]]:
        assert (columns(row), row.file.name) == (COLUMNS, "a.pdf")
        row.save()
    everywhere(list[Columns], Order.objects.values(*COLUMNS), [COLUMNS])

    @app.queue("rows").task
    def take(order: Any) -> None: ...

    for send in (take.enqueue, partial(take.enqueue(1).send, "e")):
        with pytest.raises(ValueError, match="type Order: pass its primary key"):
            send(row)


def test_django_keeps_the_changes_of_related_rows(as_step, django_database):
    # An application's models are found in their module, but these need the settings first.
    global Customer, Profile

    class Customer(models.Model):
        name = models.TextField()
        password = models.TextField(default="secret")

        class Meta:
            app_label = "shop"

    class Profile(models.Model):
        customer = models.OneToOneField(Customer, models.CASCADE)
        visits = models.IntegerField(default=0)

        class Meta:
            app_label = "shop"

    class Sale(models.Model):
        customer = models.ForeignKey(Customer, models.CASCADE)

        class Meta:
            app_label = "shop"

    with connection.schema_editor() as editor:
        for model in (Customer, Profile, Sale):
            editor.create_model(model)
    Sale.objects.create(customer=Profile.objects.create(customer=Customer.objects.create(name="old")).customer)

    def load(name: str, visits: int) -> list[Sale]:
        sale = Sale.objects.select_related("customer").get()
        sale.customer.name, sale.customer.profile.visits = name, visits
        return [sale]

    for name, visits in [("old", 0), ("old", 1), ("new", 1), ("newer", 2)]:
        copies = as_step(load, name, visits)
        for [sale] in copies:
            # No column is stored that has not changed.
            assert "password" not in vars(sale._state.fields_cache.get("customer", sale))
            assert (sale.customer.name, sale.customer.password, sale.customer.profile.visits) == (
                name,
                "secret",
                visits,
            )
        sale.customer.save()
        sale.customer.profile.save()
        stored = Profile.objects.values_list("customer__name", "customer__password", "visits").get()
        assert stored == (name, "secret", visits)
