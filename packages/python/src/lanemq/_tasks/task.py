"""A task: how its jobs are enqueued, and how a worker runs and retries them."""

from __future__ import annotations

import functools
import inspect
import os
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import Enum
from typing import (
    TYPE_CHECKING,
    Any,
    Literal,
    Self,
    TypedDict,
    TypeVar,
    Unpack,
    overload,
)

from pydantic import PydanticUserError

from .._base.drivers import run_blocking
from .._base.durations import Duration, seconds
from .._base.errors import DeadLetter, LaneError, Retry, RetryLater
from .._base.runtime import log
from .._client.client import Client
from .._client.message import Ack, Handler, Message, RunIn, leaves
from .._client.push import EncodedJson, Push, new_key, require_encryption
from .._client.shared_keys import collision, may_collide, read_record, stored_key
from .._steps.gather import ChildJob
from .._values.conversion import without_values
from .._values.encoding import check_options
from .._values.job_format import (
    CORRECTED_HEADER,
    FOLLOWS_HEADER,
    ID_HEADER,
    OUTBOX_HEADER,
    SEPARATOR,
    TASK_QUEUE_HEADER,
    JobAddress,
    address_of,
    escape_account,
    lane_of_key,
)
from .._values.job_options import (
    ALIAS_HEADER,
    TIMEOUT_HEADER,
    UNIQUE_HEADER,
    Headers,
    JobDefaults,
    JobOptions,
    Key,
    account_text,
    check_defaults,
    encode_options,
    key_text,
    name_text,
    own_headers,
    with_defaults,
)
from . import outbox
from .errors import Failure
from .find_job import find_job, lane_of_unique, stored_task
from .job import Job, running_job, without_own_options
from .job_ref import JobRef
from .retry_policy import RetryPolicy
from .schedules import Cron, Every, headers_of_runs, put_timer, remove_timer, schedule_key
from .signature import Signature, parameters_of
from .templates import format_template, refuse_constants, refuse_placeholders, template_fields

if TYPE_CHECKING:
    from .queue import Queue

type RetryOn = type[BaseException] | Sequence[type[BaseException]] | Callable[[BaseException], bool]


@dataclass(frozen=True, slots=True)
class NewJob:
    """What a hook of `app.on_enqueue` receives."""

    queue: str
    task: str
    account: str | None
    args: Mapping[str, Any]


type EnqueueHook = Callable[[NewJob], Headers | None]


class RunOptions(TypedDict, total=False):
    """The options of a task that only a worker uses."""

    retries: int
    """Default: as set on the queue, or else 20, which takes about a quarter of an hour."""
    max_crashes: int
    """A job is dead-lettered once its worker has died, or lost its lease, in so many of its runs. Default: 3.

    Such runs use no retry, but the crash of a child process does. A crash hits every job that the worker holds, so the
    last one counts only if the job was running alone. For that, the worker holds back other jobs for up to 20 seconds.
    A limit of 1 counts any crash. The broker itself stops at 10, unless the queue has `maxDeliveries`.
    """
    backoff: Duration
    """The delay before the first retry, which then doubles. Default: the queue's delays, or else 1 s."""
    max_backoff: Duration
    """The longest delay, also among the queue's. Without it, doubling ends at a minute."""
    timeout: Duration | None
    """Default: none."""
    run_in: Literal["thread", "process"]
    """Default: the event loop for `async def`, and otherwise a thread."""
    retry_on: RetryOn
    """The exceptions that are retried, or a function that decides. Others dead-letter the job. Default: all."""
    caught_errors: Literal["keep", "repeat", "strict"]
    """With `repeat`, every run repeats the steps whose errors were caught. Default: `LANEMQ_CAUGHT_ERRORS`, or keep.

    `strict` keeps an error even if every later step has failed too.
    """


class TaskOptions(RunOptions, JobDefaults, total=False):
    name: str
    """Identifies the task in its queue. Default: the function's name."""
    former_names: Sequence[str]
    """Jobs that were enqueued under these names run this task too. Its schedules and cron job replace those.

    Keys include the name, so a new job is no duplicate of one with a former name, and `find` does not see those.
    """
    account: str
    """A format string over the arguments, such as `{customer}`. Accounts share the workers fairly."""
    lane: str
    """Likewise. The jobs of one account and lane run one at a time, in order, whatever their task."""


class Task[**P, R]:
    """A function with `@queue.task`. Calling it runs the function directly."""

    def __init__(self, queue: Queue, function: Callable[..., Any], **options: Unpack[TaskOptions]) -> None:
        check_options(options, TaskOptions.__annotations__)
        functools.update_wrapper(self, function, updated=())
        self.queue = queue
        self.function = function
        self.name = options.get("name") or function.__name__
        self._former_names = former = options.get("former_names", ())
        if not isinstance(former, list | tuple) or not all(each and isinstance(each, str) for each in former):
            raise TypeError(f"task {self.name!r}: former_names must be a list of names")
        self._options = options
        self._handler = TaskHandler(self, function, options)
        self._has_handler = True
        self._on_failure: Callable[[Failure], object] | None = None
        self._templates = {"account": options.get("account"), "lane": options.get("lane")}
        parameters = parameters_of(function)
        for each in parameters.values():
            if each.kind not in (each.POSITIONAL_OR_KEYWORD, each.KEYWORD_ONLY, each.VAR_KEYWORD):
                raise TypeError(f"task {self.name!r}: arguments are sent by name, so it cannot have {each}")
        self._defaults = {
            name: value for name in JobDefaults.__annotations__ if (value := options.get(name)) is not None
        }
        keys = check_defaults(self._defaults)
        refuse_constants(self.name, [*keys, *self._templates.values()], parameters)
        if any(each.kind is each.VAR_KEYWORD for each in parameters.values()):
            return  # A format string may then name any argument.
        for key in keys:
            if unknown := template_fields(key) - set(parameters):
                raise ValueError(f"task {self.name!r} has no argument {min(unknown)!r} for its key")
        if unknown := set().union(*map(template_fields, self._templates.values())) - set(parameters):
            raise ValueError(f"task {self.name!r} has no argument {min(unknown)!r} for its account or lane")

    @overload
    def handler(self, function: Callable[..., R | Awaitable[R]], /) -> Self: ...
    @overload
    def handler(self, /, **options: Unpack[RunOptions]) -> Callable[[Callable[..., R | Awaitable[R]]], Self]: ...

    def handler(self, function: Callable[..., Any] | None = None, /, **options: Unpack[RunOptions]) -> Any:
        """Gives a task from `@queue.declare` its function, which may take the `Job` first. Returns the task."""
        check_options(options, RunOptions.__annotations__)
        if function is None:
            return lambda function: self.handler(function, **options)  # type: ignore[call-overload]
        if self._has_handler and not is_redefinition(function, self._handler.function):
            raise ValueError(f"task {self.name!r} already has a handler")
        self.queue._refuse_if_overlooked(f"the handler of task {self.name!r}", is_task=True)
        self._handler = TaskHandler(self, function, {**self._options, **options})
        self._has_handler = True
        return self

    def on_failure[F: Callable[[Failure], object]](self, function: F, /) -> F:
        """Decorates a function that runs at least once for each job of this task that is dead-lettered."""
        if self._on_failure is not None and not is_redefinition(function, self._on_failure):
            raise ValueError(f"task {self.name!r} already has an on_failure handler")
        check_failure_handler(function)
        self.queue._refuse_if_overlooked(f"the failure handler of task {self.name!r}")
        self._on_failure = function
        return function

    @functools.cached_property
    def _signature(self) -> Signature:
        return Signature(self.function, self.name)

    def _check(self, *, is_cron: bool) -> None:
        """Finds at the start of a worker what would otherwise fail every job."""
        try:
            self._signature.check()
            self._handler.check()
            if is_cron:
                self._signature.bind((), {})
        except (NameError, TypeError, PydanticUserError) as error:
            raise TypeError(f"task {self.name!r} cannot run: {error}") from error

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        if not self._has_handler:
            raise TypeError(f"task {self.name!r} is only declared here: enqueue it, or import its handler")
        return self._handler.function(*args, **kwargs)

    def __repr__(self) -> str:
        return f"<Task {self.name!r} of queue {self.queue.name!r}>"

    def using(
        self,
        database: object = None,
        *,
        key: Key | None = None,
        delay: Duration | datetime | None = None,
        account: Key | None = None,
        lane: Key | None = None,
        **options: Unpack[JobOptions],
    ) -> Enqueuer[P, R]:
        """Sets options for `enqueue`, `prepare` or `schedule`.

        With `database`, the job is written to the outbox in that transaction. It is a SQLAlchemy session or connection,
        a psycopg or asyncpg connection, or a Django connection or its alias. A second job of this task with the same
        `key`, account and lane is dropped. A `delay` also holds back the later jobs of the lane.

        The key is stored as `TASK:KEY`, so the key `b:c` of a task `a` would equal the key `c` of a task `a:b`. The SDK
        prevents that only in an app that declares both tasks, so declare such a pair in every app.
        """
        check_options(options, ["database", "key", "delay", "account", "lane", *JobOptions.__annotations__])
        options["headers"] = without_own_options(options.get("headers"))
        given = {name: value for name, value in options.items() if value is not None}
        return Enqueuer(self, database, key, delay, None if account is None else account_text(account), lane, given)

    @functools.cached_property
    def _without_options(self) -> Enqueuer[P, R]:
        return self.using()

    def enqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> JobRef[R]:
        """Checks the arguments, and returns once the job is durable.

        If `enqueue` finds a duplicate through the outbox, or without the `read` grant, the SDK cannot look up the
        original's ID. The reference's ID may then differ from the original's, although both lead to the same job.
        """
        return self._without_options.enqueue(*args, **kwargs)

    async def aenqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> JobRef[R]:
        return await self._without_options.aenqueue(*args, **kwargs)

    def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> PreparedJob[R]:
        """Builds a job for `app.enqueue_many`, `job.gather` or a broker transaction."""
        return self._without_options.prepare(*args, **kwargs)

    def schedule(self, schedule_id: Key, when: Cron | Every, /, *args: P.args, **kwargs: P.kwargs) -> datetime:
        """Runs the task repeatedly, in place of its schedule with this ID. Returns the next run.

        Raises LaneError with the code `conflict` if that schedule belongs to another account.
        """
        return self._without_options.schedule(schedule_id, when, *args, **kwargs)

    async def aschedule(self, schedule_id: Key, when: Cron | Every, /, *args: P.args, **kwargs: P.kwargs) -> datetime:
        return await self._without_options.aschedule(schedule_id, when, *args, **kwargs)

    async def aunschedule(self, schedule_id: Key) -> bool:
        """False if there was no such schedule. A run that is enqueued already stays."""
        return await self._remove_schedules([self.name, *self._former_names], schedule_id)

    async def _remove_schedules(self, names: Sequence[str], schedule_id: Key) -> bool:
        client, keys = self.queue.app.client, [schedule_key(name, schedule_id) for name in names]
        removed = [await remove_timer(client, self.queue.name, key) for key in keys]
        return any(removed)

    def unschedule(self, schedule_id: Key) -> bool:
        return run_blocking(self.aunschedule(schedule_id))

    async def afind(self, key: Key, *, account: Key | None = None, lane: Key | None = None) -> JobRef[R] | None:
        """The job of a `unique`, `debounce` or idempotency key: the unfinished one, or else the newest that is kept."""
        names: dict[str, str | None] = {}
        account = self._default_account() if account is None else account
        for option, given in (("account", account), ("lane", lane)):
            if given is None and template_fields(self._templates[option]):
                raise TypeError(f"find() needs the {option}, since task {self.name!r} declares one")
            names[option] = self._format(option, {}) if given is None else key_text(f"the {option}", given)
        client, prefix = self.queue.app.client, escape_account(names["account"]) + SEPARATOR
        address = await find_job(client, self.queue.name, prefix, names["lane"], self.name, key_text("a key", key))
        return self._ref(address) if address else None

    def find(self, key: Key, *, account: Key | None = None, lane: Key | None = None) -> JobRef[R] | None:
        return run_blocking(self.afind(key, account=account, lane=lane))

    def job(self, job_id: str) -> JobRef[R]:
        """Like `app.job`, but the result has this task's type."""
        return self._ref(self.queue.app.job(job_id)._address)

    def _ref(self, address: JobAddress) -> JobRef[R]:
        return JobRef(self.queue.app.client, address, self._signature.decode_result, self.name)

    def _arguments_by_name(self, named: dict[str, Any]) -> dict[str, Any]:
        """The arguments as the application's function receives them."""
        return self._signature.defaults | named

    def _default_account(self) -> str | None:
        """The runs of a cron job keep one account, or they would have several lanes, and could overlap."""
        choose = self.queue.app._default_account
        if choose is None or self._templates["account"] is not None or self.name in self.queue._crons:
            return None
        return None if (account := choose()) is None else key_text("the account", account)

    def _id_of(self, job: Job) -> str:
        """The ID that the application got from `enqueue`."""
        return job.id

    def _declared_place(self, named: dict[str, Any]) -> list[str | None]:
        """The account, lane and unique key that the declaration gives these arguments."""
        headers, _ = self._without_options._encode_options(named)
        return [self._format("account", named), self._format("lane", named), headers.get(UNIQUE_HEADER)]

    def _check_correction(self, job: Job, named: dict[str, Any]) -> None:
        """In its old place, a job would escape the order, pause and erasure of the customer that it now names."""
        try:
            declared_place = self._declared_place(named)
        except Exception as error:
            raise DeadLetter("invalid arguments: the task finds no account, lane or key in them") from error
        place = {"account": job.account, "lane": job.partition.split(SEPARATOR, 1)[-1]}
        if (key := job.headers[CORRECTED_HEADER]) != "1":
            place["key"] = key
        for (option, name), declared in zip(place.items(), declared_place, strict=False):
            if declared not in (None, name):
                raise DeadLetter(
                    f"invalid arguments: they belong to another {option}, so enqueue the job from your application"
                )

    def _format(self, option: str, named: dict[str, Any]) -> str | None:
        template = self._templates[option]
        return None if template is None else format_template(template, self._signature.defaults | named)


# A type parameter would be inferred as invariant, because `ref` is assignable.
R_co = TypeVar("R_co", covariant=True)


class PreparedJob(ChildJob[R_co]):
    ref: JobRef[R_co]


async def push_jobs(client: Client, jobs: Sequence[PreparedJob[Any]]) -> None:
    unnamed = [(job, job.headers[ID_HEADER]) for job in jobs if job.ref._takes_message_id]
    for job, _ in unnamed:
        job.headers[ID_HEADER] = "message"
    try:
        results = await client.apush_many(jobs)
    finally:
        for job, header in unnamed:
            if job._id and job.ref._takes_message_id:
                job.ref._address = job.ref._address._replace(key=job._id)
            else:
                job.headers[ID_HEADER] = header
    for job, pushed in zip(jobs, results, strict=True):
        may_exist = job._random_key is None or UNIQUE_HEADER in job.headers
        job.ref.is_new = job.ref.is_new or not (may_exist and pushed.is_duplicate)
    for job, pushed in zip(jobs, results, strict=True):
        if UNIQUE_HEADER in job.headers:
            continue
        needs_original = pushed.is_duplicate and (job.ref._takes_message_id or may_collide(job.key))
        if needs_original and job.queue not in client._unreadable_queues:
            try:
                await _name_as_original(client, job, pushed.offset)
            except LaneError as error:
                # The job is stored, and its message ID names it too.
                if error.status == 403:
                    client._unreadable_queues.add(job.queue)
                elif error.retriable:
                    return


async def _push_job(client: Client, job: PreparedJob[Any]) -> None:
    """If its key is escaped, release 0.7 or an app with fewer tasks may have enqueued it with the plain one."""
    running = running_job.get()
    is_running = running and (running.queue, (running.partition, running.key)) == (job.queue, job._plain_place)
    if (
        job._plain_place
        and not is_running
        and await stored_task(client, job.queue, *job._plain_place) == job._task_name
    ):
        job.partition, job.key = job._plain_place
        job.ref._address = JobAddress(job.queue, *job._plain_place)
    await push_jobs(client, [job])


def _awaits_encryption(client: Client, queue: str) -> bool:
    """The outbox must work while the broker is down, so for its jobs any earlier check is enough."""
    return queue in client._transport.queues_to_encrypt and queue not in client._transport.encrypted_queues


async def _name_as_original(client: Client, job: PreparedJob[Any], offset: int) -> None:
    """The original of a duplicate may have an ID of another form, which its headers tell."""
    record = await read_record(client, job.queue, job.partition, offset)
    if fault := collision(job._task_name, job.key, record):
        raise ValueError(fault)
    if record.get("transactionId") == job.key and job.ref._takes_message_id:
        job.ref._address = address_of(job.queue, job.partition, job.key, record.get("headers") or {}, job._id)


@dataclass(frozen=True, slots=True)
class Enqueuer[**P, R]:
    """A task with the options of `using`."""

    _task: Task[P, R]
    _database: object
    _key: Key | None
    _delay: Duration | datetime | None
    _account: str | None
    _lane: Key | None
    _options: Mapping[str, Any] = field(default_factory=dict, hash=False)
    _headers: tuple[tuple[str, str], ...] = ()

    def enqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> JobRef[R]:
        job, client = self._build(args, kwargs), self._task.queue.app.client
        if self._database is None:
            run_blocking(_push_job(client, job))
        else:
            if _awaits_encryption(client, job.queue):
                run_blocking(require_encryption(client._transport, [job]))
            with client._send_span([job]) as trace_headers:
                outbox.write(self._database, job, trace_headers)
        return job.ref

    async def aenqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> JobRef[R]:
        job, client = self._build(args, kwargs), self._task.queue.app.client
        if self._database is None:
            await _push_job(client, job)
        else:
            if _awaits_encryption(client, job.queue):
                await require_encryption(client._transport, [job])
            with client._send_span([job]) as trace_headers:
                await outbox.awrite(self._database, job, trace_headers)
        return job.ref

    def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> PreparedJob[R]:
        if self._database is not None:
            raise TypeError("a prepared job goes straight to the broker: call enqueue for each job of a transaction")
        job = self._build(args, kwargs)
        if UNIQUE_HEADER in job.headers:
            job.headers[ALIAS_HEADER] = "1"
        if isinstance(self._key, Enum) or isinstance(self._lane, Enum):
            key, lane = (None if each is None else format(each) for each in (self._key, self._lane))
            job._legacy_place = replace(self, _key=key, _lane=lane)._place(job._arguments, job.headers, job.key)
        return job

    async def aschedule(self, schedule_id: Key, when: Cron | Every, /, *args: P.args, **kwargs: P.kwargs) -> datetime:
        given = {"database": self._database, "key": self._key, "delay": self._delay}
        given |= {name: self._options.get(name) for name in ("unique", "debounce")}
        if unfit := [name for name, value in given.items() if value is not None]:
            raise TypeError(f"a schedule takes no {unfit[0]}, which is for a single job")
        return await self._schedule(schedule_id, when, args, kwargs)

    def schedule(self, schedule_id: Key, when: Cron | Every, /, *args: P.args, **kwargs: P.kwargs) -> datetime:
        return run_blocking(self.aschedule(schedule_id, when, *args, **kwargs))

    async def _schedule(
        self, schedule_id: Key, when: Cron | Every, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> datetime:
        key = schedule_key(self._task.name, schedule_id)
        queue, job = self._task.queue, self._timer_job(key, when, args, kwargs)
        next_run = await put_timer(queue.app.client, key, job, when, is_spread=bool(queue._options.get("spread")))
        await self._task._remove_schedules(self._task._former_names, schedule_id)
        return next_run

    def _timer_job(self, key: str, when: Cron | Every, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Push:
        if isinstance(self._options.get("expires"), datetime):
            raise ValueError("expires of a schedule must be a duration, for each run")
        job = self._build(args, kwargs, key)
        headers = headers_of_runs(job.headers, key, when)
        return Push(job.queue, EncodedJson(job._payload), partition=job.partition, headers=headers)

    def _encode_options(self, named: dict[str, Any]) -> tuple[dict[str, str], Duration | datetime | None]:
        task, is_sent_later = self._task, self._database is not None
        if not (task._defaults or self._options):
            return {}, self._delay
        arguments = task._signature.defaults | named
        options = with_defaults(task._defaults, self._options, lambda key: format_template(key, arguments))
        headers, delay = encode_options(task.name, options, self._delay, is_sent_later=is_sent_later)
        if UNIQUE_HEADER in headers:
            headers[ID_HEADER] = "message"
            if is_sent_later or self._key is not None:
                headers[ALIAS_HEADER] = "1"
        return headers, delay

    def _account_of(self, named: dict[str, Any]) -> str | None:
        return self._task._format("account", named) if self._account is None else self._account

    def _place(
        self,
        named: dict[str, Any],
        headers: Mapping[str, str],
        random_key: str | None,
        timer_key: str | None = None,
        tasks: Iterable[str] = (),
    ) -> tuple[str, str]:
        """The job's partition and key. Without the queue's `tasks`, the key is the plain one."""
        key = (
            (random_key or new_key()) if self._key is None else stored_key(self._task.name, name_text(self._key), tasks)
        )
        lane = self._task._format("lane", named) if self._lane is None else name_text(self._lane)
        if lane is None:
            lane = lane_of_unique(headers[UNIQUE_HEADER]) if UNIQUE_HEADER in headers else lane_of_key(timer_key or key)
        return f"{escape_account(self._account_of(named))}{SEPARATOR}{lane}", key

    def _refuse_placeholders(self, named: dict[str, Any], timer_key: str | None) -> None:
        keyed = self._options.get("unique") or self._options.get("debounce")
        given = (keyed and keyed.key, self._key, timer_key, self._account, self._lane)
        if texts := [each for each in given if isinstance(each, str) and "{" in each]:
            refuse_placeholders(self._task.name, texts, self._task._arguments_by_name(named))

    def _build(self, args: tuple[Any, ...], kwargs: dict[str, Any], timer_key: str | None = None) -> PreparedJob[R]:
        task = self._task
        if self._account is None and (account := task._default_account()) is not None:
            return replace(self, _account=account)._build(args, kwargs, timer_key)
        named = task._signature.bind(args, kwargs)
        payload = task._signature.encode_job(named)
        if self._key is not None and not name_text(self._key):
            raise ValueError("a deduplication key cannot be empty")
        headers, delay = self._encode_options(named)
        self._refuse_placeholders(named, timer_key)
        partition, key = self._place(named, headers, None, timer_key, task.queue._by_name)
        until = 0 if self._database is None else int(time.time()) + task.queue._forget_seconds
        address = JobAddress(task.queue.name, partition, key, until)
        job: PreparedJob[R] = PreparedJob(
            address.queue,
            EncodedJson(payload),
            partition=address.partition,
            key=key,
            delay=delay,
            headers={OUTBOX_HEADER: str(until)} if until else None,
        )
        for hook in task.queue.app._enqueue_hooks if timer_key is None else ():
            added = hook(NewJob(task.queue.name, task.name, self._account_of(named), task._arguments_by_name(named)))
            job.headers |= own_headers(without_own_options(added))
        job.headers |= headers
        job.headers.update(self._headers)
        if timer_key is None:
            job.headers[TASK_QUEUE_HEADER] = "1"
        running = running_job.get()
        if running and running._id and (running.queue, running.partition, running.key) == address[:3]:
            job.headers[FOLLOWS_HEADER] = running._id
        if self._key is not None and UNIQUE_HEADER not in headers:
            job.headers[ID_HEADER] = str(int(time.time() * 1000))
            address = address.dated(job.headers[ID_HEADER])
        if self._key is not None and SEPARATOR not in key:
            job._plain_place = self._place(named, headers, None)
        job._task_name = task.name
        job.ref = task._ref(address)
        job.ref._takes_message_id = self._key is not None or UNIQUE_HEADER in headers
        job._decode_result = job.ref._decode
        job._arguments, job._converter = named, task._signature._arguments
        job._random_key = key if self._key is None else None
        job._forget_seconds = task.queue._forget_seconds
        return job


def is_redefinition(new: Callable[..., Any], old: Callable[..., Any]) -> bool:
    """An application factory that runs again, as in tests, supplies the same code with new dependencies."""
    new_code, old_code = (getattr(inspect.unwrap(getattr(each, "func", each)), "__code__", None) for each in (new, old))
    return new_code is not None and new_code is old_code


def check_failure_handler(function: Callable[..., Any]) -> None:
    try:
        inspect.Signature(list(parameters_of(function).values())).bind(None)
    except TypeError:
        raise TypeError("an on_failure handler must take one argument, the Failure") from None


def _retry_test(retry_on: RetryOn) -> Callable[[BaseException], bool]:
    if callable(retry_on) and not isinstance(retry_on, type):
        return retry_on
    kinds = tuple(retry_on) if isinstance(retry_on, tuple | list | set | frozenset) else (retry_on,)
    if not all(isinstance(kind, type) and issubclass(kind, BaseException) for kind in kinds):
        raise TypeError(f"retry_on takes exception classes or a function, got {retry_on!r}")
    return lambda error: isinstance(error, kinds)


class TaskHandler(Handler):
    def __init__(self, task: Task[..., Any], function: Callable[..., Any], options: TaskOptions) -> None:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"task {task.name!r} cannot be a generator")
        if options.get("run_in", "thread") not in ("thread", "process"):
            raise ValueError(f"run_in must be 'thread' or 'process', got {options['run_in']!r}")
        default: RunIn = "loop" if inspect.iscoroutinefunction(function) else "thread"
        super().__init__(function, task.name, options.get("run_in", default), task.queue.app._hooks)
        self.caught_errors = options.get("caught_errors", os.environ.get("LANEMQ_CAUGHT_ERRORS") or "keep")
        if self.caught_errors not in ("keep", "repeat", "strict"):
            raise ValueError(
                f"task {task.name!r}: caught_errors and LANEMQ_CAUGHT_ERRORS must be 'strict', 'keep' or 'repeat'"
            )
        self.task = task
        self.timeout = None if (timeout := options.get("timeout")) is None else seconds(timeout)
        retries = options.get("retries", 0)
        self._retry_on = _retry_test(options.get("retry_on", BaseException))
        if not isinstance(retries, int) or retries < 0 or self.timeout == 0:
            raise ValueError(f"task {task.name!r}: retries must be a whole number from 0, and a timeout above 0")
        self.retry_policy = RetryPolicy(options.get("retries"), options.get("backoff"), options.get("max_backoff"))
        self.max_crashes = options.get("max_crashes", 3)
        if type(self.max_crashes) is not int or self.max_crashes < 1:
            raise ValueError(f"task {task.name!r}: max_crashes must be a whole number from 1")

    @functools.cached_property
    def _argument_names(self) -> list[str]:
        return list(parameters_of(self.task.function))[self.task._signature.takes_job :]

    @functools.cached_property
    def _takes_job(self) -> bool:
        """The annotations of a separate handler are not evaluated: the declaration has the types."""
        first = next(iter(parameters_of(self.function).values()), None)
        is_positional = first is not None and first.kind in (first.POSITIONAL_ONLY, first.POSITIONAL_OR_KEYWORD)
        return first is not None and is_positional and first.name not in self._argument_names

    def check(self) -> None:
        """Raises TypeError if the function does not take the arguments that the task declares."""
        signature = inspect.Signature(list(parameters_of(self.function).values()))
        signature.bind(*[None] * self._takes_job, **dict.fromkeys(self._argument_names))

    def timeout_of(self, message: Message) -> float | None:
        given = message.headers.get(TIMEOUT_HEADER)
        return self.timeout if given is None else int(given) / 1000

    def is_retriable(self, error: BaseException) -> bool:
        try:
            if isinstance(error, Retry) or self._retry_on(error):
                return True
            is_group = isinstance(error, BaseExceptionGroup)
            return is_group and all(
                isinstance(each, Retry | RetryLater) or self._retry_on(each) for each in leaves(error)
            )
        except BaseException:
            log.exception("retry_on of task %r failed, so the job is retried", self.name)
            return True

    def _hooks_around(self, message: Message) -> AbstractContextManager[object, bool | None]:
        assert isinstance(message, Job)
        running_job.set(message)
        return super()._hooks_around(message)

    def call(self, message: Message) -> Any:
        assert isinstance(message, Job)
        signature = self.task._signature
        try:
            named = signature.decode_arguments(message.data)
        except ValueError as error:
            raise DeadLetter(f"invalid arguments: {without_values(error)}") from None
        if CORRECTED_HEADER in message.headers:
            self.task._check_correction(message, named)
        if self.function is not self.task.function:
            # The declaration has the defaults, as it has the types.
            named = signature.defaults | named
        message._encode_own_result = signature.encode_own_result
        call = functools.partial(self.function, *[message] * self._takes_job, **named)

        async def confirm_and_await() -> Any:
            await message._confirm_correction()
            return await call()

        if CORRECTED_HEADER in message.headers:
            if inspect.iscoroutinefunction(self.function):
                return message._run_to_end(confirm_and_await)
            run_blocking(message._confirm_correction())
        return message._run_to_end(call)

    def encode_result(self, message: Message, value: Any) -> bytes:
        return self.task._signature.encode_result(value)

    async def on_failure(self, message: Message, ack: Ack) -> Ack:
        return await self.retry_policy.decide(self.task.queue.app.client._transport, message, ack)
