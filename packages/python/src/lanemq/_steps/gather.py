"""A parent's side of `gather`: it enqueues each child once, and collects the outcomes."""

from __future__ import annotations

import copy
import functools
import hashlib
import json
import secrets
from collections.abc import Callable, Iterable, Set
from dataclasses import dataclass
from typing import Any

import pydantic_core
from pydantic import BaseModel, RootModel

from .._base.clock import monotonic
from .._base.drivers import driver
from .._base.entry_names import Prefix
from .._base.errors import DeadLetter, Wait
from .._client.message import RESULT_ERROR, Message
from .._client.push import EncodedJson, Push, push_all
from .._client.shared_keys import collision, may_collide, read_record
from .._transport.resend import in_parts
from .._transport.transport import Request
from .._values.conversion import Converter, well_formed, without_values
from .._values.encoding import to_json
from .._values.job_format import ID_HEADER, SEPARATOR, JobAddress, account_of, escape_account
from .._values.job_options import MODE_HEADER, PRIORITY_HEADER, UNIQUE_HEADER
from .._values.logged_hint import may_lack_hint
from .._values.unset import parts_of
from .child_ranges import store_child_ranges
from .job_log import ENTRIES_MAX, JobLog, log_route
from .logged_hints import copied_hints, copy_hints, event_hint
from .parents import (
    ANCESTORS_HEADER,
    ANCESTORS_MAX,
    CLAIM_PREFIX,
    EVENT_HEADER,
    LOG_HEADER,
    PARENT_HEADER,
    WATCHED_HEADER,
    Parents,
    blocked_lanes,
    has_given_up,
    lane_digest,
    name_of,
    notice_name,
    read_log_end,
    read_statuses,
    sole_parent_of,
)
from .waits import Over
from .watches import Child, JobName, batches, delete_watches, put_watches, unless_refused

_LISTED_CHILDREN = 50
_PUSHES_MAX = 1024
_OUTCOMES_BYTES = 500_000
_POLL_SECONDS_MIN = 2.0
_POLL_SECONDS_PER_CHILD = 0.0005
_POLL_SECONDS_MAX = 300.0


@dataclass(frozen=True, slots=True)
class ChildOutcome[R]:
    id: str
    """The child's job ID."""
    succeeded: bool
    outcome: str
    """That of the child's status, or `timed_out`."""
    result: R | None = None
    error: str | None = None


class ChildrenFailed(DeadLetter):
    """A child of `job.gather` did not succeed. `outcomes` has those of all children, in order."""

    def __init__(self, message: str, outcomes: list[ChildOutcome[Any]]) -> None:
        super().__init__(message)
        self.outcomes = outcomes


class ChildJob[R](Push):
    """What `gather` needs of a `PreparedJob`."""

    _decode_result: Callable[..., R]
    _arguments: dict[str, Any]
    _converter: Converter
    _random_key: str | None
    _forget_seconds: int
    _legacy_place: tuple[str, str] | None = None
    """The partition and key by release 0.7, which named an enum `Class.MEMBER`."""
    _plain_place: tuple[str, str] | None = None
    """Those with the plain key, if its key is escaped."""

    def _in_place(self, place: tuple[str, str] | None) -> ChildJob[R]:
        job = copy.copy(self)
        job.partition, job.key = place or (self.partition, self.key)
        return job

    def _in_account(self, account: str) -> ChildJob[R]:
        """A child that names no account has its parent's, so that erasing or pausing the customer reaches it."""
        if account_of(self.partition) is not None:
            return self

        def moved(partition: str, key: str) -> tuple[str, str]:
            return escape_account(account) + partition[partition.index(SEPARATOR) :], key

        job = self._in_place(moved(self.partition, self.key))
        job._plain_place = self._plain_place and moved(*self._plain_place)
        return job

    @property
    def _is_dated(self) -> bool:
        return ID_HEADER in self.headers and UNIQUE_HEADER not in self.headers

    def _as_child(self, key: str) -> JobAddress:
        """Every run of a parent must name the same child, so `key` replaces a random key, also as the lane."""
        if self.key != self._random_key:
            return JobAddress(self.queue, self.partition, self.key)
        account = self.partition.removesuffix(self.key)
        return JobAddress(self.queue, self.partition if account == self.partition else account + key, key)


async def release_children(parent: Message, log: JobLog, gathers: Iterable[Gather]) -> None:
    """For a job that has succeeded: lets the children go on that it has not waited for, also once it is forgotten."""
    watches = []
    for key, value in log.checkpoints():
        kind, _, name = key.partition(":")
        if kind in (Prefix.ENQUEUED, Prefix.RENEWED) and not log.get(Prefix.ENDED.of(name)):
            watches += value.get("watches", ())
    left = [gather for gather in gathers if gather._id and gather._missing()]
    if (watches or left) and not parent._has_seen_stop:
        page = await log.through_outage(lambda: read_log_end(log.client, name_of(parent)))
        if not has_given_up(page.get("outcome")):
            for gather in left:
                await gather.release(sole_parent_of(parent.headers))
            # A watch that stays would cancel the children.
            await log.through_outage(lambda: delete_watches(log.client, watches, needs_keys=True))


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
        self._started_at = 0.0
        self._prepared_ms = ""
        """Dates the IDs of children with their own keys, the same in every run."""
        self._round_ms = 0
        self._round = 0
        """A redriven parent begins to wait anew."""
        self._renewed: dict[int, int] = {}
        """The round in which a child was enqueued again, under a new key."""
        self._voids = 0
        """The timeouts in so many checkpoints are void."""

    async def check(self, milliseconds: int, caught: list[Any] | None, *, return_outcomes: bool) -> Wait | Over:
        """`caught`: the failures after which an earlier run has gone on, so that a redrive must not repair them."""
        is_redriven = bool(self._parent._wire.get("redriven"))
        entry = self._log.get(Prefix.GATHER.of(self._name))
        partition = self._parent.partition
        account = entry.value.get("account") if entry else SEPARATOR in partition and account_of(partition)
        if account:
            self._jobs = [job._in_account(account) for job in self._jobs]
        # Only the plans of release 0.7 lack this field.
        if entry and "redriven" not in entry.value:
            self._jobs = [job._in_place(job._legacy_place or job._plain_place) for job in self._jobs]
        elif entry and any(job._plain_place for job in self._jobs):
            # Code with fewer tasks has not escaped the keys of its children.
            escaped, self._jobs = self._jobs, [job._in_place(job._plain_place) for job in self._jobs]
            if self._digest() not in (entry.value.get("py"), entry.value.get("py2")):
                self._jobs = escaped
        log, count, digest = self._log, len(self._jobs), self._digest()
        is_first_run = entry is None
        if entry is None:
            self._check_lanes()
            if any(job.headers.get(MODE_HEADER) == "debounce" for job in self._jobs):
                raise DeadLetter("a child cannot be debounced, since a later call would replace it: use debounce=False")
            notifying = max(0, min(count, (ENTRIES_MAX - log.length) // 4))
            plan = {"id": secrets.token_hex(8), "count": count, "notifying": notifying, "ms": milliseconds}
            plan["redriven"] = is_redriven
            plan["py2"] = digest
            if account:
                plan["account"] = account
            entry = await log.put(Prefix.GATHER.of(self._name), to_json(plan))
        self._id, self._started_at, first_notifying = entry.value["id"], entry.time, count - entry.value["notifying"]
        self._prepared_ms = str(round(entry.time * 1e6) // 1000)
        # Counted before the statuses are read, so that a child which ends meanwhile still wakes the job.
        events = log.events
        self._read_log()
        failures = {index: (outcome, error) for index, outcome, error in caught or () if outcome != "succeeded"}
        self._outcomes |= failures
        is_decided = caught is not None or log.get(Prefix.ENDED.of(self._name)) is not None
        has_ended = is_decided or ("redriven" not in entry.value and not self._missing() and self._has_gone_on())
        is_same = entry.value.get("py", digest) == digest or entry.value["py"] == self._digest(is_legacy=True)
        if entry.value["count"] != count or not (has_ended or (is_same and entry.value.get("py2", digest) == digest)):
            raise DeadLetter(
                f"gather {self._name!r} has other children than in the job's first run: "
                "build them from the job's arguments and the values of its steps, or rename it"
            )
        if not self._jobs:
            return self._over({}, return_outcomes=return_outcomes)
        if not log.get(self._enqueued_name()):
            await self._enqueue(first_notifying, is_first_run=is_first_run)
        elif not has_ended and self._watches() is None:
            await self._watch()
        if is_redriven and not is_decided:
            await self._repair(entry.value, milliseconds)
        # A child with its own key may have ended before the gather began.
        is_new = is_first_run and not any(self._child(index).is_keyed for index in range(count))
        failed = {} if is_new else await self._poll()
        unfinished = [index for index in self._missing() if index not in failed]
        now, ends_at = log.now(), self._started_at + (self._round_ms or entry.value["ms"]) / 1000
        if unfinished and (now < ends_at or is_first_run):
            expected = sum(index >= first_notifying for index in unfinished)
            delay = min(self._poll_seconds(now - self._started_at), ends_at - now)
            return Wait("gather", self._name, ends_at, monotonic() + delay, events + expected if expected else None)
        if unfinished:
            await log.through_outage(lambda: driver().on_io_thread(self._cancel(unfinished)))
            await self._store(dict.fromkeys(unfinished, ("timed_out", None)))
        if return_outcomes:
            await self._store(failed)
        may_run = self._missing() or any(outcome == "timed_out" for outcome, _ in self._outcomes.values())
        if not may_run and not is_decided:
            await log.through_outage(lambda: delete_watches(log.client, self._watches() or ()))
        return self._over(failed | self._outcomes, return_outcomes=return_outcomes)

    async def release(self, ancestor: JobName | None) -> None:
        """Lets the unfinished children outlive their parent. Cancelling `ancestor` still stops them."""
        for queue, children in self._by_queue(self._missing()).items():
            # These cannot tell a success from their missing watch. A claim without a parent is always wanted.
            if all(holder != queue for holder, _ in self._watches() or ()):
                for child in children.values():
                    await self._claim(child.name, {})
            if ancestor is not None:
                watch = {"parent": ancestor._asdict(), "hasAncestors": True, "isInherited": True, "gather": self._id}
                put = functools.partial(put_watches, self._log.client, watch | {"queue": queue}, self._round, children)
                await self._log.through_outage(put)

    def _over(self, ended: dict[int, tuple[str, Any]], *, return_outcomes: bool) -> Over:
        """The gather ended with its last child, as far as the notices tell."""
        notices = (
            self._log.get(notice_name(ended[index][0] == "succeeded", self._id, index), "event") for index in ended
        )
        ended_at = max((each.time if each else self._log.now() for each in notices), default=self._started_at)
        return Over(ended_at, lambda: self._results(ended, return_outcomes=return_outcomes))

    async def _repair(self, plan: dict[str, Any], milliseconds: int) -> None:
        """Starts the timeout again. If the gather had failed, the children that ran out of time get another run."""
        has_failed = self._log.get(Prefix.UNMET.of(self._id, self._round)) is not None
        if not has_failed and (plan.get("redriven") or self._round or not self._missing()):
            return
        late = [index for index, (outcome, _) in self._outcomes.items() if has_failed and outcome == "timed_out"]
        renewed = [index for index, row in (await self._statuses(late)).items() if has_given_up(row.get("outcome"))]
        value = {
            "voids": self._checkpoints if has_failed else 0,
            "renewed": renewed,
            "ms": max(plan["ms"], milliseconds),
        }
        await self._log.put(Prefix.ROUND.of(self._id, self._round + 1), to_json(value))
        self._read_log()
        await self._enqueue(plan["count"] - plan["notifying"], is_first_run=False)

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
        key = f"{self._id}-{index}"
        address = self._jobs[index]._as_child(key)
        return address._replace(key=f"{key}-{self._renewed[index]}") if index in self._renewed else address

    def _child(self, index: int) -> Child:
        name = JobName(*self._address(index)[:3])
        return Child(name, UNIQUE_HEADER in self._jobs[index].headers or not name.id.startswith(self._id))

    def _by_queue(self, indexes: Iterable[int]) -> dict[str, dict[int, Child]]:
        groups: dict[str, dict[int, Child]] = {}
        for index in indexes:
            groups.setdefault(self._jobs[index].queue, {})[index] = self._child(index)
        return groups

    def _has_gone_on(self) -> bool:
        """Release 0.7 did not store that a gather had returned, but a later checkpoint shows it."""
        return [key for key, _ in self._log.checkpoints() if self._id not in key][-1] != Prefix.ENQUEUED.of(self._name)

    def _enqueued_name(self) -> str:
        return Prefix.RENEWED.of(self._id, self._round) if self._round else Prefix.ENQUEUED.of(self._name)

    def _watches(self) -> list[tuple[str, str]] | None:
        """None if release 0.7 has enqueued the children."""
        entry = self._log.get(self._enqueued_name())
        return entry.value.get("watches") if entry else None

    async def _watch(self) -> dict[str, list[tuple[str, str]]]:
        """By the queue of the children."""
        parent, watches = self._parent, {}
        watch = {
            "parent": name_of(parent)._asdict(),
            "hasAncestors": PARENT_HEADER in parent.headers,
            "gather": self._id,
        }
        for queue, children in self._by_queue(range(len(self._jobs))).items():
            put = functools.partial(put_watches, self._log.client, watch | {"queue": queue}, self._round, children)
            watches[queue] = await self._log.through_outage(put)
        return watches

    def _missing(self) -> list[int]:
        return [index for index in range(len(self._jobs)) if index not in self._outcomes]

    def _read_log(self) -> None:
        while entry := self._log.get(Prefix.ROUND.of(self._id, self._round + 1)):
            self._round += 1
            self._started_at, self._voids, self._round_ms = entry.time, entry.value["voids"], entry.value["ms"]
            self._renewed |= dict.fromkeys(entry.value["renewed"], self._round)
            self._outcomes, self._checkpoints = {}, 0
        while entry := self._log.get(Prefix.CHILDREN.of(self._id, self._checkpoints)):
            void = "timed_out" if self._checkpoints < self._voids else None
            self._outcomes |= {index: (outcome, value) for index, outcome, value in entry.value if outcome != void}
            self._checkpoints += 1
        for index in self._missing():
            if event := self._log.get(Prefix.CHILD_SUCCEEDED.of(self._id, index), "event"):
                self._outcomes[index] = ("succeeded", event.value)

    async def _enqueue(self, first_notifying: int, *, is_first_run: bool) -> None:
        parent, log = self._parent, self._log
        watches = await self._watch()
        log_id = (await log.through_outage(lambda: read_log_end(log.client, name_of(parent))))["logId"]
        indexes = [index for index in self._missing() if self._renewed.get(index, 0) == self._round]
        try:
            for queue, children in self._by_queue(indexes).items():
                link = {
                    PARENT_HEADER: json.dumps(name_of(parent), separators=(",", ":")),
                    ANCESTORS_HEADER: " ".join(blocked_lanes(parent)[-ANCESTORS_MAX:]),
                }
                if any(holder == queue for holder, _ in watches[queue]):
                    link[WATCHED_HEADER] = "1"
                absent = children if is_first_run else await self._absent(children)
                pushed = await self._push(absent, link, str(log_id), first_notifying)
                existing = [index for index, child in children.items() if child.is_keyed and index not in pushed]
                await self._check_keys(existing)
                for index in existing:
                    await self._claim(children[index].name, link)
            if self._round == 0 and (count := len(self._jobs)) > _LISTED_CHILDREN:
                await store_child_ranges(log, self._id, map(self._address, range(count)), count - first_notifying)
            listed = [self._address(index)[:3] for index in range(min(len(self._jobs), _LISTED_CHILDREN))]
            names = [name for each in watches.values() for name in each]
            await log.put(self._enqueued_name(), to_json({"children": listed, "watches": names}))
        finally:
            # If the parent has ended meanwhile, a sweep may have deleted the watches before the children were there.
            if parent._stop_reason is not None or self._watches() is None:
                await self._watch()

    async def _check_keys(self, existing: list[int]) -> None:
        rows = await self._statuses([index for index in existing if may_collide(self._jobs[index].key)])
        for index, row in rows.items():
            if row["offset"] is None:
                continue
            job = self._jobs[index]
            read = functools.partial(read_record, self._log.client, job.queue, job.partition, row["offset"])
            with unless_refused():
                if fault := collision(job._task_name, job.key, await self._log.through_outage(read)):
                    raise DeadLetter(f"{fault}, and rename gather {self._name!r}")

    async def _absent(self, children: dict[int, Child]) -> dict[int, Child]:
        """A key alone would not do, because a queue forgets it after a while."""
        rows = await self._statuses(list(children))
        # A child may have succeeded, and been forgotten, since the log was read.
        await self._log.refresh()
        self._read_log()
        return {at: children[at] for at, row in rows.items() if row["state"] == "unknown" and at not in self._outcomes}

    async def _push(
        self, children: dict[int, Child], link: dict[str, str], log_id: str, first_notifying: int
    ) -> set[int]:
        """Returns the children that were no duplicates."""
        client, pushes, results = self._log.client, [], []
        for index, ((queue, partition, key), is_keyed) in children.items():
            job = self._jobs[index]
            push = Push(queue, EncodedJson(job._payload), partition=partition, key=key, headers=job.headers | link)
            push._timing, push._task_name = job._timing, job._task_name
            if job._is_dated:
                push.headers[ID_HEADER] = self._prepared_ms
            if priority := self._parent.headers.get(PRIORITY_HEADER):
                push.headers.setdefault(PRIORITY_HEADER, priority)
            if not is_keyed:
                push.headers[LOG_HEADER] = log_id
            if index >= first_notifying:
                push.headers[EVENT_HEADER] = f"{self._id}:{index}"
            pushes.append(push)
        with client._send_span(pushes) as trace_headers:
            for batch in batches(pushes, _PUSHES_MAX):
                # After a freeze, another worker may have enqueued these children, and their keys may be forgotten.
                await self._log.confirm_lease()
                self._parent._raise_if_stopped()
                send = functools.partial(push_all, client._transport, batch, trace_headers, ignore_max_size=True)
                results += await self._log.through_outage(send)
        return {index for index, result in zip(children, results, strict=True) if not result.is_duplicate}

    async def _claim(self, child: JobName, link: dict[str, str]) -> None:
        """Tells a job that existed already of its further parent."""
        body = to_json({"entries": [{"name": CLAIM_PREFIX + (self._id if link else "none"), "value": link}]})
        request = Request("POST", log_route(*child), body, is_background=True)
        with unless_refused():
            await self._log.through_outage(lambda: self._log.client._transport.send(request))

    async def _statuses(self, indexes: list[int]) -> dict[int, dict[str, Any]]:
        names = [self._child(index).name for index in indexes]
        rows = await self._log.through_outage(lambda: read_statuses(self._log.client, names))
        return dict(zip(indexes, rows, strict=True))

    async def _poll(self) -> dict[int, tuple[str, Any]]:
        """Stores how children have ended. Dead letters are only returned, because they may be redriven."""
        ended: dict[int, tuple[str, Any]] = {}
        rows = await self._statuses(self._missing())
        for index, row in rows.items():
            if row["final"]:
                outcome = row.get("outcome", "unknown")
                result = {RESULT_ERROR: row["resultError"]} if row.get("resultError") else row.get("result")
                ended[index] = (outcome, result if outcome == "succeeded" else row.get("lastError"))
        if any(outcome != "succeeded" for outcome, _ in ended.values()):
            # A child may have succeeded, and been forgotten, since the log was read.
            await self._log.refresh()
            self._read_log()
        ended = {index: each for index, each in ended.items() if index not in self._outcomes}
        hinted = {at: (self._child(at).name, rows[at]) for at in ended if self._may_lack_hint(at, rows[at])}
        await copy_hints(self._log, self._id, hinted)
        await self._store({index: each for index, each in ended.items() if each[0] != "failed"})
        return {index: each for index, each in ended.items() if each[0] == "failed"}

    def _may_lack_hint(self, index: int, status: dict[str, Any]) -> bool:
        if not status.get("log") or status.get("result") is None:
            return False
        try:
            return may_lack_hint(status["result"], self._jobs[index]._decode_result(status["result"]))
        except ValueError:
            # A deploy may correct the type.
            return True

    async def _store(self, outcomes: dict[int, tuple[str, Any]]) -> None:
        groups: list[list[bytes]] = []
        size = _OUTCOMES_BYTES
        for index, (outcome, value) in outcomes.items():
            row = to_json(well_formed([index, outcome, value]))
            # A result may fill an entry by itself.
            if outcome == "succeeded" and len(row) > _OUTCOMES_BYTES:
                await self._log.put(Prefix.CHILD_SUCCEEDED.of(self._id, index), to_json(well_formed(value)), "event")
                continue
            if size + len(row) > _OUTCOMES_BYTES:
                groups.append([])
                size = 0
            groups[-1].append(row)
            size += len(row) + 1
        number = self._checkpoints

        async def put(part: list[bytes]) -> None:
            nonlocal number
            await self._log.put(Prefix.CHILDREN.of(self._id, number), b"[%s]" % b",".join(part))
            number += 1

        for group in groups:
            await in_parts(group, put)
        self._read_log()

    def _poll_seconds(self, age: float) -> float:
        """A child can end without a worker, and the job must learn how before the child is forgotten."""
        soonest = _POLL_SECONDS_MIN + len(self._jobs) * _POLL_SECONDS_PER_CHILD
        return min(max(age / 2, soonest), _POLL_SECONDS_MAX, min(job._forget_seconds for job in self._jobs) / 4)

    async def _cancel(self, indexes: list[int]) -> None:
        for children in self._by_queue(indexes).values():
            with unless_refused():
                await Parents(self._log.client).cancel(children.values(), (name_of(self._parent).id,))

    async def _results(self, ended: dict[int, tuple[str, Any]], *, return_outcomes: bool) -> list[Any]:
        hints = copied_hints(self._log, self._id)
        outcomes = [self._outcome(index, *ended[index], hints.get(index)) for index in range(len(self._jobs))]
        if return_outcomes:
            return outcomes
        if failures := [each for each in outcomes if not each.succeeded]:
            await self._log.put(Prefix.UNMET.of(self._id, self._round), b"null")
            detail = ": ".join([failures[0].outcome, *(failures[0].error or "").splitlines()[:1]])
            counts = f"{len(failures)} of {len(outcomes)}"
            summary = f"{counts} children of gather {self._name!r} did not succeed ({detail})"
            raise ChildrenFailed(f"{summary}\nChild: {failures[0].id}", outcomes)
        return [each.result for each in outcomes]

    def _outcome(self, index: int, outcome: str, value: Any, hint: Any) -> ChildOutcome[Any]:
        address = self._address(index)
        job_id = (address.dated(self._prepared_ms) if self._jobs[index]._is_dated else address).encode()
        if outcome != "succeeded":
            return ChildOutcome(job_id, False, outcome, error=f"its outcome is {outcome}" if value is None else value)
        if isinstance(value, dict) and value.keys() == {RESULT_ERROR}:
            return ChildOutcome(job_id, False, outcome, error=f"its result was not stored: {value[RESULT_ERROR]}")
        try:
            hint = hint or event_hint(self._log, f"{self._id}:{index}", value)
            return ChildOutcome(job_id, True, outcome, self._jobs[index]._decode_result(value, hint))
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
