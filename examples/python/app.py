"""Documents are summarised in the background, and a page shows the progress.

    pip install /path/to/lanemq/packages/python fastapi uvicorn 'sqlalchemy[asyncio]' 'psycopg[binary]'
    export DATABASE_URL=postgresql://app@localhost/app
    lanemq outbox schema | psql "$DATABASE_URL"

Then run each of these in this directory, and open http://127.0.0.1:8000:

    lanemq serve
    lanemq outbox relay
    python -m lanemq worker app:tasks
    uvicorn app:web
"""

import asyncio
import json
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from fastapi import FastAPI, HTTPException
from fastapi.responses import FileResponse, StreamingResponse
from lanemq import App, Job, Limits
from pydantic import BaseModel
from sqlalchemy import make_url
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

engine = create_async_engine(make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg"))
sessions = async_sessionmaker(engine, expire_on_commit=False)


class Base(DeclarativeBase):
    pass


class Document(Base):
    __tablename__ = "documents"
    id: Mapped[int] = mapped_column(primary_key=True)
    customer: Mapped[str]
    text: Mapped[str]
    job_id: Mapped[str | None]
    summary: Mapped[str | None]


class Upload(BaseModel):
    text: str


tasks = App()
documents = tasks.queue("documents", per_account=Limits(concurrency=5))


@documents.task(account="{customer}", lane="{doc}", retries=5, timeout="15m")
async def summarise(job: Job, customer: str, doc: int) -> str:
    async with sessions() as session:
        document = await session.get_one(Document, doc)
    lines = [line for line in document.text.splitlines() if line.strip()]
    first_sentences = []
    for done, line in enumerate(lines, 1):
        await asyncio.sleep(0.3)  # Stands for a call to a language model.
        first_sentences.append(line.partition(".")[0] + ".")
        job.progress({"percent": round(100 * done / len(lines))})
    async with sessions.begin() as session:
        session.add(document)
        document.summary = " ".join(first_sentences)
    return document.summary


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with engine.begin() as connection:
        await connection.run_sync(Base.metadata.create_all)
    yield
    await engine.dispose()


web = FastAPI(lifespan=lifespan)


@web.get("/")
def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("page.html"))


# A real application takes the customer from its login, not from the path.
@web.post("/{customer}/documents", status_code=202)
async def upload(customer: str, body: Upload) -> dict[str, int]:
    async with sessions.begin() as session:
        document = Document(customer=customer, text=body.text)
        session.add(document)
        await session.flush()
        # The document and its job are committed together.
        ref = await summarise.using(session).aenqueue(customer=customer, doc=document.id)
        document.job_id = ref.id
    return {"id": document.id}


@web.get("/{customer}/documents/{doc}/progress")
async def progress(customer: str, doc: int) -> StreamingResponse:
    async with sessions() as session:
        document = await session.get(Document, doc)
    if document is None or document.customer != customer or document.job_id is None:
        raise HTTPException(404)
    ref = summarise.job(document.job_id)

    async def events() -> AsyncIterator[str]:
        async for update in ref.updates():
            event = {
                "state": update.state,
                "final": update.final,
                "progress": update.progress,
                "summary": update.result,
            }
            yield f"data: {json.dumps(event)}\n\n"

    return StreamingResponse(events(), media_type="text/event-stream")
