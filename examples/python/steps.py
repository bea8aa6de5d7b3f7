"""A document is split, its pages are read in parallel, a draft streams to a page, and a person approves it.

    pip install /path/to/lanemq/packages/python fastapi uvicorn

Then run each of these in this directory, and open http://127.0.0.1:8000:

    lanemq serve
    python -m lanemq worker steps:tasks
    uvicorn steps:web

Kill the worker while the draft appears, and start it again: it repeats only the draft.
"""

import asyncio
import json
from collections.abc import AsyncIterator
from pathlib import Path

from fastapi import FastAPI
from fastapi.responses import FileResponse, StreamingResponse
from lanemq import App, Job, JobFailed
from pydantic import BaseModel

tasks = App()
documents = tasks.queue("publishing", lease="3s")


class Upload(BaseModel):
    text: str


class Review(BaseModel):
    approved: bool


def split(text: str) -> list[str]:
    print("splitting", flush=True)
    return [page for page in text.splitlines() if page.strip()]


@documents.task
async def read_page(page: str) -> str:
    print("reading a page", flush=True)
    await asyncio.sleep(0.2)  # Stands for OCR.
    return page.partition(".")[0] + "."


async def write_draft(job: Job, sentences: list[str]) -> str:
    print("drafting", flush=True)
    draft = " ".join(sentences)
    for word in draft.split():
        job.write(f"{word} ")
        await asyncio.sleep(0.2)  # Stands for a language model.
    return draft


def publish(draft: str, idempotency_key: str) -> None:
    print(f"publishing with the key {idempotency_key}: {draft}", flush=True)


@documents.task
async def summarise(job: Job, text: str) -> str:
    pages = await job.step("split", split, text)
    sentences = await job.gather("read", [read_page.prepare(page) for page in pages])
    draft = await job.step("draft", write_draft, job, sentences)
    review = await job.wait_for("review", Review, timeout="3d")
    if not review.approved:
        return "Rejected"
    await job.step("publish", publish, draft, job.step_key("publish"))
    return "Published"


# A real application checks who may see and approve a job.
web = FastAPI()


@web.get("/")
def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("steps.html"))


@web.post("/jobs")
async def upload(body: Upload) -> str:
    return (await summarise.aenqueue(body.text)).id


@web.post("/jobs/{job_id}/review")
async def send_review(job_id: str, review: Review) -> bool:
    return await summarise.job(job_id).asend("review", review)


@web.get("/jobs/{job_id}/draft")
async def follow(job_id: str) -> StreamingResponse:
    ref = summarise.job(job_id)

    async def events() -> AsyncIterator[str]:
        try:
            async for update in ref.output():
                yield f"data: {json.dumps({'reset': update.reset, 'text': ''.join(update.chunks)})}\n\n"
            outcome = await ref.aresult()
        except JobFailed:
            outcome = "Failed"
        yield f"data: {json.dumps({'outcome': outcome})}\n\n"

    return StreamingResponse(events(), media_type="text/event-stream")
