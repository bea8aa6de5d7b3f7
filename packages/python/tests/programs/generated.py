"""Runs the programs of `test_generated_steps.py`, as `generated.mjs` does."""

import asyncio
import json
import os
from datetime import datetime
from pathlib import Path
from typing import Any

from lanemq import App, DeadLetter, EventTimeout, Job

FOLDER = Path(os.environ["FOLDER"])
app = App()


class Declined(Exception):
    def __init__(self, *, code: str) -> None:
        self.code = code


def trace(*line: object) -> None:
    with (FOLDER / "trace").open("a") as file:
        file.write(json.dumps(line) + "\n")


def fail_once(name: str, error: Exception) -> None:
    if not (FOLDER / name).exists():
        (FOLDER / name).touch()
        raise error


def traced_task(loop: asyncio.AbstractEventLoop, work: Any, **options: Any) -> asyncio.Task[Any]:
    """Does to a task what a monitoring agent might."""

    async def wrapper() -> Any:
        return await work

    task = asyncio.Task(wrapper(), loop=loop, **options)
    task.add_done_callback(lambda _: None)
    return task


@app.queue("programs").task(retries=2, backoff=0.01)
async def run(job: Job, program: dict[str, Any]) -> list[str]:
    written = []
    if os.environ["AGENT"] == "tracer":
        asyncio.get_running_loop().set_task_factory(traced_task)

    async def step(name: str, ms: int = 0, fails: bool = False, decision: Any = None) -> None:
        async def work() -> None:
            trace("step", name, decision)
            job.write(name)
            await asyncio.sleep(ms / 1000)
            if fails:
                fail_once(name, Declined(code=name))

        await job.step(name, work)
        trace("stored", name, None)
        written.append(name)

    async def decide(name: str, decision: Any) -> None:
        trace("decided", f"{name}.act", decision)
        await step(f"{name}.act", decision=decision)

    async def evaluate(node: dict[str, Any]) -> None:
        name, parts = node["name"], node.get("parts", [])
        match node["kind"]:
            case "step":
                await step(name, node["ms"], node["fails"])
            case "throw":
                await step(name)
                fail_once(name, DeadLetter(name) if node["variant"] else RuntimeError(name))
            case "write":
                job.write(name)
                written.append(name)
            case "sleep":
                await job.sleep(name, node["ms"] / 1000)
            case "until":
                await job.sleep(name, until=datetime.fromisoformat(node["date"]))
            case "event":
                try:
                    value = await job.wait_for(name, int, timeout=node["ms"] / 1000)
                except EventTimeout:
                    value = "timeout"
                await decide(name, value)
            case "gather":
                await job.gather(name, [run.prepare(part) for part in parts])
            case "sequence":
                for part in parts:
                    await evaluate(part)
            case "all" if node["variant"]:
                async with asyncio.TaskGroup() as group:
                    for part in parts:
                        group.create_task(evaluate(part))
            case "all":
                await asyncio.gather(*map(evaluate, parts))
            case "hidden":
                await next(asyncio.as_completed([evaluate(parts[0])]))
            case "race":
                tasks = [asyncio.create_task(evaluate(part)) for part in parts]
                done, losers = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                for loser in losers if node["variant"] else ():
                    loser.cancel()
                winners = [index for index, task in enumerate(tasks) if task in done]
                tasks[winners[0]].result()
                await decide(name, winners)
            case "try":
                try:
                    await evaluate(parts[0])
                    outcome = "passed"
                except Declined as error:
                    outcome = error.code
                except Exception as error:
                    outcome = type(error).__name__
                await decide(name, outcome)

    await evaluate(program)
    # A loser must not suspend the job during work outside steps.
    return await asyncio.sleep(0.02, list(written))
