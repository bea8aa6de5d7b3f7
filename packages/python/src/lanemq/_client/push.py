"""Messages to push, and their division into requests."""

from __future__ import annotations

import functools
import json
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from .._base.durations import Duration, timing
from .._base.errors import LaneError, Pushed, position_in
from .._transport.resend import in_parts
from .._transport.transport import Request, Transport, is_stored_in_part
from .._values.encoding import check_names, to_json
from .queue_setup import encrypt
from .reads import check_offset

# The broker stores a push of up to this many items whole or not at all.
_PUSH_ITEMS_MAX = 4096
_PUSH_BYTES_MAX = 16 * 1024 * 1024

_quote = json.encoder.encode_basestring_ascii
_forks = 0


def _count_fork() -> None:
    global _forks
    _forks += 1


if sys.platform != "win32":
    os.register_at_fork(before=_count_fork)


def _fork_state() -> tuple[int, int]:
    """Changes in both processes at a fork. uWSGI runs no fork hooks, so there only the child's process ID shows it."""
    return os.getpid(), _forks


def new_key() -> str:
    return os.urandom(12).hex()


class Push:
    """A message to push. `key` deduplicates it within its partition, and `delay` is a duration or a time.

    With `expected_offset`, it is stored only if that is its partition's next offset: 0 for a new one.
    """

    _task_name: str | None = None
    _id: str | None = None
    """The message ID, once it is stored."""
    _conditions: Mapping[str, object] | None = None
    """Further fields of a conditional append."""
    _time: str | None = None
    """With `_conditions`: the time of its record, once it is stored."""

    def __init__(
        self,
        queue: str,
        data: Any,
        *,
        partition: str = "Default",
        key: str | None = None,
        delay: Duration | datetime | None = None,
        headers: Mapping[str, str] | None = None,
        expected_offset: int | None = None,
    ) -> None:
        if expected_offset is not None:
            check_offset("expected_offset", expected_offset)
        self.expected_offset = expected_offset
        self.queue = queue
        self.partition = partition
        self.key = new_key() if key is None else key
        # No other message has a generated key, until the application sends this one again or forks.
        self._unsent_key: object = (self.key, _fork_state()) if key is None else None
        check_names(queue, partition, self.key)
        self.headers = dict(headers or {})
        self._payload = data.text if isinstance(data, EncodedJson) else to_json(data)
        self._timing = timing(delay)

    def __getstate__(self) -> object:
        # A copy or pickle has the same key, and either of the two may be sent first.
        self._unsent_key = None
        return super().__getstate__()

    def _encode(self, trace_headers: Mapping[str, str], expected_offset: int | None = None) -> bytes:
        self._unsent_key = None
        fields = f'"queue":{_quote(self.queue)},"partition":{_quote(self.partition)},"transactionId":{_quote(self.key)}'
        if self.headers or trace_headers:
            fields += f',"headers":{json.dumps({**trace_headers, **self.headers})}'
        if (offset := self.expected_offset if expected_offset is None else expected_offset) is not None:
            fields += f',"expectedOffset":{offset}'
        if self._conditions:
            fields += f",{json.dumps(self._conditions)[1:-1]}"
        for name, milliseconds in self._timing.items():
            fields += f',"{name}":{milliseconds}'
        return b'{%s,"payload":%s}' % (fields.encode(), self._payload)


@dataclass(slots=True)
class EncodedJson:
    text: bytes


type SendSpan = Callable[[Sequence[Push]], AbstractContextManager[Mapping[str, str]]]
"""Traces a push, and yields the headers that carry the trace context."""


async def require_encryption(transport: Transport, pushes: Sequence[Push]) -> None:
    """A push would create a queue unencrypted: before its first worker, or after its deletion."""
    if transport.queues_to_encrypt:
        for queue in {push.queue for push in pushes}:
            if (declared := transport.queues_to_encrypt.get(queue)) is not None:
                await encrypt(transport, queue, declared)
                transport.encrypted_queues.add(queue)


async def push_all(
    transport: Transport,
    pushes: list[Push],
    trace_headers: Mapping[str, str],
    *,
    ignore_max_size: bool = False,
    expected_offset: int | None = None,
) -> list[Pushed]:
    is_conditional = expected_offset is not None or any(push.expected_offset is not None for push in pushes)
    if expected_offset is not None:
        check_offset("expected_offset", expected_offset)
        if not pushes:
            raise ValueError("expected_offset needs a push, which names the partition: without one, compare a fetch")
        if pushes[0].expected_offset not in (None, expected_offset):
            raise ValueError("the first push has another expected_offset than the call")
    if is_conditional and len({(push.queue, push.partition) for push in pushes}) > 1:
        raise ValueError("with expected_offset, all pushes must go to one partition: use a transaction for several")
    await require_encryption(transport, pushes)
    # A broker that would ignore conditions refuses the name `appends`.
    options = (b'"ignoreMaxSize":true,' if ignore_max_size else b"") + (b'"appends"' if is_conditional else b'"items"')
    items: list[bytes] = []
    is_new: list[bool] = []
    for push in pushes:
        is_new.append(push._unsent_key is not None and push._unsent_key == (push.key, _fork_state()))
        items.append(push._encode(trace_headers, None if items else expected_offset))
    stored: list[Pushed | None] = [None] * len(items)
    try:
        send = functools.partial(_push_items, transport, options, pushes, items, is_new, stored=stored)
        if is_conditional:
            # A condition covers only the items of its own request.
            await send(list(range(len(items))))
        else:
            for indexes in _requests_for(items):
                await in_parts(indexes, send)
    except LaneError as error:
        error.stored = stored
        if any(stored):
            error.add_note(f"{sum(map(bool, stored))} of {len(stored)} messages are stored: see `stored`.")
        raise
    return [pushed for pushed in stored if pushed is not None]


async def _push_items(
    transport: Transport,
    options: bytes,
    pushes: list[Push],
    items: list[bytes],
    is_new: list[bool],
    indexes: list[int],
    stored: list[Pushed | None],
) -> None:
    """Each round stores some of the items, or raises."""
    has_lost_response = False
    while indexes := [index for index in indexes if stored[index] is None]:
        body = b"{%s:[%s]}" % (options, b",".join([items[index] for index in indexes]))
        first = pushes[indexes[0]]
        shard = transport.shards.of_partition(first.queue, first.partition)
        request = Request("POST", "/api/v1/push", body, shard=shard, queue=first.queue)
        try:
            rows = await transport.send(request)
        except LaneError as error:
            if error.code == "offset_conflict" or not is_stored_in_part(error):
                raise
            rows = error.body["results"]
        has_lost_response |= request.has_lost_response
        for index, row in zip(indexes, rows, strict=True):
            if row["status"] != "error":
                # Without an idempotency key, the broker takes a retry for a duplicate. An append is one as a whole.
                is_retry = has_lost_response and is_new[0 if options.endswith(b'"appends"') else index]
                is_duplicate = row["status"] == "duplicate" and not is_retry
                stored[index] = Pushed(row["transaction_id"], row["offset"], is_duplicate, position_in(row))
                pushes[index]._id = row.get("message_id")
                pushes[index]._time = row.get("ts")
        if all(stored[index] is None for index in indexes):
            reason = rows[0].get("error", "they exceed its --max-entry-bytes")
            raise LaneError(f"the broker refused the messages: {reason}", "items_refused")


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
