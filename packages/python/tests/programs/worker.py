"""The Python worker of the scenarios. `worker.mjs` has the same tasks."""

import asyncio
import json
import os
import signal
import time
from pathlib import Path

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider

from lanemq import App, Job

trace.set_tracer_provider(TracerProvider())
app = App(tracing=True)
jobs = app.queue("jobs")


def emit(event: str, n: int, **facts: object) -> None:
    print(json.dumps({"event": event, "n": n, "at": time.time(), **facts}), flush=True)


@jobs.task
async def work(
    job: Job, n: int, seconds: float = 0, gate: str = "", blocks: bool = False, reports: bool = False
) -> int:
    """Runs for `seconds`, and then until the file `gate` exists."""
    emit("start", n, attempt=job.attempt)
    try:
        await asyncio.sleep(seconds)
        while blocks and not Path(gate).exists():
            time.sleep(0.02)
        while gate and not Path(gate).exists():
            if reports:
                job.progress({"waiting": n})
            await asyncio.sleep(0.02)
    except asyncio.CancelledError:
        emit("interrupted", n)
        raise
    emit("end", n)
    return n * 2


@jobs.task
async def crash(n: int) -> None:
    emit("start", n)
    os.kill(os.getpid(), signal.SIGKILL)


@jobs.task(retries=1, backoff=0.01)
async def fail(n: int) -> None:
    emit("start", n)
    raise ValueError(f"job {n} is poison")


@jobs.task
async def unusable(n: int, kind: str):
    emit("start", n)
    cycle: list[object] = []
    cycle.append(cycle)
    return {"cycle": cycle, "large": "x" * 1_100_000, "number": float("nan")}[kind]


@jobs.task
async def trace_id() -> str:
    return f"{trace.get_current_span().get_span_context().trace_id:032x}"
