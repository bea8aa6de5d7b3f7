"""What a type checker must see. An unused `type: ignore` is an error too."""

from typing import assert_type

from lanemq import App, Failure, Job, JobRef, Status

app = App()
docs = app.queue("docs")


@docs.task(account="{customer}", retries=5)
async def extract(job: Job, customer: str, doc: int) -> list[str]:
    return [customer]


@docs.task
def count(doc: int) -> int:
    return doc


@docs.declare(lane="{doc}")
def ocr(doc: int) -> str:
    raise NotImplementedError


@ocr.handler(retry_on=(OSError, KeyError))
async def run_ocr(job: Job, doc: int) -> str:
    return job.id


@ocr.on_failure
def mark_failed(failure: Failure) -> None: ...


async def use() -> None:
    job = await extract.aenqueue(customer="acme", doc=7)
    assert_type(await job.aresult(), list[str])
    assert_type(job.status(), Status)
    assert_type(count.using(key="7").enqueue(7).result(), int)
    assert_type(app.enqueue_many([count.prepare(7)]), list[JobRef[int]])
    extract.enqueue("acme", doc="seven")  # type: ignore[arg-type]
    extract.using(delay="1h").enqueue("acme")  # type: ignore[call-arg]
    assert_type(ocr.enqueue(7).result(), str)
    ocr.handler(count.enqueue)  # type: ignore[arg-type]
    docs.task(retry=5)  # type: ignore[call-overload]
    app.client.push("docs")  # type: ignore[call-arg]
