"""The client. Each call has an asynchronous form, whose name starts with `a`, and a blocking one."""

from __future__ import annotations

import base64
import inspect
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal, Self, TypedDict, Unpack
from urllib.parse import urlencode

from ._consumer import Consumer
from ._credentials import TLS, TokenSource
from ._errors import LaneError
from ._message import DEFAULT_GROUP, Ack, Handler, Hook, Message
from ._runtime import blocking, log, on_io_thread, wait_for
from ._transport import Request, Settings, Transport, is_stored_in_part
from ._values import Duration, check_options, path, seconds, timing, to_json, whole_seconds, with_field

# The broker stores a push of up to this many items whole or not at all.
_PUSH_ITEMS_MAX = 4096
_PUSH_BYTES_MAX = 16 * 1024 * 1024
_STATUS_WAIT_MAX = 60.0


def new_key() -> str:
    return os.urandom(12).hex()


class Push:
    """A message to push. `key` deduplicates it within its partition, and `delay` is a duration or a time."""

    def __init__(
        self,
        queue: str,
        data: Any,
        *,
        partition: str = "Default",
        key: str | None = None,
        delay: Duration | datetime | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        self.queue = queue
        self.partition = partition
        self.key = new_key() if key is None else key
        self.headers = dict(headers or {})
        self._payload = data.text if isinstance(data, EncodedJson) else to_json(data)
        self._timing = timing(delay)

    def _encode(self, trace_headers: Mapping[str, str]) -> bytes:
        item: dict[str, Any] = {"queue": self.queue, "partition": self.partition, "transactionId": self.key}
        if self.headers or trace_headers:
            item["headers"] = {**trace_headers, **self.headers}
        return with_field(item | self._timing, "payload", self._payload)


@dataclass(frozen=True, slots=True)
class EncodedJson:
    text: bytes


@dataclass(frozen=True, slots=True)
class Pushed:
    key: str
    offset: int
    is_duplicate: bool


@dataclass(frozen=True, slots=True)
class Status:
    state: Literal["pending", "delayed", "leased", "retrying", "completed", "dead", "cancelled", "unknown"]
    final: bool
    attempts: int = 0
    error: str | None = None
    progress: Any = None
    result: Any = None
    offset: int | None = field(default=None, compare=False)
    progress_version: int = field(default=0, compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class Entry:
    """The value of a key. Pass `version` as `expect` to write only if nobody else has."""

    value: Any
    version: int


class ClientOptions(TypedDict, total=False):
    token: TokenSource | None
    """Default: `LANEMQ_TOKEN`, or the file that `LANEMQ_TOKEN_FILE` names."""
    tls: TLS
    headers: Mapping[str, str]
    timeout: Duration
    """Limits one request. Default: 30 s."""
    retry_for: Duration
    """Limits the retries of a call. Default: 30 s."""
    tracing: bool
    """Creates OpenTelemetry spans, and carries the trace context in message headers."""


class Client:
    """A client for a broker, or for the addresses of a cluster; by default `LANEMQ_URL`.

    Threads, event loops and forked processes can share it, and it needs no closing.
    """

    def __init__(self, url: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        check_options(options, ClientOptions.__annotations__)
        self._transport = Transport(
            Settings(
                url=url,
                token=options.get("token"),
                tls=options.get("tls", TLS()),
                headers=dict(options.get("headers", {})),
                timeout=seconds(options.get("timeout", 30)),
                retry_for=seconds(options.get("retry_for", 30)),
            )
        )
        self._send_span: Callable[[set[str]], AbstractContextManager[Mapping[str, str]]] = lambda _: nullcontext({})
        self._hooks: list[Hook] = []
        if options.get("tracing"):
            from . import _tracing

            self._send_span = _tracing.send_span
            self._hooks.append(_tracing.process_span)

    async def arequest(self, method: str, path: str, body: Any = None) -> Any:
        """Calls any route, such as `GET /api/v1/dlq?queue=docs`, and returns its JSON. Percent-encode `path`."""
        if not path.startswith("/"):
            raise ValueError(f"a path starts with a slash, got {path!r}")
        encoded = None if body is None else to_json(body)
        return await self._transport.send(Request(method, path, encoded, is_repeatable=method == "GET"))

    # Messages

    async def apush(
        self,
        queue: str,
        data: Any,
        *,
        partition: str = "Default",
        key: str | None = None,
        delay: Duration | datetime | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Pushed:
        """Returns once the message is durable."""
        push = Push(queue, data, partition=partition, key=key, delay=delay, headers=headers)
        return (await self.apush_many([push]))[0]

    async def apush_many(self, pushes: Iterable[Push]) -> list[Pushed]:
        """Pushes in order. If it fails, the error's `stored` tells which messages are stored."""
        pushes = list(pushes)
        stored: list[Pushed | None] = [None] * len(pushes)
        with self._send_span({push.queue for push in pushes}) as trace_headers:
            items = [push._encode(trace_headers) for push in pushes]
            try:
                for indexes in _requests_for(items):
                    await self._push_items(items, indexes, stored)
            except LaneError as error:
                error.stored = stored
                if any(stored):
                    error.add_note(f"{sum(map(bool, stored))} of {len(stored)} messages are stored: see `stored`.")
                raise
        return [pushed for pushed in stored if pushed is not None]

    def push_many(self, pushes: Iterable[Push]) -> list[Pushed]:
        # The iterable may be a database query, which must run in the caller's thread.
        return wait_for(self.apush_many(list(pushes)))

    async def _push_items(self, items: list[bytes], indexes: list[int], stored: list[Pushed | None]) -> None:
        """Each round stores some of the items, or raises."""
        while indexes:
            body = b'{"items":[%s]}' % b",".join(items[index] for index in indexes)
            try:
                rows = await self._transport.send(Request("POST", "/api/v1/push", body))
            except LaneError as error:
                if not is_stored_in_part(error):
                    raise
                rows = error.body["results"]
            for index, row in zip(indexes, rows, strict=True):
                if row["status"] != "error":
                    stored[index] = Pushed(row["transaction_id"], row["offset"], row["status"] == "duplicate")
            if not any(stored[index] for index in indexes):
                raise LaneError(f"the broker refused the messages: {rows[0].get('error')}", "items_refused")
            indexes = [index for index in indexes if stored[index] is None]

    def consume(
        self,
        queue: str,
        handler: Callable[[Message], Any],
        *,
        group: str = DEFAULT_GROUP,
        concurrency: int = 10,
        grace: Duration = 25,
        result_ttl: Duration = "1h",
    ) -> Consumer:
        """Creates a consumer. A coroutine function runs in the event loop, and any other function in a thread.

        Returning acks the message and stores the result. Raising retries it by the queue's policy. A new group starts
        at the oldest message.
        """
        name = getattr(handler, "__name__", "handler")
        return Consumer(
            self._transport,
            [queue],
            Handler(handler, name, "loop" if inspect.iscoroutinefunction(handler) else "thread", self._hooks),
            group=group,
            concurrency=concurrency,
            grace=grace,
            result_ttl=whole_seconds(result_ttl),
        )

    def transaction(self) -> Transaction:
        return Transaction(self)

    async def astatus(
        self,
        queue: str,
        partition: str,
        key: str,
        *,
        group: str = DEFAULT_GROUP,
        wait: Duration = 0,
        progress_after: int | None = None,
        wait_if_unknown: bool = False,
    ) -> Status:
        """`wait`, up to a minute, waits for a final state, or for a `progress_version` above `progress_after`."""
        wait = min(seconds(wait), _STATUS_WAIT_MAX)
        query: dict[str, Any] = {"group": group, "waitMs": round(wait * 1000)}
        if progress_after is not None:
            query["progressAfter"] = progress_after
        if wait_if_unknown:
            query["waitIfUnknown"] = "true"
        route = path("resources/queues/{}/partitions/{}/messages/{}/status", queue, partition, key)
        row = await self._transport.send(Request("GET", f"{route}?{urlencode(query)}", wait=wait))
        return Status(
            state=row["state"],
            final=row["final"],
            attempts=row["attempts"] or 0,
            error=row["lastError"],
            progress=row.get("progress"),
            result=row.get("result"),
            offset=row["offset"],
            progress_version=row.get("progressVersion", 0),
        )

    async def acancel(self, queue: str, partition: str, key: str) -> bool:
        """Cancels a message, and interrupts its handler. False if it was already completed or cancelled."""
        route = path("resources/queues/{}/partitions/{}/messages/{}", queue, partition, key)
        return bool((await self._transport.send(Request("DELETE", route)))["changed"])

    # Cron

    async def aschedule(
        self, queue: str, name: str, data: Any, *, cron: str, tz: str = "UTC", partition: str = "Default"
    ) -> None:
        """Pushes `data` at each time of a cron expression. Repeating the call keeps the next run."""
        timer = {"op": "schedule", "queue": queue, "timerKey": name, "txn": name, "partition": partition}
        timer |= {"cron": cron, "timeZone": tz, "payload": base64.b64encode(to_json(data)).decode()}
        await self._transport.send(Request("POST", "/api/v1/timers", to_json({"operations": [timer]})))

    async def aunschedule(self, queue: str, name: str, *, partition: str | None = None) -> bool:
        """False if there was no such schedule. A spread queue needs `partition`."""
        query = "" if partition is None else f"?{urlencode({'partition': partition})}"
        row = await self._transport.send(Request("DELETE", path("timers/{}/{}", queue, name) + query))
        return bool(row["status"] == "cancelled")

    # Settings

    async def aconfigure(self, queue: str, /, **options: Any) -> dict[str, Any]:
        """Sets options under their names in the HTTP API, such as `leaseTime`. Others stay, and None resets one."""
        body = to_json({"queue": queue, "mode": "merge", "options": options})
        response: dict[str, Any] = await self._transport.send(Request("POST", "/api/v1/configure", body))
        for warning in response.get("warnings") or ():
            log.warning("queue %r: %s", queue, warning)
        return response

    async def aconfigure_account(self, queue: str, account: str, /, **settings: float | None) -> dict[str, Any]:
        """Sets `maxLeasedPartitions`, `maxPerSecond`, `maxSize`, `weight` or `priority`. None removes one."""
        route = path("resources/queues/{}/accounts/{}/configure", queue, account)
        response: dict[str, Any] = await self._transport.send(Request("POST", route, to_json(settings)))
        return response

    # Keys

    async def aget(self, namespace: str, key: str) -> Entry | None:
        row = await self._key_operation({"op": "get", "ns": namespace, "key": key})
        return Entry(row["value"], row["version"]) if row["found"] else None

    async def aput(
        self, namespace: str, key: str, value: Any, *, ttl: Duration | None, expect: int | None = None
    ) -> bool:
        """`ttl=None` keeps the key forever. False if its version is not `expect`, where 0 means that it is missing."""
        return bool((await self._key_operation(_put(namespace, key, value, ttl, expect)))["applied"])

    async def aincr(self, namespace: str, key: str, delta: int = 1, *, ttl: Duration | None) -> int:
        """Returns the new value. `ttl` applies only to a new key."""
        return int((await self._key_operation(_incr(namespace, key, delta, ttl)))["value"])

    async def adelete(self, namespace: str, key: str, *, expect: int | None = None) -> bool:
        return bool((await self._key_operation(_key_write("delete", namespace, key, expect)))["applied"])

    async def _key_operation(self, operation: dict[str, Any]) -> Any:
        body = to_json({"operations": [operation]})
        response = await self._transport.send(
            Request("POST", "/api/v1/kv", body, is_repeatable=operation["op"] == "get")
        )
        if response.get("ok") is False:
            raise LaneError(f"the key operation failed: {response.get('kvReason')}", response["reason"], body=response)
        return response["results"][0]

    request = blocking(arequest)
    push = blocking(apush)
    status = blocking(astatus)
    cancel = blocking(acancel)
    schedule = blocking(aschedule)
    unschedule = blocking(aunschedule)
    configure = blocking(aconfigure)
    configure_account = blocking(aconfigure_account)
    get = blocking(aget)
    put = blocking(aput)
    incr = blocking(aincr)
    delete = blocking(adelete)


def _requests_for(items: list[bytes]) -> Iterator[list[int]]:
    indexes: list[int] = []
    size = 0
    for index, item in enumerate(items):
        if indexes and (len(indexes) == _PUSH_ITEMS_MAX or size + len(item) > _PUSH_BYTES_MAX):
            yield indexes
            indexes, size = [], 0
        indexes.append(index)
        size += len(item)
    yield indexes


def _key_write(op: str, namespace: str, key: str, expect: int | None) -> dict[str, Any]:
    return {"op": op, "ns": namespace, "key": key, **({} if expect is None else {"expect": expect})}


def _lifetime(ttl: Duration | None) -> dict[str, Any]:
    return {"forever": True} if ttl is None else {"ttlSeconds": whole_seconds(ttl)}


def _put(namespace: str, key: str, value: Any, ttl: Duration | None, expect: int | None) -> dict[str, Any]:
    return {**_key_write("put", namespace, key, expect), "value": value, **_lifetime(ttl)}


def _incr(namespace: str, key: str, delta: int, ttl: Duration | None) -> dict[str, Any]:
    return {**_key_write("incr", namespace, key, None), "delta": delta, "required": True, **_lifetime(ttl)}


class Transaction:
    """Acks, pushes and key writes that apply together or not at all."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._messages: list[Message] = []
        self._acks: list[bytes] = []
        self._pushes: list[Push] = []
        self._keys: list[bytes] = []

    def ack(self, message: Message, result: Any = None, *, result_ttl: Duration = "1h") -> Self:
        """Completes a message, in place of the ack that follows its handler."""
        ack = Ack("completed", result=None if result is None else to_json(result))
        group = message._wire["consumerGroup"]
        self._acks.append(ack.encode(message, whole_seconds(result_ttl), type="ack", consumerGroup=group))
        self._messages.append(message)
        return self

    def push(self, *pushes: Push) -> Self:
        self._pushes += pushes
        return self

    def put(self, namespace: str, key: str, value: Any, *, ttl: Duration | None, expect: int | None = None) -> Self:
        """If the key's version is not `expect`, the transaction is rolled back."""
        return self._write(_put(namespace, key, value, ttl, expect))

    def incr(self, namespace: str, key: str, delta: int = 1, *, ttl: Duration | None) -> Self:
        return self._write(_incr(namespace, key, delta, ttl))

    def delete(self, namespace: str, key: str, *, expect: int | None = None) -> Self:
        return self._write(_key_write("delete", namespace, key, expect))

    def _write(self, operation: dict[str, Any]) -> Self:
        self._keys.append(to_json({**operation, "required": True} if "expect" in operation else operation))
        return self

    async def acommit(self) -> None:
        """After a rollback it raises LaneError with the code `rolled_back`; `body["reason"]` says why."""
        with self._client._send_span({push.queue for push in self._pushes}) as trace_headers:
            operations = list(self._acks)
            if self._pushes:
                items = b",".join(push._encode(trace_headers) for push in self._pushes)
                operations.append(b'{"type":"push","items":[%s]}' % items)
            await on_io_thread(
                self._send(b'{"operations":[%s],"kv":[%s]}' % (b",".join(operations), b",".join(self._keys)))
            )

    async def _send(self, body: bytes) -> None:
        for message in self._messages:
            if message._acks is not None:
                await message._acks.flush_before(message)
            message._is_in_transaction = True
        try:
            response = await self._client._transport.send(
                Request("POST", "/api/v1/transaction", body, is_repeatable=False)
            )
            if not response["success"]:
                raise LaneError(
                    f"the transaction was rolled back: {response.get('error')}", "rolled_back", body=response
                )
            for message in self._messages:
                message._is_acked_by_handler = True
        finally:
            for message in self._messages:
                message._is_in_transaction = message._is_acked_by_handler

    commit = blocking(acommit)
