"""`job.gather`."""

import asyncio
from typing import TypedDict

import pytest
from servers import Broker, beside, until

from lanemq import App, ChildrenFailed, DeadLetter, Job, LaneError, Limits, Worker
from lanemq._steps.job_log import log_route
from lanemq._steps.parents import Parents
from lanemq._transport.transport import Transport


class Groups(TypedDict):
    a: set[int]
    b: list[int]


def checkpoints(ref):
    page = ref._client.request("GET", f"{log_route(*ref._address[:3])}?kind=checkpoint")
    return {entry["name"]: entry["value"] for entry in page["entries"]}


def children(app, ref):
    listed = checkpoints(ref)["enqueued:all"]["children"]
    return [app.queue(queue).job(partition, key) for queue, partition, key in listed]


def declare_parent(app, prepare, **options):
    @app.queue("parents").task
    async def parent(job: Job) -> list:
        outcomes = await job.gather("all", prepare(), return_outcomes=True, **options)
        return [each.result if each.succeeded else each.outcome for each in outcomes]

    return parent


@pytest.fixture(autouse=True)
def _without_timers(monkeypatch):
    """On a slow machine, they would wake a parent early, or drop its children's events."""
    monkeypatch.setattr("lanemq._steps.gather._POLL_SECONDS_MIN", 300)
    monkeypatch.setattr("lanemq._steps.parents._EVENTS_SECONDS", 60)


@pytest.fixture
def absent(app):
    """A task that no worker of the app runs."""

    @app.queue("elsewhere").declare
    def absent(n: int) -> int: ...

    return absent


def test_a_large_gather_lists_all_its_children_in_ranges(app, absent):
    def prepare():
        return [absent.prepare(n) for n in range(55)] + [absent.using(lane="shared").prepare(n) for n in range(5)]

    ref = declare_parent(app, prepare).enqueue()
    beside([Worker(app)], lambda: until(lambda: "enqueued:all" in checkpoints(ref)))
    log = checkpoints(ref)
    gather_id = log["gather:all"]["id"]
    first, second = log[f"listed:{gather_id}:0:2"]
    assert first == [0, 55, *log["enqueued:all"]["children"][0]]
    assert second == [55, 5, "elsewhere", prepare()[55].partition, f"{gather_id}-55"]


def test_a_parent_raises_once_all_have_ended_and_goes_on_after_a_redrive(lanemq, app):
    queue, seen, broken = app.queue("jobs"), [], {1, 2}

    @queue.task
    def child(n: int) -> int | None:
        if n == 1 and n in broken:
            raise DeadLetter("page 1 is torn")
        return "not a number" if n == 9 else n or None

    @queue.task
    async def parent(job: Job, numbers: list[int]) -> list[int | None]:
        assert await job.gather("none", []) == []
        try:
            return await job.gather("all", (child.prepare(n) for n in numbers))
        except ChildrenFailed as error:
            seen.append(error.outcomes)
            raise

    ref = parent.enqueue([0, 1, 2])
    assert "1 of 3 children of gather 'all' did not succeed (failed: " in lanemq.drain(app).errors[-1]
    [outcomes] = seen
    assert [(each.succeeded, each.outcome, each.result) for each in outcomes] == [
        (True, "succeeded", None),
        (False, "failed", None),
        (True, "succeeded", 2),
    ]
    assert "page 1 is torn" in outcomes[1].error
    assert [each.id for each in outcomes] == [each.id for each in children(app, ref)]
    broken.clear()
    lanemq.client.request("POST", "/api/v1/dlq/redrive", {"queue": "jobs"})
    assert (lanemq.drain(app).completed, ref.result(0)) == (2, [None, 1, 2])

    parent.enqueue([9])
    lanemq.drain(app)
    assert (seen[-1][0].succeeded, seen[-1][0].outcome) == (False, "succeeded")
    assert "validation error" in seen[-1][0].error


def test_a_parent_learns_of_children_that_end_without_a_worker(lanemq, app, absent, monkeypatch):
    monkeypatch.setattr("lanemq._steps.gather._POLL_SECONDS_MIN", 0.1)
    client = lanemq.client

    def declare(queue, **options):
        client.configure(queue, **options)
        return app.queue(queue).declare(name="child")(lambda: None)

    expiring, crashing, foreign = declare("expiring", ttl=1), declare("crashing", maxDeliveries=1), declare("foreign")
    jobs = [absent.prepare(0), absent.prepare(1), expiring.prepare(), crashing.prepare(), foreign.prepare()]
    ref = declare_parent(app, lambda: jobs).enqueue()
    lanemq.drain(app)
    cancelled, erased, _, crashed, _ = children(app, ref)
    cancelled.cancel()
    client.request("DELETE", f"/api/v1/resources/queues/elsewhere/partitions/{erased._address.partition}")
    client.request("GET", "/api/v1/pop/queue/crashing?leaseSeconds=1")

    def test():
        until(lambda: client.request("GET", "/api/v1/pop/queue/crashing") or crashed.status().final)
        # The broker applies a ttl when a group pops.
        assert client.request("GET", "/api/v1/pop/queue/expiring") is None
        ref.result(60)

    # A consumer that knows nothing of parents sends no event.
    beside([Worker(app), client.consume("foreign", lambda _: 4)], test)
    assert ref.result(0) == ["cancelled", "unknown", "expired", "failed", 4]


def test_a_result_outlives_its_child(lanemq, app, absent):
    @app.queue("jobs").task
    def child() -> int:
        return 7

    ref = declare_parent(app, lambda: [child.prepare(), absent.prepare(1)]).enqueue()

    def forget():
        first, second = children(app, until(lambda: ref.status().state == "delayed" and ref))
        first.result(60)
        lanemq.client.request("DELETE", f"/api/v1/resources/queues/jobs/partitions/{first._address.partition}")
        assert first.status().state == "unknown"
        second.cancel()

    beside([Worker(app)], forget)
    lanemq.client.request(
        "POST", f"/api/v1/consumer-groups/__QUEUE_MODE__/queues/parents/partitions/{ref._address.partition}/try-now"
    )
    lanemq.drain(app)
    assert ref.result(0) == [7, "cancelled"]


def test_parents_that_fill_every_limit_leave_room_for_their_children(lanemq, app):
    queue = app.queue("jobs", limits=Limits(backlog=3), per_account=Limits(concurrency=1, backlog=3))

    @queue.task(account="acme")
    async def tree(job: Job, depth: int) -> int:
        return sum(await job.gather("all", [tree.prepare(depth - 1)] * 2)) if depth else 1

    lanemq.drain(app)
    refs = [tree.enqueue(2) for _ in range(3)]
    assert beside([Worker(app, concurrency=1)], lambda: [ref.result(60) for ref in refs]) == [4] * 3


def test_a_job_cannot_wait_for_its_own_lane_or_an_ancestors(lanemq, app):
    @app.queue("jobs").task(lane="{lanes[0]}")
    async def chain(job: Job, lanes: str, awaited: str = "") -> None:
        if len(lanes) > 1:
            await job.gather("all", [chain.prepare(lanes[1:], awaited)])
        elif awaited:
            await app.job(awaited).aresult()

    finished, behind = chain.enqueue("e"), chain.prepare("g")
    refs = [chain.enqueue("aa"), chain.enqueue("bcb"), chain.enqueue("ef", finished.id)]
    refs += app.enqueue_many([chain.prepare("gh", behind.ref.id), behind])
    assert lanemq.drain(app).retried == 0
    for ref in refs[:2]:
        assert "could never run" in ref.status().error
    assert refs[2].status().succeeded
    assert "cannot end first" in refs[3].status().error


@pytest.mark.parametrize("fails", [False, True])
def test_many_children_wake_their_parent_once(lanemq, app, fails):
    runs = []

    @app.queue("jobs").task
    async def child(n: int) -> int:
        if fails and n == 7:
            raise DeadLetter
        return n

    ref = declare_parent(app, lambda: runs.append(1) or map(child.prepare, range(1100))).enqueue()
    results = beside([Worker(app, concurrency=50)], lambda: ref.result(60))
    assert (results, len(runs)) == (["failed" if fails and n == 7 else n for n in range(1100)], 2)


def test_a_parent_finds_the_results_without_events(lanemq, app, monkeypatch):
    monkeypatch.setattr(Parents, "_notify", lambda *_: asyncio.sleep(0))

    @app.queue("jobs").task
    def child(n: int) -> str:
        return str(n) * 60_000

    @app.queue("jobs").task
    async def parent(job: Job) -> str:
        texts = await job.gather("all", [child.prepare(n % 10) for n in range(20)])
        await job.sleep("nap", "1h")
        return "".join(text[-1] for text in texts)

    ref = parent.enqueue()
    lanemq.drain(app)
    for each in children(app, ref):
        lanemq.client.request("DELETE", f"/api/v1/resources/queues/jobs/partitions/{each._address.partition}")
    lanemq.drain(app, skip_sleeps=True)
    assert ref.result(0) == "0123456789" * 2


def test_a_parent_that_fails_halfway_enqueues_each_child_once(lanemq, app, monkeypatch):
    ran, pushes, send = [], [], Transport.send

    async def fail_once(self, request):
        if b"ignoreMaxSize" in (request.body or b""):
            pushes.append(request.body.count(b'"queue"'))
            if len(pushes) == 2:
                raise LaneError("refused", "forbidden", 403)
        return await send(self, request)

    monkeypatch.setattr(Transport, "send", fail_once)
    monkeypatch.setattr("lanemq._steps.gather._PUSHES_MAX", 2)

    @app.queue("jobs").task
    def child(n: int) -> int:
        ran.append(n)
        return n

    def prepare():
        return [child.prepare(0), child.using(key="own").prepare(1), child.using(lane="own").prepare(2)]

    ref = declare_parent(app, prepare).enqueue()
    assert lanemq.drain(app).retried == 1
    assert (ref.result(0), sorted(ran), pushes) == ([0, 1, 2], [0, 1, 2], [2, 1, 1])
    prefix = checkpoints(ref)["gather:all"]["id"]
    assert [each._address[1:3] for each in children(app, ref)] == [
        (f"_:{prefix}-0", f"{prefix}-0"),
        ("_:child:own", "child:own"),
        ("_:own", f"{prefix}-2"),
    ]


@pytest.mark.parametrize(
    ("first", "later", "is_same"),
    [
        ([[21, 3]], [[12]], False),
        ([[21, 3]], [[21], [21]], False),
        ([[21, 3]], [], False),
        ([[21, 3]], [[3, 21]], False),
        (["a,b,c,d"], ["a,c,b,d"], False),
        ([{"x": 1, "y": 2}], [{"y": 2, "x": 1}], True),
        # The members of a set come in another order in each process. Here 0 and 8 share a slot.
        ([{"a": {*range(0, 9, 8)}, "b": [1, 2]}], [{"a": {*range(8, -1, -8)}, "b": [1, 2]}], True),
        ([{"a": {0, 8}, "b": [1, 2]}], [{"a": {0, 8}, "b": [2, 1]}], False),
    ],
)
def test_other_children_in_a_later_run_are_refused(lanemq, app, first, later, is_same):
    runs = [later, first]

    @app.queue("jobs").task
    def child(pages: list[int] | str | dict[str, int] | Groups) -> None: ...

    declare_parent(app, lambda: map(child.prepare, runs.pop())).enqueue()
    errors = lanemq.drain(app).errors
    assert errors == [] if is_same else "other children" in errors[0]


def test_drain_waits_for_the_event_of_a_dead_child(lanemq, app, monkeypatch):
    send, seen = Parents._send, []

    async def late(*arguments):
        await asyncio.sleep(0.2)
        seen.append("event")
        await send(*arguments)

    monkeypatch.setattr(Parents, "_send", late)

    @app.queue("jobs").task
    def child() -> None:
        raise DeadLetter

    ref = declare_parent(app, lambda: seen.append("run") or [child.prepare()]).enqueue()
    lanemq.drain(app)
    assert (seen, ref.result(0)) == (["run", "event", "run"], ["failed"])


def test_a_child_that_acks_itself_gives_its_result(lanemq, app):
    @app.queue("jobs").task
    def child(job: Job) -> int:
        app.client.transaction().ack(job, 7).commit()
        return 0

    ref = declare_parent(app, lambda: [child.prepare()]).enqueue()
    lanemq.drain(app)
    assert ref.result(0) == [7]


def test_a_job_with_malformed_headers_runs(lanemq, app):
    app.queue("jobs").task(name="child")(lambda: None)
    for parent in ("[", "7", '["","",""]'):
        headers = {"lanemq-parent": parent, "lanemq-parent-event": "x"}
        lanemq.client.push("jobs", {"task": "child"}, headers=headers)
    assert lanemq.drain(app).completed == 3


def test_output_is_stored_in_parts_that_fit_a_low_body_limit(tmp_path, own):
    app = App(own(Broker(tmp_path / "data", "--max-body-bytes", "2KiB")).url)
    chunks = [str(n) * 100 for n in range(40)]

    async def draft(job):
        for chunk in chunks:
            job.write(chunk)
        if job.attempt == 1:
            raise ConnectionError

    @app.queue("docs").task(backoff=0.001)
    async def parent(job: Job) -> None:
        await job.step("draft", draft, job)

    ref = parent.enqueue()
    beside([Worker(app)], lambda: ref.result(60))
    assert [chunk for update in ref.output() for chunk in update.chunks] == chunks


def test_the_old_child_of_a_rewound_parent_does_not_run_again(app, monkeypatch):
    monkeypatch.setattr("lanemq._steps.parents._STATUS_CACHE_SECONDS", 60)
    runs = []

    @app.queue("parents").task
    async def child(job: Job) -> None:
        runs.append(job.id)

    ref = declare_parent(app, lambda: [child.prepare()]).enqueue()

    def rewind():
        ref.result()
        route = "/api/v1/consumer-groups/__QUEUE_MODE__/queues/parents/seek"
        app.client.request("POST", route, {"timestamp": "2000-01-01T00:00:00Z"})
        ref.result()

    beside([Worker(app)], rewind)
    assert len(runs) == len(set(runs)) == 2
