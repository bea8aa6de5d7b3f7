import asyncio
import os
from urllib.parse import urlsplit

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from servers import beside, until

from lanemq import App, Client, DeadLetter, Job, LaneError, Push, RetryLater, Worker
from lanemq._transport.transport import TEST_BROKER


@pytest.fixture
def spans(lanemq, monkeypatch):
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "get_tracer", provider.get_tracer)
    return exporter.get_finished_spans


def test_spans_name_the_task_and_only_failures_are_errors(lanemq, spans):
    app = App(tracing=True)

    @app.queue("docs").task
    def work(job: Job) -> None:
        raise [RetryLater(0), ExceptionGroup("", [RetryLater(0)]), SystemExit(), DeadLetter()][job.attempt - 1]

    job = work.enqueue()
    lanemq.drain(app)
    assert [span.name for span in spans()] == ["send docs work"] + ["process docs work"] * 4
    assert {(span.attributes["lanemq.task"], span.attributes["lanemq.job.id"]) for span in spans()} == {
        ("work", job.id)
    }
    assert [span.attributes.get("error.type") for span in spans()] == [None] * 3 + ["SystemExit", "lanemq.DeadLetter"]
    assert [span.status.is_ok for span in spans()] == [True] * 3 + [False] * 2
    app.enqueue_many([work.prepare(), work.prepare()])
    batch = spans()[-1]
    assert (batch.name, batch.attributes["messaging.batch.message_count"]) == ("send docs work", 2)
    assert "lanemq.job.id" not in batch.attributes


def test_plain_messages_have_the_conventional_spans(spans):
    client = Client(tracing=True)
    client.transaction().incr("n", "a", ttl=None).commit()
    client.push("docs", {"task": "not one"})
    consumer = client.consume("docs", lambda _: None, group="search", subscription_mode="all")
    beside([consumer], lambda: until(lambda: len(spans()) == 2))
    send, process = spans()
    assert (send.name, process.name) == ("send docs", "process docs")
    assert process.attributes["messaging.consumer.group.name"] == "search"
    assert process.links[0].context.span_id == send.context.span_id
    assert send.attributes["messaging.message.id"] == process.attributes["messaging.message.id"]


def test_spans_name_the_server_and_the_code_of_an_error(lanemq, spans, monkeypatch):
    client = Client(lanemq.url, tracing=True)
    client.push("docs", 1)
    beside([client.consume("docs", lambda _: None)], lambda: until(lambda: len(spans()) == 2))
    with pytest.raises(LaneError):
        client.push("q" * 500, 1)
    with pytest.raises(LaneError):
        client.transaction().push(Push("docs", 2)).delete("n", "a", expect=7).commit()
    url = urlsplit(lanemq.url)
    assert {(span.attributes["server.address"], span.attributes["server.port"]) for span in spans()} == {
        (url.hostname, url.port)
    }
    assert [span.attributes.get("error.type") for span in spans()] == [None, None, "name_too_long", "refused"]
    assert "rolled back" in spans()[-1].status.description
    token = os.environ[TEST_BROKER].split()[1]
    monkeypatch.delenv(TEST_BROKER)
    Client([lanemq.url, lanemq.url + "/"], token=token, tracing=True).push("docs", 3)
    assert "server.address" not in spans()[-1].attributes


@pytest.mark.parametrize("tracing", [True, False])
def test_a_worker_that_is_started_inside_a_span_takes_no_job_into_that_trace(spans, tracing):
    app = App(tracing=tracing)

    def trace_id() -> str:
        return str(trace.get_current_span().get_span_context().trace_id)

    async def atrace_id() -> str:
        return trace_id()

    refs, found = [app.queue("docs").task(each).enqueue() for each in (trace_id, atrace_id)], []

    async def serve():
        async with Worker(app):
            found.extend([await ref.aresult(60) for ref in refs])

    with trace.get_tracer("test").start_as_current_span("boot"):
        boot = trace_id()
        asyncio.run(serve())
    assert len(found) == 2 and boot not in found
