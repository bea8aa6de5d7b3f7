"""Steps in hooks, and jobs whose code changes between two runs."""

import contextlib

import pytest
from pydantic import BaseModel

from lanemq import App, Job, JobFailed, Suspended


def text_of(ref):
    text = ""
    with contextlib.suppress(JobFailed):
        for update in ref.output():
            text = ("" if update.reset else text) + "".join(update.chunks)
    return text


def test_the_output_of_a_retried_step_follows_that_of_its_stored_inner_step(lanemq, app):
    @app.queue("jobs").task
    def answer(job: Job) -> None:
        def outer() -> None:
            job.write("Searching. ")
            job.sync.step("search", job.write, "Found 3. ")
            if job.attempt == 1:
                raise RuntimeError("down")
            job.write("Done.")

        job.sync.step("answer", outer)

    ref = answer.enqueue()
    lanemq.drain(app)
    assert text_of(ref) == "Found 3. Searching. Done."


def test_the_output_of_a_failed_attempt_is_void_when_a_deploy_renames_its_step(lanemq, app):
    @app.queue("jobs").task
    def greet(job: Job) -> None:
        def draft() -> None:
            job.write("Hello")
            if job.attempt == 1:
                raise RuntimeError("down")
            job.write(" world")

        job.sync.step("draft" if job.attempt == 1 else "draft-2", draft)

    ref = greet.enqueue()
    lanemq.drain(app)
    assert text_of(ref) == "Hello world"


class Page(BaseModel):
    number: int


class PageWithLanguage(BaseModel):
    number: int
    language: str = "en"


@pytest.mark.parametrize("change", ["parameter", "field"])
def test_a_deploy_may_give_the_children_a_new_default(lanemq, change):
    def release(model, has_parameter):
        app = App()

        def plain(page: model) -> int:
            return page.number

        def extended(page: model, dpi: int = 300) -> int:
            return page.number

        child = app.queue("jobs").task(name="child")(extended if has_parameter else plain)

        @app.queue("jobs").task
        async def parent(job: Job) -> list[int]:
            numbers = await job.gather("all", [child.prepare(model(number=1))])
            await job.wait_for("review", timeout="1d")
            return numbers

        return app, parent

    old, parent = release(Page, False)
    ref = parent.enqueue()
    lanemq.drain(old)
    ref.send("review")
    lanemq.drain(release(PageWithLanguage if change == "field" else Page, change == "parameter")[0])
    assert ref.result() == [1]


def test_the_error_of_a_job_does_not_show_the_value_of_a_step(lanemq, app):
    runs = []

    def old() -> str:
        return "secret"

    def new() -> int: ...

    @app.queue("jobs").task
    async def pay(job: Job) -> None:
        runs.append(1)
        await job.step("card", old if len(runs) == 1 else new)
        await job.sleep("nap", "1h")

    ref = pay.enqueue()
    lanemq.drain(app, skip_sleeps=True)
    assert "does not fit" in ref.status().error
    assert "secret" not in ref.status().error


def test_a_hook_of_a_plain_task_steps_and_waits(lanemq, app):
    calls = []

    @app.hook
    def approved(job):
        job.write("<")
        job.sync.step("charge", calls.append, 1)
        job.sync.wait_for("review", timeout="1d")
        yield

    @app.queue("jobs").task
    def work(job: Job) -> int:
        job.write("body")
        return 1

    ref = work.enqueue()
    lanemq.drain(app)
    ref.send("review")
    lanemq.drain(app)
    assert (ref.result(), calls, text_of(ref)) == (1, [1], "<body")


def test_a_hook_that_swallows_its_own_suspension_does_not_let_the_task_run(lanemq, app):
    calls = []

    @app.hook
    def approved(job):
        with contextlib.suppress(Suspended):
            job.sync.wait_for("review", timeout="1d")
        yield

    @app.queue("jobs").task
    def work() -> None:
        calls.append(1)

    ref = work.enqueue()
    lanemq.drain(app)
    assert (ref.status().state, calls) == ("delayed", [])


@pytest.mark.parametrize("call", ["step", "wait_for"])
def test_a_call_that_a_hook_cannot_await_is_not_skipped(lanemq, app, call):
    @app.hook
    def approved(job):
        job.step("charge", int) if call == "step" else job.wait_for("review", timeout="1d")
        yield

    @app.queue("jobs").task
    async def work() -> None: ...

    ref = work.enqueue()
    lanemq.drain(app)
    assert "a hook cannot await" in ref.status().error


def test_what_a_hook_writes_after_the_task_is_stored(lanemq, app):
    @app.hook
    def framed(job):
        job.write("<")
        yield
        job.write(">")

    @app.queue("jobs").task(retries=0)
    async def work(job: Job) -> None:
        job.write("body")

    ref = work.enqueue()
    lanemq.drain(app)
    assert text_of(ref) == "<body>"


def test_what_a_hook_writes_before_it_refuses_a_job_is_stored(lanemq, app):
    @app.hook
    def refusing(job):
        job.write("no ")
        job.sync.step("check", int)
        job.write("credit")
        raise RuntimeError("no credit")
        yield

    @app.queue("jobs").task(retries=0)
    def work() -> None: ...

    ref = work.enqueue()
    lanemq.drain(app)
    assert text_of(ref) == "no credit"
