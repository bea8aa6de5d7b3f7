"""A job as the code that enqueued it sees it."""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import replace
from datetime import datetime
from typing import Any

from .._base.clock import monotonic
from .._base.drivers import blocking, driver, run_blocking
from .._base.durations import Duration, seconds, timing
from .._base.errors import DeadLetter, LaneError
from .._base.runtime import log
from .._client.client import Client
from .._client.status import Status
from .._steps.job_log import log_route
from .._steps.logged_hints import event_entries, result_hint
from .._steps.parents import blocked_lanes, lane_digest
from .._steps.step_runner import check_name
from .._transport.resend import through_outage
from .._transport.transport import Request
from .._values.conversion import encode_event
from .._values.encoding import path
from .._values.job_format import JobAddress, account_of
from .errors import JobFailed
from .job import running_job
from .missing_workers import report_missing_worker
from .outbox import dropped_keys
from .output import Output
from .result_waits import result_waits

_RESULT_POLL_SECONDS = 20.0
# After each poll, `result()` checks whether the job has a worker, so the first one is short.
_FIRST_POLL_SECONDS = 5.0
# The broker ends a wait for progress or a final state, but not for another change of state.
_UPDATE_POLL_SECONDS = 1.0
_RELAY_SECONDS = 10.0


class JobRef[R]:
    """Refers to an enqueued job. Store `id`, and get the reference back with `app.job(id)` or `task.job(id)`."""

    is_new: bool | None = None
    """False if `enqueue` returned an existing job. None if that is unknown, as for the outbox and transactions."""
    _takes_message_id = False
    """A later job may have the same key, so the ID should have the message ID, unless it has been read already."""

    def __init__(self, client: Client, address: JobAddress, decode: Callable[..., R], task: str | None = None) -> None:
        self._client = client
        self._address = address
        self._decode = decode
        self._task = task

    @property
    def id(self) -> str:
        """Opaque and URL-safe, but neither secret nor signed: check `account` before you show a job to a customer."""
        self._takes_message_id = False
        return self._address.encode()

    @property
    def account(self) -> str | None:
        return account_of(self._address.partition)

    def __repr__(self) -> str:
        return f"JobRef({self._address.queue!r}, {self._address.partition!r}, {self._address.key!r})"

    @property
    def _may_be_in_outbox(self) -> bool:
        return time.time() < self._address.outbox_until and self._address.key not in dropped_keys

    async def astatus(self) -> Status:
        return await self._poll(0)

    async def _poll(self, wait: float, progress_after: int | None = None, deadline: float = math.inf) -> Status:
        may_be_in_outbox = self._may_be_in_outbox
        queue, partition, key = self._address[:3]

        async def poll(wait: float) -> Status:
            if_unknown = may_be_in_outbox and wait > 0
            return await self._client.astatus(
                queue, partition, key, wait=wait, progress_after=progress_after, wait_if_unknown=if_unknown
            )

        if wait and progress_after is None:
            entry = {"queue": queue, "partition": partition, "id": key, "waitIfUnknown": may_be_in_outbox}
            status = await result_waits(self._client).wait(entry, wait, deadline, poll)
        else:
            status = await poll(wait)
        if status.state == "unknown" and may_be_in_outbox:
            # The broker cannot tell a job that is still in the outbox from one that was rolled back.
            return replace(status, phase="unknown", final=False, outcome=None)
        return status

    async def _poll_through_outage(
        self, wait: float, progress_after: int | None = None, deadline: float = math.inf
    ) -> Status:
        return await through_outage(lambda: self._poll(wait, progress_after, deadline), self._log_outage, pause=1)

    def _log_outage(self, error: LaneError) -> None:
        log.warning("still waiting for job %s: %s", self.id, error)

    async def aresult(self, timeout: Duration | None = None) -> R:
        """Waits for the result. Raises JobFailed if there will be none, and TimeoutError after `timeout`."""
        limit = math.inf if timeout is None else seconds(timeout, clamp=True)
        deadline = monotonic() + limit
        # The margin lets the last request end; the limit applies if the broker is unreachable.
        async with driver().timeout(limit + 2):
            await self._refuse_deadlock()
            poll = _FIRST_POLL_SECONDS
            while True:
                status = await self._poll_through_outage(max(0, min(poll, deadline - monotonic())), deadline=deadline)
                if status.final:
                    break
                remedy = None
                if status.state != "leased":
                    remedy = await report_missing_worker(self._client, self._address.queue, self._task)
                if monotonic() >= deadline:
                    text = f"the job is still {status.state} after {limit:g} s (job {self.id})"
                    raise TimeoutError(f"{text}, and {remedy}" if remedy else text)
                poll = _RESULT_POLL_SECONDS
        if not status.succeeded or status.result_error:
            # The response to a wait has no arguments.
            with contextlib.suppress(LaneError):
                status = replace(status, args=(await self.astatus()).args)
        self._check_success(status)
        if status.result_error:
            raise self._failure(f"the job completed, but its result was not stored: {status.result_error}", status)
        try:
            value = self._decode(status.result)
            if hint := await result_hint(self._client, self._address, status, value):
                value = self._decode(status.result, hint)
        except ValueError as error:
            reason = "was not stored or has expired" if status.result is None else f"has another type: {error}"
            raise self._failure(f"the job completed, but its result {reason}", status) from error
        return value

    def _failure(self, message: str, status: Status) -> JobFailed:
        return JobFailed(f"{message}\nJob ID: {self.id}", status)

    def _check_success(self, status: Status) -> None:
        if status.state == "dead":
            raise self._failure(f"the job was dead-lettered: {status.error}", status)
        if status.state != "completed":
            reason = (
                "was cancelled" if status.state == "cancelled" else "is unknown: it never arrived, or was forgotten"
            )
            raise self._failure(f"the job {reason}", status)
        if not status.succeeded:
            raise self._failure(f"the job did not succeed: its outcome is {status.outcome}", status)

    async def _refuse_deadlock(self) -> None:
        job, (queue, partition, _, _) = running_job.get(), self._address
        if job is None or job._has_ended or lane_digest(queue, partition) not in blocked_lanes(job):
            return
        if not (await self._poll_through_outage(0)).final:
            raise DeadLetter(
                f"the job waits for {self}, which cannot end first: that is its own lane, or the lane of a job that "
                "waits for it. Use another lane"
            )

    def output(self) -> Output:
        """What the job writes, from the first chunk until the job ends. Use it with `for` or `async for`.

        Raises JobFailed at the end, unless the job has succeeded.
        """
        return Output(self)

    async def asend(self, name: str, value: Any = None) -> bool:
        """Sends the event for `job.wait_for(name)`, also before the job waits.

        False if the name already has an event, the wait has timed out, or the job has ended.
        """
        check_name(name, ValueError)
        body = b'{"entries":[%s]}' % event_entries(name, encode_event(name, value))
        deadline = monotonic() + _RELAY_SECONDS
        while True:
            try:
                response = await self._client._transport.send(Request("POST", log_route(*self._address[:3]), body))
                return bool(response["stored"][0])
            except LaneError as error:
                if error.code == "conflict":
                    return False
                if not self._note_outbox(error) or monotonic() > deadline:
                    raise
            await driver().sleep(0.1)

    def _note_outbox(self, error: LaneError) -> bool:
        if may_arrive := error.code == "not_found" and self._may_be_in_outbox:
            error.add_note("The job may still be in the outbox: try again once it has been relayed.")
        return may_arrive

    def updates(self) -> Updates:
        """The current status, and then each change up to the final one. Use it with `for` or `async for`."""
        return Updates(self)

    async def acancel(self, *, unless_started: bool = False) -> bool:
        """False if the job was already completed or cancelled. Raises LaneError while it is still in the outbox.

        With `unless_started`, it is also False once a worker has fetched the job, and then changes nothing.
        """
        return await self._change("DELETE", "?unlessStarted=true" if unless_started else "")

    async def areschedule(self, when: Duration | datetime) -> bool:
        """Makes the job due after a duration from now, or at a datetime.

        False once a worker has fetched it, or it has ended. Raises LaneError if it would expire first.
        """
        if when is None:
            raise TypeError("reschedule() needs a duration or a datetime")
        return await self._change("POST", "/reschedule", timing(when))

    async def aretry(self) -> bool:
        """Runs a failed job again, with its ID and its stored steps. False if it has not failed."""
        return await self._retry("failed")

    async def arun_now(self) -> bool:
        """Ends the wait of a job that is delayed or retrying. False in any other phase."""
        return await self._retry("delayed") or await self._retry("retrying")

    async def _retry(self, phase: str) -> bool:
        return await self._change("POST", f"/retry?phase={phase}")

    async def _change(self, method: str, suffix: str, body: dict[str, int] | None = None) -> bool:
        route = path("resources/queues/{}/partitions/{}/messages/{}", *self._address[:3])
        try:
            return bool((await self._client.arequest(method, route + suffix, body))["changed"])
        except LaneError as error:
            self._note_outbox(error)
            raise

    def result(self, timeout: Duration | None = None) -> R:
        """The blocking form of `aresult`."""
        return run_blocking(self.aresult(timeout))

    status = blocking(astatus)
    cancel = blocking(acancel)
    reschedule = blocking(areschedule)
    retry = blocking(aretry)
    run_now = blocking(arun_now)
    send = blocking(asend)


class Updates:
    def __init__(self, job: JobRef[Any]) -> None:
        self._job = job

    async def _next(self, last: Status | None) -> Status:
        if last is None:
            return await self._job.astatus()
        version = last.progress_version
        while (status := await self._job._poll_through_outage(_UPDATE_POLL_SECONDS, version)) == last:
            if (status.phase, status.waits_for, status.pause) != (last.phase, last.waits_for, last.pause):
                break
            version = status.progress_version
        return replace(status, args=last.args)

    async def __aiter__(self) -> AsyncIterator[Status]:
        status = None
        while status is None or not status.final:
            yield (status := await self._next(status))

    def __iter__(self) -> Iterator[Status]:
        status = None
        while status is None or not status.final:
            yield (status := run_blocking(self._next(status)))
