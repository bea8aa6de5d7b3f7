"""An operator corrects the arguments of a failed job, as in `corrected-jobs.extended.test.ts`."""

import json

import pytest
from servers import cli

from lanemq import DeadLetter, JobFailed, Unique


@pytest.mark.parametrize("place", [{"lane": "{order}:{part}"}, {"unique": Unique("{order}")}])
def test_a_corrected_job_does_not_run_in_the_account_or_lane_of_its_old_arguments(lanemq, app, place):
    @app.queue("mail").task(account="{customer[id]}", **place)
    def send(customer: dict[str, str], order: int, to: str = "", part: int = 1) -> str:
        if not to:
            raise DeadLetter("no address")
        return to

    def correct(ref, **change):
        lanemq.drain(app)
        args = json.dumps({"customer": {"id": "a:50%"}, "order": 7, "to": "kim", **change})
        new = json.loads(cli("jobs", "retry", ref.id, "--args", args, "--yes"))
        lanemq.drain(app)
        return send.job(new["id"])

    ref = send.enqueue({"id": "a:50%"}, 7)
    for error, change in {
        "they belong to another account": {"customer": {"id": "b"}},
        "they belong to another lane": {"order": 8},
        "finds no account, lane or key": {"customer": {}},
    }.items():
        ref = correct(ref, **change)
        with pytest.raises(JobFailed, match=error):
            ref.result()
    assert correct(ref).result() == "kim"
