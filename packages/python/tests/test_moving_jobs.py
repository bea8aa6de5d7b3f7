"""Moving and withdrawing a job that has not started, as in `moving-jobs.test.ts`."""

from datetime import UTC, datetime, timedelta

import pytest

from lanemq import Job, JobFailed, LaneError


def test_only_a_job_that_has_not_started_is_moved_or_withdrawn(lanemq, app):
    @app.queue("mail").task
    async def send(job: Job, waits: bool = False) -> None:
        if waits:
            await job.wait_for("go", timeout="1h")

    later, sooner, withdrawn = send.enqueue(), send.using(delay="1h").enqueue(), send.enqueue()
    waiting = send.enqueue(waits=True)
    assert later.reschedule(datetime.now(UTC) + timedelta(hours=1))
    assert sooner.reschedule(0)
    assert withdrawn.cancel(unless_started=True)
    with pytest.raises(LaneError, match="expires before"):
        send.using(delay="1m", expires="1h").enqueue().reschedule("2h")
    with pytest.raises(ValueError, match="time zone"):
        later.reschedule(datetime(2030, 1, 1))
    lanemq.drain(app)
    for ref in (sooner, withdrawn, waiting):
        assert (ref.cancel(unless_started=True), ref.reschedule("1h")) == (False, False)
    phases = [ref.status().phase for ref in (later, sooner, withdrawn, waiting)]
    assert phases == ["delayed", "succeeded", "cancelled", "waiting"]


def test_a_status_has_the_arguments_and_the_lane(lanemq, app):
    @app.queue("mail").task(retries=0)
    def send(to: str) -> None:
        raise LookupError(to)

    ref = send.using(account="a:b", lane="inbox:7").enqueue("zoë")
    updates = iter(ref.updates())
    seen = [next(updates)]
    lanemq.drain(app)
    with pytest.raises(JobFailed) as failed:
        ref.result(60)
    seen += [*updates, failed.value.status, *app.queue("mail").jobs()]
    assert [(each.args, each.lane) for each in seen] == [({"to": "zoë"}, "inbox:7")] * 4
    assert app.queue("mail").job("a:b", "none").status().args is None


def test_a_broker_without_the_route_is_named_as_too_old(lanemq):
    with pytest.raises(LaneError, match="upgrade"):
        lanemq.client.request("POST", "/api/v1/of-a-later-release")
