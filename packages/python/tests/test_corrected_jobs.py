"""An operator corrects the arguments of a failed job, as in `corrected-jobs.extended.test.ts`."""

import contextlib
import json
import subprocess
import sys

import pytest
from servers import PROGRAMS, Process, cli

from lanemq import DeadLetter, JobFailed, Unique


def correct(job_id, **args):
    return json.loads(cli("jobs", "retry", job_id, "--args", json.dumps(args), "--yes"))["id"]


@pytest.mark.parametrize("place", [{"lane": "{order}:{part}"}, {"unique": Unique("{order}")}])
def test_a_corrected_job_does_not_run_in_the_account_or_lane_of_its_old_arguments(lanemq, app, place):
    @app.queue("mail").task(account="{customer[id]}", **place)
    def send(customer: dict[str, str], order: int, to: str = "", part: int = 1) -> str:
        if not to:
            raise DeadLetter("no address")
        return to

    def rerun(ref, **change):
        lanemq.drain(app)
        new_id = correct(ref.id, **{"customer": {"id": "a:50%"}, "order": 7, "to": "kim", **change})
        lanemq.drain(app)
        return send.job(new_id)

    ref = send.enqueue({"id": "a:50%"}, 7)
    for error, change in {
        "they belong to another account": {"customer": {"id": "b"}},
        "another lane" if "lane" in place else "another key": {"order": 8},
        "finds no account, lane or key": {"customer": {}},
    }.items():
        ref = rerun(ref, **change)
        with pytest.raises(JobFailed, match=error):
            ref.result()
    assert rerun(ref).result() == "kim"


def test_a_django_job_that_was_moved_to_another_backend_can_be_corrected(lanemq, app):
    program = [sys.executable, PROGRAMS / "moved_backend.py"]
    app.queue("bulk")
    job_id = subprocess.check_output([*program, "enqueue"], text=True)
    with contextlib.closing(Process([*program, "work"])):
        with pytest.raises(JobFailed, match="no address"):
            app.job(job_id).result(timeout=30)
        assert app.job(correct(job_id, args=["kim"], kwargs={})).result(timeout=30) == "kim"
