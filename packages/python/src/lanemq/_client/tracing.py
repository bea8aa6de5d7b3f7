"""OpenTelemetry spans, named as in the TypeScript SDK. Imported only by a client with `tracing=True`."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Any

from opentelemetry import context, propagate, trace

from .._base.errors import LaneError, RetryLater, Suspended
from .._base.frozen_errors import around_user_code
from .._transport.transport import Transport
from .._values.job_format import address_of
from .message import DEFAULT_GROUP, Message, class_name, leaves
from .push import Push


def _server(transport: Transport) -> dict[str, Any]:
    """Empty for several addresses, because one operation can reach more than one."""
    address = transport.only_address()
    return {} if address is None else {"server.address": address.host, "server.port": address.port}


def _attributes(message: Message | Push, task: str | None, message_id: str | None = None) -> dict[str, Any]:
    attributes = {"messaging.destination.name": message.queue, "messaging.destination.partition.id": message.partition}
    if message_id is not None:
        attributes["messaging.message.id"] = message_id
    if task is not None:
        attributes["lanemq.task"] = task
        attributes["lanemq.job.id"] = address_of(
            message.queue, message.partition, message.key, message.headers, message._id
        ).encode()
    return attributes


def _span(
    operation: str, attributes: dict[str, Any], kind: trace.SpanKind, links: list[trace.Link]
) -> AbstractContextManager[trace.Span]:
    queue = attributes.get("messaging.destination.name")
    name = " ".join(filter(None, [operation, queue, queue and attributes.get("lanemq.task")]))
    common = {
        "messaging.system": "lanemq",
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
    }
    return _recording_errors(name, kind, common | attributes, links)


@around_user_code
def step_span(name: str) -> Iterator[Callable[[BaseException], None]]:
    """Yields a function that records an error which the step does not raise."""
    with _recording_errors(f"step {name}", trace.SpanKind.INTERNAL, {"lanemq.step": name}, []) as span:
        yield functools.partial(_record, span)


def _record(span: trace.Span, error: BaseException) -> None:
    span.record_exception(error)
    code = error.code if isinstance(error, LaneError) else ""
    span.set_attribute(
        "error.type", "refused" if code in ("rolled_back", "offset_conflict") else code or class_name(error)
    )
    span.set_status(trace.StatusCode.ERROR, str(error))


@contextmanager
def _recording_errors(
    name: str, kind: trace.SpanKind, attributes: dict[str, str], links: list[trace.Link]
) -> Iterator[trace.Span]:
    with trace.get_tracer("lanemq").start_as_current_span(
        name, kind=kind, attributes=attributes, links=links, record_exception=False, set_status_on_exception=False
    ) as span:
        try:
            yield span
        except BaseException as error:
            if not all(isinstance(each, RetryLater | Suspended | asyncio.CancelledError) for each in leaves(error)):
                _record(span, error)
            raise


@contextmanager
def send_span(transport: Transport, pushes: Sequence[Push]) -> Iterator[dict[str, str]]:
    """Yields the headers that carry the trace context."""
    if not pushes:
        yield {}
        return
    first, *others = (_attributes(push, push._task_name) for push in pushes)
    shared = {name: value for name, value in first.items() if all(each.get(name) == value for each in others)}
    if others:
        shared["messaging.batch.message_count"] = len(pushes)
    with _span("send", _server(transport) | shared, trace.SpanKind.PRODUCER, []) as span:
        headers: dict[str, str] = {}
        propagate.inject(headers)
        yield headers
        if not others:
            # The message ID is known only now, and the job's ID may contain it.
            span.set_attributes(_attributes(pushes[0], pushes[0]._task_name, pushes[0]._id))


@around_user_code
def process_span(transport: Transport, message: Message) -> Iterator[None]:
    """Continues the producer's trace, and also links to its span."""
    token = context.attach(propagate.extract(message.headers))
    producer = trace.get_current_span().get_span_context()
    links = [trace.Link(producer)] if producer.is_valid else []
    attributes = _server(transport) | _attributes(message, getattr(message, "task", None), message._wire["id"])
    if (group := message._wire["consumerGroup"]) != DEFAULT_GROUP:
        attributes["messaging.consumer.group.name"] = group
    try:
        with _span("process", attributes, trace.SpanKind.CONSUMER, links):
            yield
    finally:
        context.detach(token)
