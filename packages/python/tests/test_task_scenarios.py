"""Runs scenarios.json, as tests/tasks/scenarios.extended.test.ts does. docs/testing.md describes the table."""

import asyncio
import dataclasses
import json
import os
import re
from datetime import datetime
from typing import Any

import pytest
from servers import ROOT, beside, until

from lanemq import ChildOutcome, DeadLetter, Job, JobFailed, RetryLater, Worker

SCENARIOS = json.loads((ROOT / "tests/tasks/scenarios.json").read_text())


def snake(name):
    return re.sub("[A-Z]", lambda letter: f"_{letter[0].lower()}", name)


def keywords(options):
    return {snake(name): value for name, value in dict(options).items()}


def check(actual, expected):
    if isinstance(expected, dict):
        for name, value in expected.items():
            check(actual[name] if isinstance(actual, dict) else getattr(actual, snake(name)), value)
    elif isinstance(expected, list):
        for pair in zip(actual, expected, strict=True):
            check(*pair)
    elif isinstance(expected, str) and expected.startswith("/"):
        assert re.search(expected[1:-1], actual)
    else:
        assert actual == expected


class Scenario:
    def __init__(self, lanemq, app, scenario):
        self.lanemq, self.app = lanemq, app
        self.tasks, self.refs, self.runs, self.is_released = {}, {}, [], False
        self.failures = []
        for name, task in scenario["tasks"].items():
            self.declare(name, scenario.get("queues", {}), **keywords(task))

    def declare(self, name, queues, queue="jobs", does=None, notes_failures=False, **options):
        async def run(job: Job, label: str) -> Any:
            self.runs.append(label)
            return await self.execute(job, label, does)

        declared = self.app.queue(queue, options=queues.get(queue, {}))
        self.tasks[name] = (declared.declare if does is None else declared.task)(name=name, **options)(run)
        if notes_failures:
            self.tasks[name].on_failure(lambda failure: self.failures.append(failure.id))

    def prepare(self, label, task, options=()):
        return self.tasks[task].using(**keywords(options)).prepare(label)

    async def execute(self, job, label, program, cause=None):
        value = None
        for operation in program:
            value = await self.operate(job, label, operation, cause)
        return value

    async def operate(self, job, label, operation, cause=None):
        match operation:
            case ["fail"]:
                raise RuntimeError("it has failed")
            case ["deadLetter"]:
                raise DeadLetter("it is hopeless")
            case ["retryLater"]:
                raise RetryLater("1h")
            case ["retryLater", seconds]:
                raise RetryLater(seconds)
            case ["try", tried, *handler]:
                try:
                    return await self.operate(job, label, tried)
                except Exception as error:
                    return await self.execute(job, label, handler, error)
            case ["rethrow"]:
                raise cause
            case ["wrap"]:
                raise RuntimeError("it is wrapped") from cause
            case ["wrapInRetryLater"]:
                raise RetryLater(0) from cause
            case ["inRuns", numbers, *inner]:
                return await self.execute(job, label, inner, cause) if self.runs.count(label) in numbers else None
            case ["id"]:
                return job.id
            case ["unless", note, *inner]:
                return None if note in self.runs else await self.execute(job, label, inner)
            case ["label"]:
                return label
            case ["text", length]:
                return "x" * length
            case ["note", text]:
                self.runs.append(text)
            case ["work", milliseconds]:
                await asyncio.sleep(milliseconds / 1000)
            case ["hold"]:
                while not self.is_released:
                    await asyncio.sleep(0.01)
            case ["untilStopped"]:
                try:
                    await asyncio.Event().wait()
                finally:
                    self.runs.append("stopped")
            case ["ackItself", result]:
                await self.app.client.transaction().ack(job, result).acommit()
            case ["enqueue", task]:
                await self.tasks[task].aenqueue(task)
            case ["write", chunk]:
                job.write(chunk)
            case ["step", name, *inner]:
                return await job.step(name, self.execute, job, label, inner)
            case ["sleep", name, seconds]:
                await job.sleep(name, seconds)
            case ["waitFor", name, seconds]:
                return await job.wait_for(name, timeout=seconds)
            case ["leave", *call]:
                left = asyncio.create_task(self.operate(job, label, ["gather", *call]))
                await asyncio.sleep(0)
                assert not left.done()
            case ["gather", name, children, options]:
                results = await job.gather(name, [self.prepare(*child) for child in children], **keywords(options))
                return [dataclasses.asdict(each) if isinstance(each, ChildOutcome) else each for each in results]
            case _:
                raise NotImplementedError(operation)

    def request(self, method, label, route):
        queue, partition, key, _ = self.refs[label]._address
        lane = f"queues/{queue}/partitions/{partition}"
        return self.app.client.request(method, "/api/v1/" + route.format(lane=lane, key=key))

    def retry_after(self, label, seconds_min, seconds_max):
        def delay():
            status = self.request("GET", label, "resources/{lane}/messages/{key}/status")
            if not status["nextDeliveryAt"]:
                return 0
            due_at, failed_at = map(datetime.fromisoformat, (status["nextDeliveryAt"], status["errors"][-1]["at"]))
            return round((due_at - failed_at).total_seconds())

        until(lambda: delay() > 60)
        assert seconds_min <= delay() <= seconds_max

    def jobs(self, filters, labels, first):
        async def collect():
            return [job async for job in queue.jobs(**filters)]

        queue, pages = self.app.queue("jobs"), []
        while not pages or pages[-1].next:
            pages.append(queue.jobs(**filters).page(limit=2, after=pages[-1].next if pages else None))
        assert all(len(page.jobs) == 2 for page in pages[:-1])
        listed = list(queue.jobs(**filters))
        for jobs in (listed, asyncio.run(collect()), [job for page in pages for job in page.jobs]):
            check(jobs, [{"id": self.refs[label].id, "args": {"label": label}} for label in labels])
        check(listed and listed[0], first)

    def play(self, script):
        for action in script:
            self.act(action, script)

    def act(self, action, remaining):
        refs = self.refs
        match action:
            case ["enqueue", label, task, *options]:
                refs[label] = self.tasks[task].using(**keywords(dict(*options))).enqueue(label)
            case ["flood", task, count, options]:
                self.app.enqueue_many(self.prepare(task, task, options) for _ in range(count))
            case ["configure", queue, options]:
                self.app.client.configure(queue, **options)
            case ["drain", options, expected]:
                check(self.lanemq.drain(self.app, **keywords(options)), expected)
            case ["start", options]:
                beside([Worker(self.app, grace=0, **keywords(options))], lambda: self.play(remaining))
            case ["release"]:
                self.is_released = True
            case ["send", label, name, value, expected]:
                check(refs[label].send(name, value), expected)
            case ["cancel", label, expected]:
                check(refs[label].cancel(), expected)
            case ["enqueueMany", label, task, options, reads_id]:
                job = self.prepare(label, task, options)
                job_id = reads_id and job.ref.id
                [refs[label]] = self.app.enqueue_many([job])
                assert not reads_id or refs[label].id == job_id
            case ["enqueueAgain", earlier, label, *rest]:
                until(lambda: self.act(["enqueue", label, *rest], remaining) or refs[label].id != refs[earlier].id)
            case ["sameId", label, other]:
                assert refs[label].id == refs[other].id
            case ["returnedId", label]:
                assert self.app.job(refs[label].id).result(0) == refs[label].id
            case ["failures", labels]:
                assert self.failures == [refs[label].id for label in labels]
            case ["retry", label, expected]:
                check(refs[label].retry(), expected)
            case ["runNow", label, expected]:
                check(refs[label].run_now(), expected)
            case ["queue", call]:
                getattr(self.app.queue("jobs"), call)()
            case ["queue", call, filters, expected]:
                check(getattr(self.app.queue("jobs"), call)(**keywords(filters)), expected)
            case ["refuses", call, filters]:
                with pytest.raises((TypeError, ValueError)):
                    getattr(self.app.queue("jobs"), call)(**keywords(filters))
            case ["jobs", *arguments]:
                self.jobs(*arguments)
            case ["recorded", label]:
                status = refs[label].status()
                assert all(each.tzinfo for each in (status.enqueued_at, status.started_at, status.finished_at))
                assert re.search(f":{os.getpid()}:[0-9a-f]{{8}}$", status.worker)
            case ["workers", expected]:
                until(lambda: [each.running for each in self.app.workers()] == [each["running"] for each in expected])
                check(self.app.workers(), expected)
            case ["erase", label]:
                self.request("DELETE", label, "resources/{lane}")
            case ["post", route, body]:
                self.app.client.request("POST", f"/api/v1/{route}", body)
            case ["childOf", parent, index, label]:
                entries = self.request("GET", parent, "resources/{lane}/messages/{key}/log")["entries"]
                [listed] = [entry["value"]["children"] for entry in entries if entry["name"] == "enqueued:all"]
                queue, *address = listed[index]
                refs[label] = self.app.queue(queue).job(*address)
            case ["ended", label]:
                until(lambda: refs[label].status().final)
            case ["waiting", label]:
                until(lambda: refs[label].status().state in ("retrying", "delayed"))
            case ["retryAfter", *arguments]:
                self.retry_after(*arguments)
            case ["status", label, expected]:
                check(refs[label].status(), expected)
            case ["result", label, expected]:
                check(refs[label].result(0), expected)
            case ["noResult", label, expected]:
                with pytest.raises(JobFailed) as failure:
                    refs[label].result(0)
                check(str(failure.value), expected)
            case ["output", label, expected]:
                shown = []
                for update in refs[label].output():
                    shown = [*([] if update.reset else shown), *update.chunks]
                check(shown, expected)
            case ["runs", expected]:
                until(lambda: len(self.runs) >= len(expected), lambda: self.runs)
                assert self.runs == expected
            case ["ranAmongFirst", label, count]:
                assert label in self.runs[:count]
            case ["ran", label]:
                until(lambda: label in self.runs)
            case ["neverRan", label]:
                assert label not in self.runs
            case _:
                raise NotImplementedError(action)


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario["name"])
def test_scenario(lanemq, app, no_overdue_pops, scenario):
    Scenario(lanemq, app, scenario).play(iter(scenario["script"]))
