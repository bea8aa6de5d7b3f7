"""What a type checker must see. An unused `type: ignore` is an error too."""

from typing import assert_type

from lanemq import App, ChildOutcome, Failure, Job, JobRef, PreparedJob, Status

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


def split(doc: int) -> list[int]:
    return [doc]


async def draft(text: str) -> bytes:
    return text.encode()


@docs.task
async def with_steps(job: Job) -> None:
    assert_type(await job.step("split", split, 7), list[int])
    assert_type(await job.step("draft", draft, text="a"), bytes)
    assert_type(await job.wait_for("pages", list[int], timeout="1d"), list[int])
    assert_type(await job.gather("ocr", [ocr.prepare(7)]), list[str])
    assert_type(await job.gather("ocr", [ocr.prepare(7)], return_outcomes=True), list[ChildOutcome[str]])
    await job.gather("mixed", [ocr.prepare(7), extract.prepare(customer="acme", doc=7)])
    await job.step("split", split, "seven")  # type: ignore[call-overload]
    await job.wait_for("review")  # type: ignore[call-overload]
    job.sleep("embargo", "1h")  # type: ignore[unused-coroutine]


@docs.task
def with_blocking_steps(job: Job) -> None:
    assert_type(job.sync.step("split", split, 7), list[int])
    assert_type(job.sync.wait_for("review", bool, timeout="1d"), bool)
    assert_type(job.sync.gather("ocr", [ocr.prepare(7)]), list[str])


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


def results_are_covariant(ref: JobRef[bool], outcome: ChildOutcome[bool], prepared: PreparedJob[bool]) -> None:
    wider: tuple[JobRef[int], ChildOutcome[int], PreparedJob[int]] = (ref, outcome, prepared)
    print(wider)
