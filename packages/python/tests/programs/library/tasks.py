import asyncio
import contextlib
import functools
import os
import time

from django.db import connection, transaction
from django.tasks import task

from lanemq import Unique

from .models import Book

ran = []


@task
def copy(title):
    Book.objects.create(title=f"{Book.objects.get(title=title).title} 2")
    count.enqueue()


@task
async def count():
    return await Book.objects.acount()


@task(run_in="process")
def count_in_process():
    return Book.objects.count()


@task(retries=3, retry_on=ConnectionError)
def break_transaction(title, edition=1):
    with connection.cursor() as cursor:
        cursor.execute("select * from missing")


@break_transaction.on_failure
def mark_failed(failure):
    Book.objects.create(title=f"{failure.args} failed: {break_transaction.get_result(failure.id).status}")


@task
def note(*args, **kwargs):
    ran.append(args)
    return kwargs


@task
async def anote(*args, **kwargs):
    return kwargs


@task
def fail(how):
    if how == "result":
        return lambda: None
    raise {"exit": SystemExit, "value": ValueError}[how]("it has failed")


@task(backend="immediate", takes_context=True)
def own_id(context):
    return context.task_result.id


@task(backend="direct", run_in="process", timeout=0.3)
def hang():
    time.sleep(600)


@task(backend="direct", timeout=0.05)
async def ahang():
    await asyncio.sleep(600)


@task(backend="direct", run_in="process", takes_context=True, queue_name="scheduled", cron="* * * * * *")
def tick(context):
    print("tick", context.task_result.id, os.getpid(), flush=True)


@task(takes_context=True)
def catalogue(context, title):
    job = context.job
    job.write(job.sync.step("create", lambda: Book.objects.create(title=title).title))
    counts = job.sync.gather("count", [count.prepare(), note.prepare(1, a=2)])
    with contextlib.suppress(BaseException):
        return [*counts, job.sync.wait_for("shelf", int, timeout="1d")]


@task(takes_context=True)
async def acatalogue(context, title):
    job = context.job
    job.write(await job.step("create", lambda: Book.objects.create(title=title).title))
    counts = await job.gather("count", [count.prepare(), note.prepare(1, a=2)])
    with contextlib.suppress(BaseException):
        return [*counts, await job.wait_for("shelf", int, timeout="1d")]


@task(takes_context=True)
def reserve(context, is_inside_step):
    job = context.job

    @transaction.atomic
    def create() -> int:
        return Book.objects.create(title="Emma").pk

    with contextlib.nullcontext() if is_inside_step else transaction.atomic():
        job.sync.step("read", Book.objects.count)
        key = job.sync.step("create", create)
        job.sync.sleep("nap", "1h")
    return Book.objects.filter(pk=key).count()


def with_shelf(function):
    @functools.wraps(function)
    def call(*args, **kwargs):
        return function("shelf", *args, **kwargs)

    return call


@task
@with_shelf
def shelve(shelf, title):
    return [shelf, title]


@task(account="{reader}", queue_name="loans")
@with_shelf
def lend(shelf, reader, days=14):
    return [shelf, reader]


@task(account="{reader}", queue_name="loans")
@with_shelf
@transaction.atomic
@with_shelf
def renew(shelf, other_shelf, reader, days=14, fee=0): ...


def with_shelf_indirectly(function):
    return functools.wraps(function)(lambda *args: functools.partial(function, "shelf")(*args))


@task(account="{reader}", queue_name="loans")
@with_shelf_indirectly
def recall(shelf, reader, days=14): ...


@task(cron="0 0 1 1 *", account="{reader}", lane="fines", queue_name="loans")
def remind(reader="{all}"): ...


@task(takes_context=True, priority=3)
def own_priority(context):
    return context.task_result.task.priority


@task(takes_context=True)
def own_time(context):
    return context.task_result.task.run_after.timestamp()


@task(takes_context=True, retries=2)
def succeed_at_last(context):
    if context.attempt < 3:
        raise (KeyError, OSError)[context.attempt - 1]("not yet")
    return "x" * 100_000


@task(account="{reader}", unique=Unique("{title}"), takes_context=True)
def order(context, reader, title, copies=1):
    ran.append((title, copies))
    return [context.task_result.id, context.job.retries_left, context.job.headers.get("desk")]


@task(unique=Unique("{title}"), retries=0)
def locate(title):
    raise LookupError(title)


@locate.on_failure
def note_failure(failure):
    Book.objects.create(title=failure.id)
