"""The client. Each call has an asynchronous form, whose name starts with `a`, and a blocking one."""

from __future__ import annotations

import base64
import functools
import inspect
import re
import ssl
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, TypedDict, Unpack
from urllib.parse import urlencode

from .._base.drivers import blocking
from .._base.durations import Duration, seconds
from .._base.errors import LaneError, Position, Pushed
from .._base.runtime import log
from .._transport.credentials import TLS, TokenSource
from .._transport.strict import STRICT_HEADERS
from .._transport.transport import Request, Settings, Transport
from .._values.encoding import check_names, check_options, path, result_seconds, to_json
from . import reads
from .batches import BatchHandler
from .consumer import Consumer
from .entities import Entities
from .feed import Feed
from .fetcher import BATCH_MAX
from .message import DEFAULT_GROUP, Handler, Hook, Message
from .push import Push, SendSpan, push_all
from .queue_options import QUEUE_OPTIONS
from .status import Status, status_of
from .transaction import Namespace, Transaction, incr_operation, key_operation, put_operation

_STATUS_WAIT_MAX = 60.0


@dataclass(frozen=True, slots=True)
class Entry:
    """The value of a key. Pass `version` as `expect` to write only if nobody else has."""

    value: Any
    version: int


class ClientOptions(TypedDict, total=False):
    token: TokenSource | None
    """Default: `LANEMQ_TOKEN`, or the file that `LANEMQ_TOKEN_FILE` names."""
    tls: TLS | ssl.SSLContext
    headers: Mapping[str, str]
    timeout: Duration
    """Limits one request. Default: 30 s."""
    retry_for: Duration
    """How long a call is retried after its first failure. Default: 30 s."""
    tracing: bool
    """Creates OpenTelemetry spans, and carries the trace context in message headers."""


class Client:
    """A client for a broker, or for the addresses of a cluster; by default `LANEMQ_URL`.

    Threads, event loops and forked processes can share it, and it needs no closing.

    After a 401, it reads the `token` file or calls that function again, and a worker waits up to a minute for a new
    token. `timeout` does not interrupt the function in a blocking call, so make sure that it cannot hang.

    A client has at most 64 blocking requests in flight, and another 64 for each event loop. Long polls do not count.
    Further calls wait for their turn, and that time does not count towards `timeout`.

    With `tracing`, a job has the spans `send QUEUE TASK` and `process QUEUE TASK`, and one for each step that runs.
    They have the attributes `lanemq.task` and `lanemq.job.id`, beside OpenTelemetry's `messaging.*`. `enqueue_many`
    gets one span for all its jobs. A failure sets `error.type`, but a suspension, a cancellation and `RetryLater` do
    not.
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
        self._send_span: SendSpan = lambda _: nullcontext({})
        self._step_span: Callable[[str], AbstractContextManager[object]] = nullcontext
        self._hooks: list[Hook] = []
        self._unreadable_queues: set[str] = set()
        if options.get("tracing"):
            from . import tracing

            self._send_span = functools.partial(tracing.send_span, self._transport)
            self._step_span = tracing.step_span
            self._hooks.append(functools.partial(tracing.process_span, self._transport))

    async def arequest(self, method: str, path: str, body: Any = None) -> Any:
        """Calls any route, such as `GET /api/v1/dlq?queue=docs`, and returns its JSON. Percent-encode `path`."""
        if not re.fullmatch(r"/[!-~]*", path):
            raise ValueError(f"a path starts with a slash and is percent-encoded, got {path!r}")
        if not re.fullmatch("[A-Z]+", method := method.upper()):
            raise ValueError(f"{method!r} is not an HTTP method")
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
        expected_offset: int | None = None,
    ) -> Pushed:
        """Returns once the message is durable.

        With `expected_offset`, it stores only if that is the partition's next offset: 0 for a new one, otherwise the
        `next_offset` of a fetch. If not, it raises LaneError with the code `offset_conflict` and `next_offset`.
        A repeat is a duplicate instead: the same data with the same `key`, or a `key` from before that offset.
        """
        push = Push(queue, data, partition=partition, key=key, delay=delay, headers=headers)
        return (await self.apush_many([push], expected_offset=expected_offset))[0]

    async def apush_many(self, pushes: Iterable[Push], *, expected_offset: int | None = None) -> list[Pushed]:
        """Pushes in order. If it fails, the error's `stored` tells which messages are stored.

        `expected_offset` is that of the first. All must then go to one partition, and are stored together.

        If one account has reached its `backlog` limit, the broker refuses the whole request, including the messages of
        other accounts.
        """
        pushes = list(pushes)
        with self._send_span(pushes) as trace_headers:
            return await push_all(self._transport, pushes, trace_headers, expected_offset=expected_offset)

    def consume(
        self,
        queue: str,
        handler: Callable[[Message], Any] | Callable[[list[Message]], Any],
        *,
        group: str = DEFAULT_GROUP,
        subscription_mode: Literal["all", "new"] | None = None,
        where: str | None = None,
        batch: int | None = None,
        concurrency: int = 10,
        grace: Duration = 25,
        result_ttl: Duration = "1h",
    ) -> Consumer:
        """Creates a consumer. A coroutine function runs in the event loop, and any other function in a thread.

        Returning acks the message and stores the result. Raising retries it by the queue's policy. On a queue with
        messages, a new group needs `subscription_mode`: "all" starts with the oldest, and "new" skips them.
        `where` is the group's filter, such as "data.total > 100". With `batch`, the handler gets a list of up to that
        many messages of one partition.

        A batch handler may return a list of the messages' results. If the broker has `--default-subscription-mode`,
        `subscription_mode` may be omitted, and that setting applies.
        """
        if where is not None and not (isinstance(where, str) and where and group != DEFAULT_GROUP):
            raise ValueError(f"a filter is a text such as 'data.total > 100', and needs group=; got {where!r}")
        if batch is not None and not (type(batch) is int and 1 <= batch <= BATCH_MAX):
            raise ValueError(f"batch must be from 1 to {BATCH_MAX}, got {batch!r}")
        check_names(queue, group)
        if subscription_mode not in (None, "all", "new"):
            raise ValueError(f"subscription_mode must be 'all' or 'new', got {subscription_mode!r}")
        if subscription_mode == "new" and group == DEFAULT_GROUP:
            raise ValueError("the default group always starts with the oldest message: pass group= to start later")
        name = getattr(handler, "__name__", "handler")
        kind = Handler if batch is None else BatchHandler
        wrapped = kind(handler, name, "loop" if inspect.iscoroutinefunction(handler) else "thread", self._hooks)
        return Consumer(
            self._transport,
            [queue],
            lambda _: wrapped,
            group=group,
            concurrency=concurrency,
            grace=grace,
            result_ttl=result_seconds(result_ttl),
            subscription_mode=subscription_mode,
            where=where,
            batch=batch,
        )

    async def aseek(
        self,
        queue: str,
        group: str,
        to: Literal["beginning", "end"] | int | datetime,
        *,
        partition: str | None = None,
        until: datetime | None = None,
    ) -> None:
        """Moves a group to an offset or time, in one partition or all. With `until`, it then resumes where it was."""
        body: dict[str, Any] = {} if until is None else {"until": reads.iso_time(until)}
        if to in ("beginning", "end"):
            body["toEnd" if to == "end" else "toBeginning"] = True
        elif isinstance(to, datetime):
            body["timestamp"] = reads.iso_time(to)
        else:
            reads.check_offset("to, unless it is 'beginning', 'end' or a datetime,", to)
            body["offset"] = to
        route = path("consumer-groups/{}/queues/{}/seek", group, queue)
        if partition is not None:
            route = path("consumer-groups/{}/queues/{}/partitions/{}/seek", group, queue, partition)
        await self._transport.send(Request("POST", route, to_json(body)))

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
        check_names(group)
        wait = min(seconds(wait), _STATUS_WAIT_MAX)
        query: dict[str, Any] = {"group": group}
        if progress_after is not None:
            query["progressAfter"] = progress_after
        if wait_if_unknown:
            query["waitIfUnknown"] = "true"
        route = path("resources/queues/{}/partitions/{}/messages/{}/status", queue, partition, key)
        row = await self._transport.send(Request("GET", f"{route}?{urlencode(query)}&waitMs={{wait}}", wait=wait))
        return status_of(row)

    async def acancel(self, queue: str, partition: str, key: str) -> bool:
        """Cancels a message, and interrupts its handler. False if it was already completed or cancelled."""
        route = path("resources/queues/{}/partitions/{}/messages/{}", queue, partition, key)
        return bool((await self._transport.send(Request("DELETE", route)))["changed"])

    # Histories

    def entities[S](
        self, queue: str, *, initial: S | Callable[[], S], evolve: Callable[[S, Any], S], cache_size: int = 10_000
    ) -> Entities[S]:
        """Treats each partition as an event-sourced entity. Configure the queue with `kind="history"`.

        `initial` is the state of an entity without events, or a function that creates it. `evolve` gets a state and an
        event as JSON data, and returns the next state. It must depend only on those, and may change the state.
        Up to `cache_size` states are kept in memory, if they equal their `deepcopy`, as dicts and dataclasses do.
        """
        return Entities(self, queue, initial, evolve, cache_size)

    async def afetch(
        self,
        queue: str,
        partitions: str | Iterable[str],
        *,
        offsets: Mapping[str, int] | None = None,
        after: Mapping[str, reads.Record] | None = None,
        last: int | None = None,
        on_missed: Callable[[str, str], object] | None = None,
    ) -> dict[str, reads.FetchedPartition]:
        """Reads partitions without a group: whole, from `offsets`, or only their `last` records.

        `after` has the last record that was read from each. Unlike `offsets`, it notices a restore or a deletion.

        For an offset that was removed or lies beyond the end, it raises LaneError, or calls `on_missed` with "removed"
        or "restarted" and the partition, and goes on at the oldest record.
        """
        names = dict.fromkeys(reads.names_in(partitions))
        known = {name: record for name, record in (after or {}).items() if name in names}
        starts = {**(offsets or {}), **{name: record.offset + 1 for name, record in known.items()}}
        read = await reads.fetch(self._transport, queue, names, starts, last)
        if lost := await reads.lost_positions(self._transport, queue, known):
            for name, found in (await reads.fetch(self._transport, queue, lost, lost, last)).items():
                read[name], found.restarted = found, True
        await reads.report_gaps(queue, read, on_missed)
        return read

    async def achanged_since(self, queue: str, since: datetime | str | None = None) -> reads.Changes:
        """The partitions that were written since a time or an earlier `safe_time`; by default all."""
        return await reads.changed_since(self._transport, queue, since)

    def follow(
        self,
        queue: str,
        partition: str,
        *,
        start: Literal["all", "new"] | int = "new",
        on_missed: Callable[[str], object] | None = None,
    ) -> reads.Follower:
        """Yields records as they are written, to `for` or `async for`. "new" counts from the start of the loop.

        At a gap it raises LaneError, or calls `on_missed` with "removed" or "restarted" and goes on.
        """
        return reads.Follower(self._transport, queue, partition, start, on_missed)

    def feed(
        self,
        queues: str | Iterable[str] | None = None,
        *,
        start: str | None = None,
        since: datetime | None = None,
        partitions: str | Iterable[str] | None = None,
        where: str | None = None,
        shard: tuple[int, int] | None = None,
        max_records: int | None = None,
        follow: bool = True,
        on_missed: Callable[[list[str]], object] | None = None,
    ) -> Feed:
        """Yields pages with every message of many queues once, in the order of their commits, to `for` or `async for`.

        `queues` are names, or patterns with `*` and `?`. `start` is the `cursor` of the last page that was handled, or
        "now"; by default it begins with the oldest message. With `shard=(index, count)`, readers share the partitions.
        With `follow`, it waits for new messages and through outages. Otherwise it ends when it has caught up.

        If retention has removed unread messages, it raises LaneError, or calls `on_missed` with their queues and goes
        on. If a restore has replaced the log of the cursor, the error has the code `feed_gone`.
        """
        if isinstance(start, Position):
            raise TypeError('start must be the cursor of a page, or "now". To wait for a position, use has_passed')
        selection: dict[str, Any] = {"where": where, "maxRecords": max_records}
        for field, given in (("queues", queues), ("partitions", partitions)):
            if given is not None:
                selection[field] = list(reads.names_in(given))
                if not selection[field]:
                    raise ValueError(f"{field} is empty. Omit it to read all")
                check_names(*selection[field])
        if since is not None:
            selection["since"] = reads.iso_time(since)
        if shard is not None:
            selection["shard"] = dict(zip(("index", "count"), shard, strict=True))
        return Feed(self._transport, selection, "earliest" if start is None else start, follow, on_missed)

    async def atruncate(self, queue: str, partition: str, *, before: int, force: bool = False) -> int:
        """Erases the records before an offset, and returns their number. `force` does not wait for groups."""
        route = path("resources/queues/{}/partitions/{}/truncate", queue, partition)
        row = await self._transport.send(Request("POST", route, to_json({"before": before, "force": force})))
        return int(row["messages"])

    # Cron

    async def aschedule(
        self, queue: str, name: str, data: Any, *, cron: str, tz: str = "UTC", partition: str = "Default"
    ) -> None:
        """Pushes `data` at each time of a cron expression. Repeating the call keeps the next run."""
        check_names(queue, name, partition)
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
        check_options(options, QUEUE_OPTIONS)
        body = to_json({"queue": queue, "mode": "merge", "options": options})
        request = Request("POST", "/api/v1/configure", body, headers=STRICT_HEADERS)
        response: dict[str, Any] = await self._transport.send(request)
        # During a rolling upgrade, a leader of the previous release ignores the option.
        if options.get("kind") == "history" and response["options"].get("kind") != "history":
            raise LaneError("a history needs all brokers to be upgraded", "retry", 503)
        for warning in response.get("warnings") or ():
            log.warning("queue %r: %s", queue, warning)
        return response

    async def aconfigure_account(self, queue: str, account: str, /, **settings: float | None) -> dict[str, Any]:
        """Sets `maxLeasedPartitions`, `maxPerSecond`, `maxSize`, `weight` or `priority`. None removes one."""
        route = path("resources/queues/{}/accounts/{}/configure", queue, account)
        response: dict[str, Any] = await self._transport.send(Request("POST", route, to_json(settings)))
        return response

    # Keys

    async def aget(self, namespace: str | Namespace, key: str) -> Entry | None:
        row = await self._call_keys({"op": "get", "ns": namespace, "key": key})
        return Entry(row["value"], row["version"]) if row["found"] else None

    async def aput(
        self, namespace: str | Namespace, key: str, value: Any, *, ttl: Duration | None, expect: int | None = None
    ) -> bool:
        """`ttl=None` keeps the key forever. False if its version is not `expect`, where 0 means that it is missing."""
        return bool((await self._call_keys(put_operation(namespace, key, value, ttl, expect)))["applied"])

    async def aincr(self, namespace: str | Namespace, key: str, delta: int = 1, *, ttl: Duration | None) -> int:
        """Returns the new value. `ttl` applies only to a new key."""
        total: int = (await self._call_keys(incr_operation(namespace, key, delta, ttl)))["value"]
        return total

    async def adelete(self, namespace: str | Namespace, key: str, *, expect: int | None = None) -> bool:
        return bool((await self._call_keys(key_operation("delete", namespace, key, expect)))["applied"])

    async def _call_keys(self, operation: dict[str, Any]) -> Any:
        body = to_json({"operations": [operation]})
        response = await self._transport.send(
            Request("POST", "/api/v1/kv", body, is_repeatable=operation["op"] == "get")
        )
        if response.get("ok") is False:
            raise LaneError(f"the key operation failed: {response.get('kvReason')}", response["reason"], body=response)
        return response["results"][0]

    request = blocking(arequest)
    push = blocking(apush)
    push_many = blocking(apush_many)
    seek = blocking(aseek)
    fetch = blocking(afetch)
    changed_since = blocking(achanged_since)
    truncate = blocking(atruncate)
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
