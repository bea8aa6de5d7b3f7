"""Transactions, and the key operations that they share with the client."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Protocol, Self

from .._base.drivers import blocking, driver
from .._base.durations import Duration, whole_seconds
from .._base.errors import LaneError, Position, position_in
from .._transport.transport import Request, Transport
from .._values.encoding import result_seconds, to_json
from .._values.logged_hint import WithHint
from .message import Ack, Message, within
from .push import Push, SendSpan, require_encryption


@dataclass(frozen=True, slots=True)
class Namespace:
    """In place of a namespace's name: keys that belong to a partition, and are deleted with it."""

    name: str
    queue: str
    partition: str


def key_operation(op: str, namespace: str | Namespace, key: str, expect: int | None) -> dict[str, Any]:
    return {"op": op, "ns": namespace, "key": key, **({} if expect is None else {"expect": expect})}


def _lifetime(ttl: Duration | None) -> dict[str, Any]:
    return {"forever": True} if ttl is None else {"ttlSeconds": whole_seconds(ttl)}


def put_operation(
    namespace: str | Namespace, key: str, value: Any, ttl: Duration | None, expect: int | None
) -> dict[str, Any]:
    return {**key_operation("put", namespace, key, expect), "value": value, **_lifetime(ttl)}


def incr_operation(namespace: str | Namespace, key: str, delta: int, ttl: Duration | None) -> dict[str, Any]:
    return {**key_operation("incr", namespace, key, None), "delta": delta, "required": True, **_lifetime(ttl)}


class _Client(Protocol):
    _transport: Transport
    _send_span: SendSpan


class Transaction:
    """Acks, pushes and key writes that apply together or not at all."""

    def __init__(self, client: _Client) -> None:
        self._client = client
        self._messages: list[Message] = []
        self._acks: list[bytes] = []
        self._hinted: list[tuple[Message, WithHint]] = []
        self._pushes: list[Push] = []
        self._keys: list[bytes] = []

    def ack(self, message: Message, result: Any = None, *, result_ttl: Duration | None = None) -> Self:
        """Completes a message, in place of the ack after its handler. `result_ttl` defaults to the consumer's."""
        ack, encode, limit = Ack("completed"), message._encode_own_result, message._result_bytes_max
        if result is not None:
            ack.result = within(encode(result) if encode else to_json(result), limit)
        ttl = None if result_ttl is None else result_seconds(result_ttl)
        self._acks.append(ack.encode(message, ttl, type="ack", consumerGroup=message._wire["consumerGroup"]))
        self._messages.append(message)
        if isinstance(ack.result, WithHint):
            self._hinted.append((message, ack.result))
        return self

    def push(self, *pushes: Push) -> Self:
        self._pushes += pushes
        return self

    def put(
        self, namespace: str | Namespace, key: str, value: Any, *, ttl: Duration | None, expect: int | None = None
    ) -> Self:
        """If the key's version is not `expect`, the transaction is rolled back."""
        return self._write(put_operation(namespace, key, value, ttl, expect))

    def incr(self, namespace: str | Namespace, key: str, delta: int = 1, *, ttl: Duration | None) -> Self:
        return self._write(incr_operation(namespace, key, delta, ttl))

    def delete(self, namespace: str | Namespace, key: str, *, expect: int | None = None) -> Self:
        return self._write(key_operation("delete", namespace, key, expect))

    def _write(self, operation: dict[str, Any]) -> Self:
        self._keys.append(to_json({**operation, "required": True} if "expect" in operation else operation))
        return self

    async def acommit(self) -> Position | None:
        """Returns the position of its pushes in the feed, if it has some.

        After a rollback it raises LaneError with the code `rolled_back`; `body["reason"]` says why.

        If a partition is not at a push's `expected_offset`, the code is `offset_conflict`.
        """
        for message in self._messages:
            earlier = message._batch[: message._batch.index(message)] if message._batch else ()
            if any(not each._is_acked_by_handler and each not in self._messages for each in earlier):
                raise ValueError(f"the ack of {message} would complete the earlier ones of its batch: ack those too")
        await require_encryption(self._client._transport, self._pushes)
        with self._client._send_span(self._pushes) as trace_headers:
            operations = list(self._acks)
            if self._pushes:
                items = b",".join(push._encode(trace_headers) for push in self._pushes)
                kind = b"append" if any(push.expected_offset is not None for push in self._pushes) else b"push"
                operations.append(b'{"type":"%s","items":[%s]}' % (kind, items))
            send = self._send(b'{"operations":[%s],"kv":[%s]}' % (b",".join(operations), b",".join(self._keys)))
            # An ack changes the state of the message's worker.
            return await (driver().on_io_thread(send) if self._messages else send)

    async def _send(self, body: bytes) -> Position | None:
        is_applied = False
        try:
            for message in self._messages:
                await message._before_own_ack()
            for message, result in self._hinted:
                await message._store_hint(result)
            response = await self._client._transport.send(
                Request("POST", "/api/v1/transaction", body, is_repeatable=False)
            )
            if not response["success"]:
                code = "offset_conflict" if response.get("reason") == "offset_conflict" else "rolled_back"
                raise LaneError(f"the transaction was rolled back: {response.get('error')}", code, body=response)
            is_applied = True
            return position_in(response)
        finally:
            for message in self._messages:
                message._after_own_ack(is_applied)

    commit = blocking(acommit)
