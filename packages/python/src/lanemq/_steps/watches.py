"""A watch is a key that says: these children stop if this parent ends without success.

Unlike the parent's log, it outlives the parent. See docs/internals/jobs.md.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from .._base.errors import LaneError
from .._client.client import Client
from .._transport.resend import in_parts
from .._transport.transport import Request
from .._values.encoding import to_json

WATCH_PREFIX = "parent:"
_ROWS_MAX = 200


class JobName(NamedTuple):
    queue: str
    partition: str
    id: str


class Child(NamedTuple):
    name: JobName
    is_keyed: bool
    """It has a key of its own, so others may wait for it too."""


def batches[T](items: list[T], size: int) -> Iterable[list[T]]:
    return (items[start : start + size] for start in range(0, len(items), size))


@contextlib.contextmanager
def unless_refused(*, needs_keys: bool = False) -> Iterator[None]:
    """Suppresses a refusal, but not an outage. With `needs_keys`, a key-value store that is off is an outage."""
    try:
        yield
    except LaneError as error:
        if error.retriable and (needs_keys or error.code != "kv_disabled"):
            raise


async def call_keys(client: Client, queue: str, op: str, **fields: object) -> Any:
    namespace = {"name": "lanemq-children", "queue": queue, "partition": "lanemq:children"}
    body = to_json({"operations": [{"op": op, "ns": namespace, **fields}]})
    return (await client._transport.send(Request("POST", "/api/v1/kv", body, is_background=True)))["results"][0]


def children_of(watch: dict[str, Any]) -> Iterator[Child]:
    """A row is one child, or a range of children whose key and lane are `GATHER-INDEX`."""
    for row in watch["children"]:
        match row:
            case [partition, str(key), is_keyed]:
                yield Child(JobName(watch["queue"], partition, key), is_keyed)
            case [account, first, last]:
                for index in range(first, last + 1):
                    key = f"{watch['gather']}-{index}"
                    yield Child(JobName(watch["queue"], account + key, key), False)


async def put_watches(
    client: Client, watch: dict[str, Any], round_number: int, children: dict[int, Child]
) -> list[tuple[str, str]]:
    """Stores them with the children's queue, or else with the parent's. Returns their queues and keys."""
    rows: list[list[Any]] = []
    for index, ((_, partition, key), is_keyed) in children.items():
        account = partition.removesuffix(key)
        if is_keyed or account == partition:
            rows.append([partition, key, is_keyed])
        elif rows and rows[-1][0] == account and isinstance(rows[-1][1], int) and rows[-1][2] == index - 1:
            rows[-1][2] = index
        else:
            rows.append([account, index, index])
    owner = "inherited" if watch.get("isInherited") else watch["parent"]["id"]
    prefix = f"{WATCH_PREFIX}{owner}:{watch['gather']}:{round_number}:{min(children)}"

    async def put_in(queue: str) -> list[tuple[str, str]]:
        async def put(part: list[int]) -> None:
            key, value = f"{prefix}:{part[0]}", watch | {"children": [rows[at] for at in part]}
            await call_keys(client, queue, "put", key=key, value=value, forever=True)
            names.append((queue, key))

        names: list[tuple[str, str]] = []
        for batch in batches(list(range(len(rows))), _ROWS_MAX):
            await in_parts(batch, put)
        return names

    for queue in dict.fromkeys([watch["queue"], watch["parent"]["queue"]]):
        with unless_refused():
            return await put_in(queue)
    return []


async def delete_watches(client: Client, names: Iterable[tuple[str, str]], *, needs_keys: bool = False) -> None:
    for queue, key in names:
        with unless_refused(needs_keys=needs_keys):
            await call_keys(client, queue, "delete", key=key)
