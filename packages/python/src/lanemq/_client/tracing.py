"""OpenTelemetry spans, named as in the TypeScript SDK. Imported only by a client with `tracing=True`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager

from opentelemetry import context, propagate, trace

from .._base.errors import RetryLater
from .message import Message
from .push import Push


def _span(
    operation: str, queue: str | None, kind: trace.SpanKind, links: list[trace.Link]
) -> AbstractContextManager[trace.Span]:
    attributes = {
        "messaging.system": "lanemq",
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
        **({"messaging.destination.name": queue} if queue else {}),
    }
    return _recording_errors(f"{operation} {queue}" if queue else operation, kind, attributes, links)


def step_span(name: str) -> AbstractContextManager[trace.Span]:
    return _recording_errors(f"step {name}", trace.SpanKind.INTERNAL, {"lanemq.step": name}, [])


@contextmanager
def _recording_errors(
    name: str, kind: trace.SpanKind, attributes: dict[str, str], links: list[trace.Link]
) -> Iterator[trace.Span]:
    with trace.get_tracer("lanemq").start_as_current_span(
        name, kind=kind, attributes=attributes, links=links, record_exception=False, set_status_on_exception=False
    ) as span:
        try:
            yield span
        except RetryLater:
            raise
        except Exception as error:
            span.record_exception(error)
            span.set_attribute("error.type", type(error).__name__)
            span.set_status(trace.StatusCode.ERROR)
            raise


@contextmanager
def send_span(pushes: Sequence[Push]) -> Iterator[dict[str, str]]:
    """Yields the headers that carry the trace context."""
    queues = {push.queue for push in pushes}
    with _span("send", next(iter(queues)) if len(queues) == 1 else None, trace.SpanKind.PRODUCER, []):
        headers: dict[str, str] = {}
        propagate.inject(headers)
        yield headers


@contextmanager
def process_span(message: Message) -> Iterator[None]:
    """Continues the producer's trace, and also links to its span."""
    token = context.attach(propagate.extract(message.headers))
    producer = trace.get_current_span().get_span_context()
    links = [trace.Link(producer)] if producer.is_valid else []
    try:
        with _span("process", message.queue, trace.SpanKind.CONSUMER, links) as span:
            span.set_attribute("messaging.destination.partition.id", message.partition)
            span.set_attribute("messaging.message.id", message._wire["id"])
            yield
    finally:
        context.detach(token)
