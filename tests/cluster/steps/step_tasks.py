"""The same as `tasks.ts`."""

import asyncio
import json
import os
import secrets
from pathlib import Path
from typing import Any

from lanemq import App, DeadLetter, EventTimeout, Job

directory = Path(os.environ["DIRECTORY"])
journal = os.open(directory / "journal", os.O_WRONLY | os.O_APPEND)


async def run(job: Job, path: str, plan: dict[str, Any]) -> dict[str, Any]:
    run_id = secrets.token_hex(6)

    def note(kind, name, value):
        line = json.dumps({"type": kind, "path": path, "run": run_id, "name": name, "value": value})
        os.write(journal, f"{line}\n".encode())

    async def work(name, ms, fails) -> str:
        value = secrets.token_hex(6)
        note("started", name, value)
        job.write(f"{value}<")
        await asyncio.sleep(ms / 1000)
        if fails and not (directory / name).exists():
            (directory / name).touch()
            raise DeadLetter("planned") if fails == "dead" else RuntimeError("planned")
        job.write(f"{value}>")
        return value

    async def step(name, ms, fails=None):
        value = await job.step(name, work, name, ms, fails)
        note("returned", name, value)
        return value

    note("delivered", job.step_key("message"), {"id": job.id, "plan": plan})
    epoch = await step("epoch", 0)
    values = []
    for index, call in enumerate(plan["calls"]):
        name, value = f"{epoch}-{index}", None
        job.write(name)
        if call["type"] == "steps":
            steps = (step(f"{name}-{n}", call["ms"], n == 0 and call.get("fails")) for n in range(call["count"]))
            value = await asyncio.gather(*steps)
        elif call["type"] == "gather":
            plans = enumerate(call["children"])
            children = [tasks[child["queue"]].prepare(f"{path}/{name}-{n}", child) for n, child in plans]
            results = await job.gather(name, children, return_outcomes=call["returnOutcomes"])
            value = [outcome.result for outcome in results] if call["returnOutcomes"] else results
            note("gathered", name, value)
        elif call["type"] == "event":
            try:
                value = await job.wait_for(f"event-{index}", timeout=call["ms"] / 1000)
            except EventTimeout:
                value = None
            note("received", f"event-{index}", value)
        else:
            await job.sleep(name, call["ms"] / 1000)
        values.append(value)
    note("finished", epoch, {"epoch": epoch, "values": values})
    return {"epoch": epoch, "values": values}


app = App()
tasks = {}
for language in ("ts", "py"):
    for kind in ("kept", "brief", "expiring"):
        queue = app.queue(f"{language}-{kind}", lease="2s", forget_after="2s" if kind == "brief" else "1h")
        tasks[f"{language}-{kind}"] = queue.task(max_crashes=10, backoff=0.05, max_backoff=0.5)(run)
