"""Jobs that end or are suspended in each way, with only the API of 0.7. `frozen-steps.mjs` has the same tasks."""

import os
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

from pydantic import BaseModel

from lanemq import App, Client, DeadLetter, Job

LABEL = os.environ["LABEL"]
DUE = datetime(2030, 1, 2, 3, 4, 5, tzinfo=ZoneInfo("Europe/Zurich"))
app = App()
queue = app.queue("python")


class Draft(BaseModel, extra="forbid"):
    by: str
    due: datetime
    note: str | None = None


@app.queue("typescript").declare(name="flow", account="acme")
def child(mode: str, due: datetime) -> Any: ...


@queue.task(account="acme")
async def flow(job: Job, mode: str, due: datetime) -> dict[str, Any]:
    def write() -> Draft:
        job.write(LABEL)
        return Draft(by=LABEL, due=due)

    draft, got = await job.step("draft", write), None
    if mode == "failed" or draft.model_fields_set != {"by", "due"}:
        raise DeadLetter("declined")
    if mode == "sleep":
        await job.sleep("nap", "20m")
    elif mode == "gather":
        got = await job.gather("all", [child.prepare(each, DUE) for each in ("done", "sleep")])
    elif mode != "done":
        got = await job.wait_for("review", str, timeout="1d")
    job.write("end")
    return {"draft": draft.model_dump(mode="json"), "got": got, "by": LABEL}


@queue.task
def start() -> dict[str, str]:
    modes = ("done", "failed", "cancelled", "sleep", "wait", "gather")
    return {mode: flow.using(key=mode, lane=mode).enqueue(mode, DUE).id for mode in modes}


@queue.cron("20 14 * * *", tz="Europe/Zurich")
def daily() -> None:
    Client().push("cron-python", LABEL)
