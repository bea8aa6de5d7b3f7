"""A parent's side of `gather`: it enqueues each child once, and collects the outcomes."""

from __future__ import annotations

import asyncio
import functools
import hashlib
import json
import secrets
from collections.abc import Callable, Iterable, Set
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

import pydantic_core
from pydantic import BaseModel, RootModel

from .._base.clock import monotonic
from .._base.drivers import driver
from .._base.errors import DeadLetter, LaneError, Wait
from .._client.message import RESULT_ERROR, Message
from .._client.push import EncodedJson, Push, push_all
from .._transport.resend import in_parts
from .._transport.transport import Request
from .._values.conversion import Converter, well_formed, without_values
from .._values.encoding import to_json
from .._values.job_format import JobAddress
from .._values.unset import parts_of
from .job_log import ENTRIES_MAX, JobLog
from .parents import ANCESTORS_HEADER, EVENT_HEADER, PARENT_HEADER, blocked_lanes, lane_digest

T = TypeVar("T")
R_co = TypeVar("R_co", covariant=True)

_ANCESTORS_MAX = 50
_LISTED_CHILDREN = 50
_STATUSES_MAX = 1024
_PUSHES_MAX = 1024
_CONCURRENT_CANCELS = 32
_OUTCOMES_BYTES = 500_000
_POLL_SECONDS_MIN = 2.0
_POLL_SECONDS_PER_CHILD = 0.0005
_POLL_SECONDS_MAX = 300.0


@dataclass(frozen=True, slots=True)
class ChildOutcome(Generic[R_co]):
    id: str
    """The child's job ID."""
    succeeded: bool
    outcome: str
    """That of the child's status, or `timed_out`."""
    result: R_co | None = None
    error: str | None = None


class ChildrenFailed(DeadLetter):
    """A child of `job.gather` did not succeed. `outcomes` has those of all children, in order."""

    def __init__(self, message: str, outcomes: list[ChildOutcome[Any]]) -> None:
        super().__init__(message)
        self.outcomes = outcomes


class ChildJob(Push, Generic[R_co]):
    """What `gather` needs of a `PreparedJob`."""

    _decode_result: Callable[[Any], R_co]
    _arguments: dict[str, Any]
    _converter: Converter
    _random_key: str | None
    _forget_seconds: int

    def _as_child(self, key: str) -> JobAddress:
        """Every run of a parent must name the same child, so `key` replaces a random key, also as the lane."""
        if self.key != self._random_key:
            return JobAddress(self.queue, self.partition, self.key)
        account = self.partition.removesuffix(self.key)
        return JobAddress(self.queue, self.partition if account == self.partition else account + key, key)


class Gather:
    """One call in one run. An outcome is the broker's name for it, with the stored result or the error's text."""

    def __init__(self, parent: Message, log: JobLog, name: str, jobs: list[ChildJob[Any]]) -> None:
        self._parent = parent
        self._log = log
        self._name = name
        self._jobs = jobs
        self._id = ""
        self._outcomes: dict[int, tuple[str, Any]] = {}
        self._checkpoints = 0

    async def check(self, milliseconds: int, *, return_outcomes: bool) -> list[Any] | Wait:
        log, count, digest = self._log, len(self._jobs), self._digest()
        entry = log.get(f"gather:{self._name}")
        is_first_run = entry is None
        if entry is None:
            self._check_lanes()
            notifying = max(0, min(count, (ENTRIES_MAX - log.length) // 4))
            plan = {"id": secrets.token_hex(8), "count": count, "notifying": notifying, "ms": milliseconds}
            # A worker of release 0.7 would refuse a digest that it computes differently.
            plan["py" if digest == self._digest(is_legacy=True) else "py2"] = digest
            entry = await log.put(f"gather:{self._name}", to_json(plan))
        is_same = entry.value.get("py", digest) == digest or entry.value["py"] == self._digest(is_legacy=True)
        if entry.value["count"] != count or entry.value.get("py2", digest) != digest or not is_same:
            raise DeadLetter(
                f"gather {self._name!r} has other children than in the job's first run: "
                "build them from the job's arguments and the values of its steps, or rename it"
            )
        if not self._jobs:
            return []
        self._id, first_notifying = entry.value["id"], count - entry.value["notifying"]
        # Counted before the statuses are read, so that a child which ends meanwhile still wakes the job.
        events = log.events
        self._read_log()
        if not log.get(f"enqueued:{self._name}"):
            await self._enqueue(first_notifying, is_first_run=is_first_run)
        failed = {} if is_first_run else await self._poll()
        unfinished = [index for index in self._missing() if index not in failed]
        now, ends_at = log.now(), entry.time + entry.value["ms"] / 1000
        if unfinished and (now < ends_at or is_first_run):
            expected = sum(index >= first_notifying for index in unfinished)
            delay = min(self._poll_seconds(now - entry.time), ends_at - now)
            return Wait("gather", self._name, ends_at, monotonic() + delay, events + expected if expected else None)
        if unfinished:
            await driver().on_io_thread(self._cancel(unfinished))
            await self._store(dict.fromkeys(unfinished, ("timed_out", None)))
        if return_outcomes:
            await self._store(failed)
        return self._results(failed | self._outcomes, return_outcomes=return_outcomes)

    def _digest(self, *, is_legacy: bool = False) -> str:
        digest = hashlib.sha256()
        for job in self._jobs:
            payload = pydantic_core.from_json(job._payload)
            legacy = job._converter.legacy_json(payload["args"]) if is_legacy else None
            arguments = _canonical(job._arguments, legacy or payload["args"])
            digest.update(b"%a\n" % ((job._as_child("")[:3], payload["task"], arguments),))
        return digest.hexdigest()[:32]

    def _check_lanes(self) -> None:
        blocked = blocked_lanes(self._parent)
        for job in self._jobs:
            if lane_digest(job.queue, job.partition) in blocked:
                raise DeadLetter(
                    f"a child of gather {self._name!r} is in the lane {job.partition!r}, behind this job or one that "
                    "waits for it, so it could never run: give it another lane"
                )

    def _address(self, index: int) -> JobAddress:
        return self._jobs[index]._as_child(f"{self._id}-{index}")

    def _missing(self) -> list[int]:
        return [index for index in range(len(self._jobs)) if index not in self._outcomes]

    def _read_log(self) -> None:
        while entry := self._log.get(f"children:{self._id}:{self._checkpoints}"):
            self._outcomes |= {index: (outcome, value) for index, outcome, value in entry.value}
            self._checkpoints += 1
        for index in self._missing():
            if event := self._log.get(f"lanemq:succeeded:{self._id}:{index}", "event"):
                self._outcomes[index] = ("succeeded", event.value)

    async def _enqueue(self, first_notifying: int, *, is_first_run: bool) -> None:
        parent, client = self._parent, self._log.client
        indexes = self._missing()
        if not is_first_run:
            # A key alone would not do, because a queue forgets it after a while.
            rows = await self._statuses(indexes)
            # A child may have succeeded, and been forgotten, since the log was read.
            await self._log.refresh()
            self._read_log()
            indexes = [index for index in self._missing() if rows[index]["state"] == "unknown"]
        headers = {
            PARENT_HEADER: json.dumps([parent.queue, parent.partition, parent._wire["id"]], separators=(",", ":")),
            ANCESTORS_HEADER: " ".join(blocked_lanes(parent)[-_ANCESTORS_MAX:]),
        }
        pushes = []
        for index in indexes:
            job, (queue, partition, key, _) = self._jobs[index], self._address(index)
            push = Push(queue, EncodedJson(job._payload), partition=partition, key=key, headers=job.headers | headers)
            push._timing, push._task_name = job._timing, job._task_name
            if index >= first_notifying:
                push.headers[EVENT_HEADER] = f"{self._id}:{index}"
            pushes.append(push)
        with client._send_span(pushes) as trace_headers:
            for batch in _batches(pushes, _PUSHES_MAX):
                parent._raise_if_stopped()
                send = functools.partial(push_all, client._transport, batch, trace_headers, ignore_max_size=True)
                await self._log.through_outage(send)
        listed = [self._address(index)[:3] for index in range(min(len(self._jobs), _LISTED_CHILDREN))]
        await self._log.put(f"enqueued:{self._name}", to_json({"children": listed}))

    async def _statuses(self, indexes: list[int]) -> dict[int, dict[str, Any]]:
        rows: dict[int, dict[str, Any]] = {}

        async def read(asked: list[int]) -> None:
            addresses = map(self._address, asked)
            entries = [{"queue": each.queue, "partition": each.partition, "id": each.key} for each in addresses]
            request = Request("POST", "/api/v1/messages/status", to_json({"entries": entries}), is_background=True)
            send = functools.partial(self._log.client._transport.send, request)
            # The response may end early.
            statuses = (await self._log.through_outage(send))["statuses"]
            rows.update(zip(asked, statuses, strict=False))

        for batch in _batches(indexes, _STATUSES_MAX):
            while asked := [index for index in batch if index not in rows]:
                await in_parts(asked, read)
        return rows

    async def _poll(self) -> dict[int, tuple[str, Any]]:
        """Stores how children have ended. Dead letters are only returned, because they may be redriven."""
        ended: dict[int, tuple[str, Any]] = {}
        for index, row in (await self._statuses(self._missing())).items():
            if row["final"]:
                outcome = row.get("outcome", "unknown")
                ended[index] = (outcome, row.get("result" if outcome == "succeeded" else "lastError"))
        if any(outcome != "succeeded" for outcome, _ in ended.values()):
            # A child may have succeeded, and been forgotten, since the log was read.
            await self._log.refresh()
            self._read_log()
        ended = {index: each for index, each in ended.items() if index not in self._outcomes}
        await self._store({index: each for index, each in ended.items() if each[0] != "failed"})
        return {index: each for index, each in ended.items() if each[0] == "failed"}

    async def _store(self, outcomes: dict[int, tuple[str, Any]]) -> None:
        rows = [to_json(well_formed([index, *outcome])) for index, outcome in outcomes.items()]
        groups: list[list[bytes]] = []
        size = _OUTCOMES_BYTES
        for row in rows:
            if size + len(row) > _OUTCOMES_BYTES:
                groups.append([])
                size = 0
            groups[-1].append(row)
            size += len(row) + 1
        number = self._checkpoints

        async def put(part: list[bytes]) -> None:
            nonlocal number
            await self._log.put(f"children:{self._id}:{number}", b"[%s]" % b",".join(part))
            number += 1

        for group in groups:
            await in_parts(group, put)
        self._read_log()

    def _poll_seconds(self, age: float) -> float:
        """A child can end without a worker, and the job must learn how before the child is forgotten."""
        soonest = _POLL_SECONDS_MIN + len(self._jobs) * _POLL_SECONDS_PER_CHILD
        return min(max(age / 2, soonest), _POLL_SECONDS_MAX, min(job._forget_seconds for job in self._jobs) / 4)

    async def _cancel(self, indexes: list[int]) -> None:
        """Gives up in an outage, and goes on after a refusal, which may concern only one queue."""
        for batch in _batches(indexes, _CONCURRENT_CANCELS):
            calls = (self._log.client.acancel(*self._address(index)[:3]) for index in batch)
            errors = await asyncio.gather(*calls, return_exceptions=True)
            if all(isinstance(error, LaneError) and error.retriable for error in errors):
                return

    def _results(self, ended: dict[int, tuple[str, Any]], *, return_outcomes: bool) -> list[Any]:
        outcomes = [self._outcome(index, *ended[index]) for index in range(len(self._jobs))]
        if return_outcomes:
            return outcomes
        if failures := [each for each in outcomes if not each.succeeded]:
            detail = ": ".join([failures[0].outcome, *(failures[0].error or "").splitlines()[:1]])
            counts = f"{len(failures)} of {len(outcomes)}"
            raise ChildrenFailed(f"{counts} children of gather {self._name!r} did not succeed ({detail})", outcomes)
        return [each.result for each in outcomes]

    def _outcome(self, index: int, outcome: str, value: Any) -> ChildOutcome[Any]:
        job_id = self._address(index).encode()
        if outcome != "succeeded":
            return ChildOutcome(job_id, False, outcome, error=f"its outcome is {outcome}" if value is None else value)
        if isinstance(value, dict) and value.keys() == {RESULT_ERROR}:
            return ChildOutcome(job_id, False, outcome, error=f"its result was not stored: {value[RESULT_ERROR]}")
        try:
            return ChildOutcome(job_id, True, outcome, self._jobs[index]._decode_result(value))
        except ValueError as error:
            if value is None:
                return ChildOutcome(job_id, False, outcome, error="its result was not stored or has expired")
            reason = without_values(error)
            raise DeadLetter(f"a result of gather {self._name!r} does not fit its task's type: {reason}") from None


def _canonical(value: Any, data: Any, *, is_in_set: bool = False) -> Any:
    """The JSON of a value with its keys and sets sorted, because the order of a set differs between processes."""
    if not isinstance(data, dict | list):
        return data
    if isinstance(value, RootModel):
        return _canonical(value.root, data)
    is_in_set |= isinstance(value, Set)
    if isinstance(value, BaseModel) and isinstance(data, dict):
        # A deploy may add a field with a default.
        fields = type(value).model_fields
        unset = {
            key for name in fields.keys() - value.model_fields_set for key in (name, fields[name].serialization_alias)
        }
        data = {key: item for key, item in data.items() if key not in unset}
    parts = dict(parts_of(value, data))
    if isinstance(data, dict):
        return {key: _canonical(parts.get(key), data[key], is_in_set=is_in_set) for key in sorted(data)}
    items = [_canonical(parts.get(index), item, is_in_set=is_in_set) for index, item in enumerate(data)]
    # A member of a set cannot be matched with its JSON, so any list in it may be a set too.
    return sorted(items, key=ascii) if is_in_set else items


def _batches(items: list[T], size: int) -> Iterable[list[T]]:
    return (items[start : start + size] for start in range(0, len(items), size))
