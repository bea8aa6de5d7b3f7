"""An operator corrects the arguments of a failed job, as in `corrected-jobs.extended.test.ts`."""

import contextlib
import subprocess
import sys

import pytest
from servers import PROGRAMS, Process, correct_job

from lanemq import DeadLetter, JobFailed, Unique


@pytest.mark.parametrize("place", [{"lane": "{order}:{part}"}, {"unique": Unique("{order}")}])
def test_a_corrected_job_does_not_run_in_the_account_or_lane_of_its_old_arguments(lanemq, app, place):
    @app.queue("mail").task(account="{customer[id]}", **place)
    def send(customer: dict[str, str], order: int, to: str = "", part: int = 1) -> str:
        if not to:
            raise DeadLetter("no address")
        return to

    def rerun(**change):
        args = {"customer": {"id": "a:50%"}, "order": 7, "to": "kim", **change}
        return correct_job(ref.id, args, lambda: lanemq.drain(app))

    ref = send.enqueue({"id": "a:50%"}, 7)
    lanemq.drain(app)
    for error, change in {
        "they belong to another account": {"customer": {"id": "b"}},
        "another lane" if "lane" in place else "another key": {"order": 8},
        "finds no account, lane or key": {"customer": {}},
    }.items():
        assert error in rerun(**change)
    assert send.job(rerun()).result() == "kim"


@pytest.mark.parametrize("is_async", [False, True])
def test_the_worker_confirms_a_correction_that_has_yet_to_succeed(lanemq, app, is_async):
    def send(order: int) -> None:
        raise DeadLetter(f"no address for {order}")

    async def asend(order: int) -> None:
        send(order)

    task = app.queue("mail").task(lane="orders")(asend if is_async else send)
    old = task.enqueue(7)
    lanemq.drain(app)
    new = task.job(correct_job(old.id, {"order": 8}, lambda: lanemq.drain(app)))
    with pytest.raises(JobFailed, match="no address for 8"):
        new.result()
    assert old.status().phase == "cancelled"


def test_a_django_job_that_was_moved_to_another_backend_can_be_corrected(lanemq, app):
    program = [sys.executable, PROGRAMS / "moved_backend.py"]
    app.queue("bulk")
    job_id = subprocess.check_output([*program, "enqueue"], text=True)
    with contextlib.closing(Process([*program, "work"])):
        with pytest.raises(JobFailed, match="no address"):
            app.job(job_id).result(timeout=30)
        new_id = correct_job(job_id, {"args": ["kim"], "kwargs": {}}, lambda: None)
        assert app.job(new_id).result(timeout=30) == "kim"
