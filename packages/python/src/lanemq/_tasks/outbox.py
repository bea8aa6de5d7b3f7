"""Writes a message to the PostgreSQL outbox through the caller's connection, and so in the caller's transaction.

No driver is imported until one of its objects is passed.
"""

from __future__ import annotations

import inspect
import json
from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from weakref import WeakKeyDictionary

from .._base.drivers import run_blocking
from .._client.client import Client
from .._client.push import Push, push_all

_DROPPED_KEYS_MAX = 10_000
dropped_keys: OrderedDict[str, None] = OrderedDict()
"""The keys of this process's latest jobs that waited for a commit, and were rolled back or failed to be pushed."""


@dataclass(frozen=True)
class OnCommit:
    """In place of the outbox: the job is pushed after the commit of a Django connection."""

    connection: Any
    client: Client


class PendingPush:
    """As an `on_commit` callback, it is dropped when its transaction or savepoint is rolled back. It pushes once."""

    def __init__(self, client: Client, push: Push, trace_headers: Mapping[str, str]) -> None:
        self._client = client
        self._pushes = [push]
        self._trace_headers = dict(trace_headers)

    def __call__(self) -> None:
        pushes, self._pushes = self._pushes, []
        if pushes:
            run_blocking(push_all(self._client._transport, pushes, self._trace_headers))


_pending_pushes: WeakKeyDictionary[Any, WeakKeyDictionary[PendingPush, None]] = WeakKeyDictionary()
"""The callbacks of each Django connection, oldest first."""


class _PushOnCommit(PendingPush):
    def __init__(self, database: OnCommit, push: Push, trace_headers: Mapping[str, str]) -> None:
        super().__init__(database.client, push, trace_headers)
        self._siblings = _pending_pushes.setdefault(database.connection, WeakKeyDictionary())
        self._siblings[self] = None

    def __call__(self) -> None:
        pushes = self._pushes
        try:
            super().__call__()
        except BaseException:
            _drop(pushes)
            # Django now skips the later callbacks, but the traceback keeps them from being deleted.
            siblings = list(self._siblings)
            for later in siblings[siblings.index(self) + 1 :]:
                _drop(later._pushes)
            raise

    def __del__(self) -> None:
        # Django has no hook for a rollback. It only discards the callbacks.
        _drop(self._pushes)


def _drop(pushes: list[Push]) -> None:
    for push in pushes:
        dropped_keys[push.key] = None
        if len(dropped_keys) > _DROPPED_KEYS_MAX:
            dropped_keys.popitem(last=False)


def partitions_in_outbox(connection: Any, queue: str, key: str) -> list[str] | None:
    """Those of the jobs with this key in the outbox of a Django connection. None if its role cannot read the tables."""
    if connection.vendor != "postgresql" or connection.needs_rollback:
        return None
    with connection.cursor() as cursor:
        cursor.execute(
            "select count(*) = 2 from pg_class c join pg_namespace n on n.oid = relnamespace "
            "where nspname = 'lanemq' and relname in ('outbox', 'held') "
            "and has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select')"
        )
        if not cursor.fetchone()[0]:
            return None
        # In one statement, because the relay moves rows between the tables.
        rows = "select partition from lanemq.{} where queue = %s and transaction_id = %s"
        cursor.execute(f"{rows.format('outbox')} union all {rows.format('held')}", [queue, key] * 2)
        return [partition for (partition,) in cursor.fetchall()]


def is_async(database: Any) -> bool:
    # The methods of a pooled asyncpg connection are plain functions that return coroutines.
    if _comes_from(database, "asyncpg"):
        return True
    # So is a method behind a decorator, such as the one by which SQLModel deprecates `execute`.
    execute: Any = getattr(database, "execute", None)
    return inspect.iscoroutinefunction(inspect.unwrap(execute, stop=inspect.iscoroutinefunction))


def _comes_from(database: Any, package: str) -> bool:
    return any(kind.__module__.partition(".")[0] == package for kind in type(database).__mro__)


def _statement(push: Push, trace_headers: Mapping[str, str], placeholder: str) -> tuple[str, dict[str, Any]]:
    """`placeholder` is the driver's form of a parameter, with `{name}` or `{number}`."""
    values = {
        "queue": push.queue,
        "partition": push.partition,
        "payload": push._payload.decode(),
        "key": push.key,
        "headers": json.dumps({**trace_headers, **push.headers}),
    }
    sql = "select lanemq.push({queue}, {partition}, {payload}, transaction_id => {key}"
    sql += ", headers => cast({headers} as jsonb)"
    if "delayMs" in push._timing:
        sql += ", delay => make_interval(secs => cast({seconds} as float8))"
    elif "dueAt" in push._timing:
        sql += ", due_at => to_timestamp(cast({seconds} as float8))"
    for milliseconds in push._timing.values():
        values["seconds"] = str(milliseconds / 1000)
    marks = {name: f"cast({placeholder.format(name=name, number=at + 1)} as text)" for at, name in enumerate(values)}
    return sql.format(**marks) + ")", values


def _execute(database: Any, push: Push, trace_headers: Mapping[str, str]) -> Any:
    """Returns an awaitable if the driver is asynchronous."""
    if _comes_from(database, "sqlalchemy") and hasattr(database, "execute"):
        from sqlalchemy import text

        sql, values = _statement(push, trace_headers, ":{name}")
        # SQLModel warns of `execute`.
        return database.scalar(text(sql), values)
    if _comes_from(database, "asyncpg") and hasattr(database, "transaction"):
        sql, values = _statement(push, trace_headers, "${number}")
        return database.execute(sql, *values.values())
    if isinstance(database, str):
        from django.db import connections

        database = connections[database]
    if hasattr(database, "fetchone"):
        # The caller may still be reading the rows of this cursor.
        database = database.connection
    sql, values = _statement(push, trace_headers, "%({name})s")
    if hasattr(database, "execute") and not _comes_from(database, "asyncpg"):
        return database.execute(sql, values)
    if hasattr(database, "cursor"):
        with database.cursor() as cursor:
            return cursor.execute(sql, values)
    raise TypeError(f"cannot enqueue with {type(database).__name__}: pass the session or connection of a transaction")


def write(database: Any, push: Push, trace_headers: Mapping[str, str]) -> None:
    if isinstance(database, OnCommit):
        database.connection.on_commit(_PushOnCommit(database, push, trace_headers))
        return
    if is_async(database):
        raise TypeError(f"{type(database).__name__} is asynchronous: use `await aenqueue(...)`")
    if inspect.isawaitable(_execute(database, push, trace_headers)):
        raise TypeError(f"{type(database).__name__} wraps an asynchronous connection: pass that to `aenqueue(...)`")


async def awrite(database: Any, push: Push, trace_headers: Mapping[str, str]) -> None:
    if not is_async(database):
        raise TypeError(f"{type(database).__name__} is not an asynchronous session or connection: use `enqueue(...)`")
    await _execute(database, push, trace_headers)
