"""Counts, lists and changes the jobs of a queue that match a filter."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Iterator, Mapping
from dataclasses import dataclass, fields
from datetime import datetime
from typing import Any, TypedDict
from urllib.parse import quote, urlencode

from .._base.drivers import blocking, run_blocking
from .._client.client import Client
from .._client.status import FailedAttempt, Outcome, Pause, Phase, status_of
from .._values.encoding import check_options, path
from .._values.job_format import JobAddress, escape_account
from .._values.job_options import Key, account_text
from .job import Job

_PAGE_JOBS = 100


class AccountFilter(TypedDict, total=False):
    account: Key


class ScheduleFilter(AccountFilter, total=False):
    task: str


class JobFilter(ScheduleFilter, total=False):
    """Leave a filter out to match all jobs. One that is None or empty is an error."""

    phase: Phase


@dataclass(frozen=True, slots=True, kw_only=True)
class ListedJob:
    """A job in a list, with the fields of its `Status`. `app.job(id)` gives its result."""

    id: str
    task: str | None
    """None if the message is not a job."""
    account: str | None
    args: Any
    """As plain JSON."""
    headers: Mapping[str, str]
    phase: Phase
    waits_for: Any
    state: str
    final: bool
    succeeded: bool
    outcome: Outcome | None
    enqueued_at: datetime | None
    started_at: datetime | None
    finished_at: datetime | None
    attempts: int
    worker: str | None
    error: str | None
    errors: tuple[FailedAttempt, ...]
    progress: Any
    priority: int | None = None
    lane: str = ""
    pause: Pause | None = None


@dataclass(frozen=True, slots=True)
class JobPage:
    jobs: list[ListedJob]
    next: str | None
    """The `after` of the next page; None at the end."""


def checked_filter(filters: Mapping[str, Any], known: Collection[str]) -> dict[str, Any]:
    """A mistake must never select more jobs."""
    check_options(filters, known)
    checked = {}
    for name, given in filters.items():
        value = account_text(given) if name == "account" else given
        if not (isinstance(value, str) and value):
            raise ValueError(f"{name} must be a string that is not empty, or be left out; got {given!r}")
        checked[name] = escape_account(value) if name == "account" else value
    return checked


async def _get(client: Client, route: str, query: Mapping[str, Any]) -> Any:
    return await client.arequest("GET", f"{route}?{urlencode(query, doseq=True, quote_via=quote)}")


async def count_jobs(client: Client, queue: str, filters: AccountFilter) -> dict[Phase, int]:
    query = checked_filter(filters, AccountFilter.__annotations__)
    return dict((await _get(client, path("resources/queues/{}/jobs/counts", queue), query))["counts"])


async def change_jobs(client: Client, queue: str, action: str, filters: JobFilter, dry_run: bool) -> int:
    if not isinstance(dry_run, bool):
        raise ValueError(f"dry_run must be True or False, got {dry_run!r}")
    body = checked_filter(filters, JobFilter.__annotations__) | {"dryRun": dry_run}
    total = 0
    while True:
        page = await client.arequest("POST", path("resources/queues/{}/jobs/{}", queue, action), body)
        total += int(page["changed"])
        if page["next"] is None:
            return total
        body["after"] = page["next"]


def _listed(row: dict[str, Any]) -> ListedJob:
    job, status = Job(row["queue"], row, lambda *_: None), status_of(row)
    return ListedJob(
        id=JobAddress(job.queue, job.partition, row["id"]).encode()
        if row.get("superseded") and job._address.key == job.key
        else job.id,
        task=job.task,
        account=job.account,
        headers=job.headers,
        **{each.name: getattr(status, each.name) for each in fields(ListedJob) if hasattr(status, each.name)},
    )


class JobList:
    """The jobs that match a filter, newest first. Use it with `for` or `async for`, or call `page`."""

    def __init__(self, client: Client, queue: str, filters: JobFilter) -> None:
        self._client = client
        self._route = path("resources/queues/{}/jobs", queue)
        self._filters = checked_filter(filters, JobFilter.__annotations__)

    async def apage(self, *, limit: int = _PAGE_JOBS, after: str | None = None) -> JobPage:
        """Up to `limit` jobs. To continue, also in another process, pass its `next` as `after`."""
        if not isinstance(limit, int) or limit < 1:
            raise ValueError(f"limit must be a whole number of at least 1, got {limit!r}")
        jobs: list[ListedJob] = []
        # The broker bounds its work per request, so its pages may be short.
        while True:
            part = await self._read(after, min(limit - len(jobs), _PAGE_JOBS))
            jobs += part.jobs
            if (after := part.next) is None or len(jobs) >= limit:
                return JobPage(jobs, after)

    page = blocking(apage)

    async def _read(self, after: str | None, limit: int = _PAGE_JOBS) -> JobPage:
        query = self._filters | {"limit": limit} | ({"after": after} if after else {})
        page = await _get(self._client, self._route, query)
        return JobPage([_listed(row) for row in page["jobs"]], page["next"])

    async def __aiter__(self) -> AsyncIterator[ListedJob]:
        part = JobPage([], "")
        while part.next is not None:
            part = await self._read(part.next)
            for job in part.jobs:
                yield job

    def __iter__(self) -> Iterator[ListedJob]:
        part = JobPage([], "")
        while part.next is not None:
            part = run_blocking(self._read(part.next))
            yield from part.jobs
