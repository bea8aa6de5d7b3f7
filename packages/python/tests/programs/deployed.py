"""A parent and a child for `test_deployed_steps.py`. `deployed.mjs` has the same tasks."""

import asyncio
from typing import Any

from lanemq import App, Job

app = App()


@app.queue("children").task(retries=0)
async def child(
    n: int, text: str = "", size: int = 0, ms: int = 0, fails: bool = False, cut: bool = False, hangs: bool = False
) -> Any:
    await asyncio.sleep(3600 if hangs else ms / 1000)
    if fails:
        raise RuntimeError("torn " * 80)
    return "secret-" + "x" * size if size else n


@app.queue("parents").task(retries=2, backoff=0.05)
async def parent(
    job: Job, count: int, pad: int = 0, waits: bool = False, outcomes: bool = False, args: Any = None
) -> Any:
    async def draft() -> str:
        job.write("draft")
        print("drafting", flush=True)
        await asyncio.sleep((args or {}).get("ms", 0) / 1000)
        return "drafted"

    await job.step("draft", draft)
    children = [child.prepare(n, "p" * pad, **(args or {})) for n in range(count)]
    results = await job.gather("all", children, return_outcomes=outcomes)
    job.write("gathered")
    if outcomes:
        results = [each.result if each.succeeded else each.outcome for each in results]
    results = [len(each) if isinstance(each, str) and each.startswith("secret") else each for each in results]
    if waits:
        await job.sleep("nap", 0.1)
        results.append(await job.wait_for("review", timeout="1h"))
    return results
