"""The Python workloads of the case `growth`. Each sets up its data, yields, does what is measured, and yields again."""

import asyncio
import contextlib
import inspect
import json
import logging
import sys
import time
from collections.abc import AsyncGenerator, AsyncIterable, Callable
from typing import Any

import lanemq
from lanemq import App, Every, Job, JobRef, Push, Worker

Steps = AsyncGenerator[None]

REASONS = {
    "it sends no request": """App.autodiscover_tasks App.hook App.job App.on_enqueue App.on_failure App.queue
        Client.transaction Enqueuer.prepare Job.step_key Queue.declare Queue.job Queue.task Task.handler Task.job
        Task.using""",
    "it is one request, whose route has a workload": """Client.cancel Client.configure Client.configure_account
        Client.request Client.schedule Client.seek Client.status Client.truncate Client.unschedule JobRef.retry
        JobRef.reschedule JobRef.run_now JobRef.updates Queue.configure_account Queue.pause Queue.resume
        Task.find""",
    "it shares its code with a call that has a workload": """Enqueuer.enqueue Enqueuer.schedule Message.progress
        SyncSteps.gather SyncSteps.sleep SyncSteps.step SyncSteps.wait_for Transaction.ack Transaction.delete
        Transaction.incr Transaction.put""",
}
WORKLOADS: list[tuple[dict[str, Any], Callable[[Data], Steps]]] = []


def workload(calls: str, what: str, size: int, growth: str = "linear") -> Callable[[Callable[[Data], Steps]], None]:
    return lambda steps: WORKLOADS.append(({"calls": calls, "what": what, "size": size, "growth": growth}, steps))


def uncovered() -> set[str]:
    """Public methods without a workload or a reason, and names that are no method. `aenqueue` counts as `enqueue`."""
    calls: set[str] = set()
    for name in lanemq.__all__:
        kind = getattr(lanemq, name)
        if inspect.isclass(kind) and not issubclass(kind, BaseException | dict):
            methods = {method for method, _ in inspect.getmembers(kind, inspect.isfunction) if method[0] != "_"}
            calls |= {f"{name}.{method}" for method in methods if not (method[0] == "a" and method[1:] in methods)}
    return calls ^ set(" ".join([*REASONS.values(), *(row["calls"] for row, _ in WORKLOADS)]).split())


class Data:
    def __init__(self, url: str, name: str, n: int) -> None:
        self.name, self.n, self.all = name, n, range(n)
        self.app = App(url)
        self.client, self.queue = self.app.client, self.app.queue(name)
        self.runs = 0

    def task(self, queue: str | None = None) -> Any:
        async def echo(value: int) -> int:
            self.runs += 1
            if value < 0:
                raise ValueError("negative")
            return value

        return self.app.queue(queue or self.name).task(echo, name="echo", retries=0)

    async def jobs(self, task: Any, value: int = 1, **options: Any) -> list[JobRef[int]]:
        return await self.app.aenqueue_many([task.using(**options).prepare(value) for _ in self.all])

    async def drain(self, runs: int, concurrency: int = 10) -> None:
        async with Worker(self.app, concurrency=concurrency):
            await self.until(runs)

    async def until(self, runs: int) -> None:
        while self.runs < runs:
            await asyncio.sleep(0.02)

    async def messages(self, partition: str | None = None) -> None:
        await self.client.apush_many([Push(self.name, n, partition=partition or f"p{n}") for n in self.all])


async def read(items: AsyncIterable[object], count: int) -> None:
    async for _ in items:
        count -= 1
        if count == 0:
            return
    raise AssertionError(f"{count} items are missing")


@workload("Task.enqueue", "at once", 200)
async def _enqueue(data: Data) -> Steps:
    task = data.task()
    yield
    await asyncio.gather(*(task.aenqueue(n) for n in data.all))
    yield


@workload("App.enqueue_many Task.prepare Queue.cancel Queue.retry Queue.counts", "all jobs of a lane", 1000)
async def _bulk(data: Data) -> Steps:
    yield
    await data.jobs(data.task(), lane="p", delay=3600)
    await data.queue.aretry(phase="delayed")
    await data.queue.acancel()
    await data.queue.acounts()
    yield


@workload("Worker.run Worker.stop", "a job in each of n queues", 100)
async def _queues(data: Data) -> Steps:
    await data.app.aenqueue_many([data.task(f"{data.name}-{n}").prepare(n) for n in data.all])
    yield
    await data.drain(data.n)
    yield


@workload("Worker.run", "300 jobs beside n idle queues", 100, "constant")
async def _idle_queues(data: Data) -> Steps:
    task, *_ = [data.task(f"{data.name}-{n}") for n in data.all]
    async with Worker(data.app):
        await (await task.aenqueue(0)).aresult()
        yield
        for n in range(300):
            await (await task.aenqueue(n)).aresult()
        yield


@workload("Worker.metrics App.workers", "n queues", 100)
async def _metrics(data: Data) -> Steps:
    task, *_ = [data.task(f"{data.name}-{n}") for n in data.all]
    async with Worker(data.app) as worker:
        await (await task.aenqueue(0)).aresult()
        yield
        for _ in range(10):
            worker.metrics()
            await data.app.aworkers()
        yield


@workload("Worker.run", "n jobs with priorities on n slots", 300)
async def _slots(data: Data) -> Steps:
    await data.jobs(data.task(), priority=1)
    yield
    await data.drain(data.n, data.n)
    yield


@workload("Task.on_failure", "n failed jobs", 100)
async def _failures(data: Data) -> Steps:
    task = data.task()

    @task.on_failure
    async def failed(_: object) -> None:
        data.runs += 1

    await data.jobs(task, -1)
    yield
    await data.drain(2 * data.n)
    yield


@workload("JobRef.result", "at once, while the jobs run", 500)
async def _results(data: Data) -> Steps:
    jobs = await data.jobs(data.task())
    yield
    await asyncio.gather(*(job.aresult() for job in jobs), data.drain(data.n))
    yield


@workload("JobRef.result", "30 quick ones beside n pending", 200, "constant")
async def _quick_results(data: Data) -> Steps:
    task = data.task()
    pending = asyncio.gather(*(job.aresult() for job in await data.jobs(task, delay=3600)), return_exceptions=True)
    async with Worker(data.app):
        while (await data.client.arequest("GET", "/api/v1/resources/tenant"))["use"]["parkedPolls"] <= data.n:
            await asyncio.sleep(0.02)
        yield
        for n in range(30):
            await (await task.aenqueue(n)).aresult()
        yield
    pending.cancel()
    await asyncio.wait([pending])


@workload("Queue.jobs JobList.page JobRef.cancel JobRef.status", "a lane of which half gets cancelled", 300)
async def _list(data: Data) -> Steps:
    jobs = await data.jobs(data.task(), lane="p")
    yield
    for cancelled, kept in zip(jobs[1::2], jobs[::2], strict=True):
        await asyncio.gather(cancelled.acancel(), kept.astatus())
    await read(data.queue.jobs(), data.n)
    yield


@workload("Task.schedule Queue.schedules Task.unschedule", "n schedules", 50)
async def _schedules(data: Data) -> Steps:
    task = data.task()
    yield
    await asyncio.gather(*(task.aschedule(f"s{n}", Every(3600), n) for n in data.all))
    await read(data.queue.schedules(), data.n)
    await asyncio.gather(*(task.aunschedule(f"s{n}") for n in data.all))
    yield


@workload("Queue.cron", "a worker with n cron jobs starts", 50)
async def _crons(data: Data) -> Steps:
    for n in data.all:
        data.queue.cron("0 0 1 1 *", name=f"c{n}")(lambda: None)
    await data.task().aenqueue(1)
    yield
    await data.drain(1)
    yield


def in_one_job(calls: str, size: int, work: Callable[[Job, Data, Any], Any], *, sends: bool = False) -> None:
    @workload(calls, "n in one job", size)
    async def _job(data: Data) -> Steps:
        child = data.task()

        @data.queue.task(name="parent", retries=0)
        async def parent(job: Job) -> None:
            for each in work(job, data, child):
                if inspect.isawaitable(each):
                    await each

        async with Worker(data.app, concurrency=100):
            yield
            ref = await parent.aenqueue()
            if sends:
                for n in data.all:
                    await ref.asend(f"e{n}", n)
                await read(ref.output(), 1)
            await ref.aresult()
            yield


in_one_job("Job.step", 90, lambda job, data, _: (job.step(f"s{n}", abs, n) for n in data.all))
in_one_job("Job.sleep", 30, lambda job, data, _: (job.sleep(f"s{n}", 0.001) for n in data.all))
in_one_job("Job.progress", 1000, lambda job, data, _: map(job.progress, data.all))
in_one_job("Job.gather", 500, lambda job, data, child: [job.gather("children", [child.prepare(n) for n in data.all])])
in_one_job(
    "Job.wait_for Job.write JobRef.send JobRef.output",
    50,
    lambda job, data, _: (each for n in data.all for each in (job.write(n), job.wait_for(f"e{n}", int, timeout=60))),
    sends=True,
)


@workload("Client.push_many Client.consume Consumer.run Consumer.stop", "n partitions", 1000)
async def _consume(data: Data) -> Steps:
    async def handle(_: object) -> None:
        data.runs += 1

    yield
    await data.messages()
    async with data.client.consume(data.name, handle):
        await data.until(data.n)
    yield


@workload("Client.changed_since Client.feed Client.fetch Client.follow", "n partitions, and one of n messages", 1000)
async def _reads(data: Data) -> Steps:
    await asyncio.gather(data.messages(), data.messages("deep"))
    yield
    await data.client.achanged_since(data.name)
    await data.client.afetch(data.name, [f"p{n}" for n in data.all])
    await read(data.client.feed(data.name, max_records=1, follow=False), 2)
    await read(data.client.follow(data.name, "deep", start="all"), data.n)
    yield


@workload("Client.entities Entities.load Entities.execute", "one entity of n events, and n commands", 100)
async def _entities(data: Data) -> Steps:
    await data.messages("deep")
    yield
    entities = data.client.entities(data.name, initial=0, evolve=lambda count, _: count + 1)
    await entities.aload("deep")
    await asyncio.gather(*(entities.aexecute(f"e{n}", lambda _: [1]) for n in data.all))
    yield


@workload("Client.push Client.put Client.get Client.incr Client.delete", "n at once", 100)
async def _keys(data: Data) -> Steps:
    async def use(key: str) -> None:
        await data.client.apush(data.name, 1, partition=key)
        await data.client.aput(data.name, key, 1, ttl=3600)
        await data.client.aincr(data.name, key, 1, ttl=3600)
        await data.client.aget(data.name, key)
        await data.client.adelete(data.name, key)

    yield
    await asyncio.gather(*(use(f"k{n}") for n in data.all))
    yield


@workload("Transaction.push Transaction.commit", "n pushes in one", 100)
async def _transaction(data: Data) -> Steps:
    yield
    transaction = data.client.transaction()
    for n in data.all:
        transaction.push(Push(data.name, n, partition=f"p{n}"))
    await transaction.acommit()
    yield


async def serve() -> None:
    """Responds to each line of the benchmark: "list", then for each measurement its workload, "run" and "close"."""

    async def respond(response: object) -> Any:
        print(json.dumps(response), flush=True)
        return json.loads(await asyncio.to_thread(sys.stdin.readline) or "null")

    sys.stdin.readline()
    request = await respond([row for row, _ in WORKLOADS])
    while request is not None:
        at, *arguments = request
        async with contextlib.aclosing(WORKLOADS[at][1](Data(*arguments))) as steps:
            await anext(steps)
            await respond(None)
            before = time.process_time()
            await anext(steps)
            await respond((time.process_time() - before) * 1e6)
            await anext(steps, None)
        request = await respond(None)


if __name__ == "__main__":
    logging.disable()
    asyncio.run(serve())
