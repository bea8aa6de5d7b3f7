"""The twin of application.ts."""

import asyncio
import contextlib
import json
import os
import struct
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

DIRECTORY = Path(os.environ["MODEL_DIRECTORY"])
OFFSET = os.open(DIRECTORY / "offset", os.O_RDONLY)
EVENTS = os.open(DIRECTORY / "events", os.O_WRONLY | os.O_APPEND)


def skipping(read: Callable[[], float]) -> Callable[[], float]:
    def now() -> float:
        return read() + float(struct.unpack("d", os.pread(OFFSET, 8, 0))[0]) / 1000

    # The SDK takes a clock from another module for a frozen one.
    now.__module__ = "time"
    return now


time.time, time.monotonic = skipping(time.time), skipping(time.monotonic)

from lanemq import App, Cron, Debounce, Every, Job, JobFailed, Limits, RetryLater, Unique, Worker  # noqa: E402

settings = json.loads(sys.argv[1])
app = App()
jobs = app.queue("jobs", limits=Limits(backlog=settings["backlog"]))


def note(**event: object) -> None:
    os.write(EVENTS, json.dumps({**event, "pid": os.getpid()}).encode() + b"\n")


class Declined(Exception):
    """The copy of an error lacks `config`, where HTTP clients keep credentials."""

    def __init__(self) -> None:
        self.config = {"reason": "funds"}


async def hold(label: str) -> None:
    while not (DIRECTORY / f"released-{label}").exists():
        await asyncio.sleep(0.01)


async def act(job: Job, choice: str, option: str, held_label: str | None = None) -> None:
    async def effect() -> None:
        note(kind="effect", id=job.id, choice=choice, option=option)
        if held_label:
            await hold(held_label)

    await job.step(f"{choice} {option}", effect)


async def act_unless(is_down: bool, job: Job, choice: str, option: str) -> None:
    if is_down:
        raise Declined
    await act(job, choice, option)


async def after(seconds: float, name: str) -> str:
    await asyncio.sleep(seconds)
    return name


async def buy_first(job: Job, contenders: dict[str, asyncio.Task[Any]]) -> None:
    done, _ = await asyncio.wait(contenders.values(), return_when=asyncio.FIRST_COMPLETED)
    await act(job, "purchase", next(name for name, each in contenders.items() if each in done))
    await job.sleep("nap", "1m")


async def behave(job: Job, label: str, does: str) -> None:
    match does:
        case "work":
            await asyncio.sleep(0.005)
        case "hold":
            await hold(label)
        case "fail" | "failOnce" if does == "fail" or job.failures == 0:
            raise RuntimeError("a confidential error")
        case "retryLater" if job.attempt == 1:
            raise RetryLater(30)
        case "pauseAccount" if job.attempt == 1:
            raise RetryLater(30, "429", pause="account")
        case "sleep":
            await job.step("write", job.write, label)
            await job.sleep("nap", "1m")
        case "wait":
            await job.wait_for("go", timeout="300d")
        case "gather":
            await job.gather("all", [tasks["b"].prepare("child", "return")])
        case "gatherUnserved":
            await job.gather("all", [tasks["unserved"].using(lane="x").prepare("child", "return")])
        case "fallback":
            try:
                await job.step("charge", act_unless, job.attempt == 1, job, "payment", "card")
            except Declined:
                await act(job, "payment", "invoice")
            await job.sleep("nap", "1m")
            await behave(job, label, "failOnce")
            await act(job, "shipment", "parcel")
        case "detail" | "holdAfterDetail":
            try:
                await job.step("card", act_unless, True, job, "payment", "card")
            except Declined as error:
                await job.step("report", after, 0, "reported")
                option = "invoice" if isinstance(error.config, dict) else "none"
                await act(job, "payment", option, None if does == "detail" else label)
            await job.sleep("nap", "1m")
        case "loop":
            errors = []
            for index in range(3):
                is_down = index == 1 and job.failures == 0
                try:
                    await job.step(f"send {index}", act_unless, is_down, job, f"mail {index}", "sent")
                except Declined as error:
                    errors.append(error)
            if errors:
                raise ExceptionGroup("some mails were not sent", errors)
        case "raceSteps":
            durations = {"slow": 0.15, "quick": 0}.items()
            steps = {name: asyncio.create_task(job.step(name, after, seconds, name)) for name, seconds in durations}
            await asyncio.sleep(0.05)
            await buy_first(job, steps)
        case "raceWaits":
            event = asyncio.create_task(job.wait_for("go", timeout="300d"))
            await buy_first(job, {"event": event, "deadline": asyncio.create_task(job.sleep("deadline", "1m"))})


async def run(job: Job, label: str, does: str) -> str:
    note(kind="start", id=job.id, label=label, account=job.account, header=job.headers.get("label"))
    try:
        await behave(job, label, does)
    finally:
        note(kind="end", id=job.id)
    return label


async def run_cron(job: Job) -> str:
    return await run(job, job.task, "return")


tasks = {name: jobs.task(name=name, retries=1, max_crashes=10)(run) for name in "ab"}
tasks["unserved"] = app.queue("unserved").declare(name="unserved")(run)
for cron in settings["crons"]:
    jobs.cron("0 * * * *", name=cron)(run_cron)


def using(task: str, options: dict[str, Any]) -> Any:
    if "delayUntil" in options:
        options["delay"] = datetime.fromtimestamp(options.pop("delayUntil") / 1000, UTC)
    if "unique" in options:
        options["unique"] = Unique(**options["unique"])
    if debounce := options.get("debounce"):
        options["debounce"] = Debounce(debounce["key"], debounce["period"], debounce.get("maxWait"))
    return tasks[task].using(**options)


def described(job: Any, *fields: str) -> dict[str, Any]:
    pause = job.pause and {"until": job.pause.until and job.pause.until.isoformat(), "by": job.pause.by}
    named = {field: getattr(job, field) for field in ("phase", "error", *fields)}
    return {"waitsFor": job.waits_for, "pause": pause, **named}


async def call(request: list[Any], running: contextlib.AsyncExitStack) -> object:
    match request:
        case ["enqueue", task, [args], options, "transaction"]:
            transaction, job = app.client.transaction(), using(task, options).prepare(**args)
            transaction.push(job)
            await transaction.acommit()
            return [{"id": job.ref.id, "isNew": None}]
        case ["enqueue", task, many, options, _]:
            enqueuer = using(task, options)
            if len(many) > 1:
                refs = await app.aenqueue_many(enqueuer.prepare(**args) for args in many)
            else:
                refs = [await enqueuer.aenqueue(**many[0])]
            return [{"id": ref.id, "isNew": ref.is_new} for ref in refs]
        case ["find", task, key, place]:
            ref = await tasks[task].afind(key, **place)
            return ref and ref.id
        case ["cancel", job_id]:
            return await app.job(job_id).acancel()
        case ["withdraw", job_id]:
            return await app.job(job_id).acancel(unless_started=True)
        case ["reschedule", job_id]:
            return await app.job(job_id).areschedule("1m")
        case ["retry", job_id]:
            return await app.job(job_id).aretry()
        case ["runNow", job_id]:
            return await app.job(job_id).arun_now()
        case ["send", job_id]:
            return await app.job(job_id).asend("go", 1)
        case ["status", job_id]:
            return described(await app.job(job_id).astatus())
        case ["outcome", job_id]:
            ref, result = app.job(job_id), None
            with contextlib.suppress(JobFailed):
                result = await ref.aresult()
            return {"result": result, "phase": [status.phase async for status in ref.updates()][-1]}
        case ["output", job_id]:
            return [chunk async for part in app.job(job_id).output() for chunk in part.chunks]
        case ["queue", name, *filters]:
            keywords = {key.replace("dryRun", "dry_run"): value for key, value in dict(*filters).items()}
            return await getattr(jobs, f"a{name}")(**keywords)
        case ["jobs", filters]:
            return [described(job, "id", "account") async for job in jobs.jobs(**filters)]
        case ["configureAccount", account, weight]:
            return await jobs.aconfigure_account(account, weight=weight)
        case ["schedule", name, args, options]:
            kind, field = (Cron, "cron") if "cron" in options else (Every, "every")
            when = kind(options.pop(field), coalesce=options.pop("coalesce", True))
            return (await using("a", options).aschedule(name, when, **args)).timestamp() * 1000
        case ["unschedule", name]:
            return await tasks["a"].aunschedule(name)
        case ["schedules"]:
            return [{"id": each.id, "nextMs": each.next_run_at.timestamp() * 1000} async for each in jobs.schedules()]
        case ["workers"]:
            return [worker.name for worker in await app.aworkers()]
        case ["start", concurrency]:
            worker = await running.enter_async_context(Worker(app, concurrency=concurrency, grace=0))
            while worker.problem == "it is starting":
                await asyncio.sleep(0.01)
        case ["stop"]:
            await running.aclose()
        case _:
            raise NotImplementedError(request)


async def main() -> None:
    running = contextlib.AsyncExitStack()
    while line := await asyncio.to_thread(sys.stdin.readline):
        try:
            reply = {"result": await call(json.loads(line), running)}
        except Exception as error:
            reply = {"error": f"{getattr(error, 'code', type(error).__name__)}: {error}"}
        print(json.dumps(reply), flush=True)
    os._exit(0)


asyncio.run(main())
