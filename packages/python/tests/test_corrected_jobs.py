"""An operator corrects the arguments of a failed job, as in `corrected-jobs.extended.test.ts`."""

import json

import pytest
from servers import cli

from lanemq import DeadLetter, JobFailed


def test_a_corrected_job_does_not_run_in_the_account_or_lane_of_its_old_arguments(lanemq, app):
    @app.queue("mail").task(account="{customer}", lane="{order}:{part}")
    def send(customer: str, order: int, to: str = "", part: int = 1) -> str:
        if not to:
            raise DeadLetter("no address")
        return to

    def correct(ref, **change):
        lanemq.drain(app)
        args = json.dumps({"customer": "a:50%", "order": 7, "to": "kim", **change})
        new = json.loads(cli("jobs", "retry", ref.id, "--args", args, "--yes"))
        lanemq.drain(app)
        return send.job(new["id"])

    ref = send.enqueue("a:50%", 7)
    for option, change in (("account", {"customer": "b"}), ("lane", {"order": 8})):
        ref = correct(ref, **change)
        with pytest.raises(JobFailed, match=f"they belong to another {option}"):
            ref.result()
    assert correct(ref).result() == "kim"
