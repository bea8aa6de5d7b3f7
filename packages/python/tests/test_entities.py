"""Ordered streams. The table of scenarios is also played against the TypeScript SDK."""

import asyncio
import json
import threading
import uuid
from datetime import UTC, datetime, timedelta

import pytest
from servers import ROOT, Broker, beside, until

from lanemq import Client, DeadLetter, Entity, LaneError, Namespace, Push
from lanemq._client.leases import Lease

SCENARIOS = json.loads((ROOT / "tests/entities/scenarios.json").read_text())


class Calls:
    """By the first field of a step."""

    def __init__(self, client):
        self.client, self.last, self.since = client, None, None

    def configure(self, step):
        self.client.configure("q", **step["configure"])

    def delete(self, _):
        self.client.request("DELETE", "/api/v1/resources/queues/q/partitions/a")

    def truncate(self, step):
        return self.client.truncate("q", "a", before=step["truncate"])

    def seek(self, step):
        self.client.seek("q", step["seek"]["group"], step["seek"]["offset"], partition="a")

    def commit(self, step):
        push = Push("q", step["commit"][0], partition="a", expected_offset=step["expectedOffset"])
        self.client.transaction().push(push).commit()

    def push(self, step):
        pushes = [Push("q", data, partition="a") for data in step["push"]]
        return [each.offset for each in self.client.push_many(pushes, expected_offset=step.get("expectedOffset"))]

    def fetch(self, step):
        options = {"after": {"a": self.last}} if "after" in step["fetch"] else step["fetch"]
        read = self.client.fetch("q", "a", **options)["a"]
        self.last = read.records[-1] if read.records else self.last
        data = [each.data for each in read.records]
        return {"data": data, "nextOffset": read.next_offset, "restarted": read.restarted}

    def missed(self, step):
        told = []
        read = self.client.fetch("q", "a", offsets={"a": step["missed"]}, on_missed=lambda *facts: told.extend(facts))
        return told + [each.data for each in read["a"].records]

    def changedSince(self, _):
        changes = self.client.changed_since("q", self.since)
        self.since = changes.safe_time
        return {"partitions": changes.partitions, "reset": changes.reset}

    def key(self, step):
        namespace = Namespace("totals", "q", "a")
        if "put" in step:
            self.client.put(namespace, step["key"], step["put"], ttl=None)
        entry = self.client.get(namespace, step["key"])
        return entry and entry.value

    def follow(self, step):
        records = iter(self.client.follow("q", "a", start=step["follow"]))
        return [next(records).data for _ in range(step["count"])]

    def consume(self, step):
        options, batches = dict(step["consume"]), []
        bad, last = options.pop("failsOn", None), options.pop("until")

        def handle(messages):
            data = [each.data for each in messages]
            if bad in data:
                raise ValueError("bad")
            batches.append(data)

        consumer = self.client.consume("q", handle, subscription_mode="all", **options)
        beside([consumer], lambda: until(lambda: batches and last in batches[-1], lambda: batches))
        return batches


@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario(lanemq, name):
    calls = Calls(lanemq.client)
    for step in SCENARIOS[name]:
        try:
            given = getattr(calls, next(iter(step)))(step)
        except LaneError as error:
            given = error.code if error.next_offset is None else f"{error.code} {error.next_offset}"
        assert given == step["gives"], step


def test_an_append_is_a_duplicate_only_of_itself(lanemq):
    def append(offset, *events):
        pushes = [Push("q", data, partition="a", key=key) for data, key in events]
        return [each.is_duplicate for each in lanemq.client.push_many(pushes, expected_offset=offset)]

    assert append(0, ("opened", "w-0")) == [False]
    with pytest.raises(LaneError) as lost:
        append(0, ("rival", "w-0"))
    assert lost.value.code == "offset_conflict"
    assert append(0, ("opened", "w-0")) == [True]
    assert append(1, ("opened", "w-0"), ("snapshot", None)) == [True, True]
    with pytest.raises(ValueError, match="expected_offset needs a push"):
        append(77)


def test_a_group_that_a_seek_has_created_needs_no_start(lanemq):
    client, seen = lanemq.client, []
    client.push("q", "old", partition="a")
    client.seek("q", "g", "beginning")
    client.push("q", "new", partition="b")
    consumer = client.consume("q", lambda message: seen.append(message.data), group="g")
    beside([consumer], lambda: until(lambda: len(seen) == 2, lambda: seen))


def test_a_schedule_does_not_replace_that_of_another_partition(lanemq):
    lanemq.client.schedule("q", "report", 1, cron="0 9 * * *", partition="anna")
    with pytest.raises(LaneError, match="another partition"):
        lanemq.client.schedule("q", "report", 2, cron="0 9 * * *", partition="ben")


def test_fetch_reads_many_and_large_partitions_whole(lanemq):
    client = lanemq.client
    names = [f"p{n}" for n in range(1200)]
    client.push_many([Push("q", name, partition=name) for name in names])
    client.push_many([Push("q", "x" * 3_000_000, partition="large") for _ in range(4)])
    read = client.fetch("q", ["large", *names])
    assert [len(each.data) for each in read.pop("large").records] == [3_000_000] * 4
    assert [each.records[0].data for each in read.values()] == names
    assert client.changed_since("q").partitions == [*names, "large"]


def test_a_partition_that_is_no_string_is_named_in_the_error(lanemq):
    name = uuid.uuid4()
    for call in (lambda: lanemq.client.fetch("q", name), lambda: lanemq.client.push("q", 1, partition=name)):
        with pytest.raises(ValueError, match="must be non-empty strings, got UUID"):
            call()


def test_follow_waits_for_new_records_and_reports_a_restart(lanemq):
    client, missed = lanemq.client, []
    client.push("q", "old", partition="a")

    async def main():
        records = aiter(client.follow("q", "a", start=1, on_missed=missed.append))
        waiting = asyncio.ensure_future(anext(records))
        await client.apush("q", "new", partition="a")
        assert (await waiting).data == "new"
        await client.arequest("DELETE", "/api/v1/resources/queues/q/partitions/a")
        await client.apush_many([Push("q", n, partition="a") for n in range(3)])
        assert (await anext(records)).data == 0

    asyncio.run(main())
    assert missed == ["restarted"]


def test_a_batch_handler_stores_results_and_acks_in_order(lanemq):
    client, done = lanemq.client, threading.Event()

    def handle(messages):
        assert [each.offset for each in messages] == [0, 1, 2]
        assert abs(datetime.now(UTC) - messages[0].created_at) < timedelta(hours=1)
        with pytest.raises(ValueError, match="ack those too"):
            client.transaction().ack(messages[1]).commit()
        client.transaction().ack(messages[0], "own").commit()
        done.set()
        return ["ignored", "second", None]

    client.push_many([Push("q", n, partition="a", key=f"k{n}") for n in range(3)])
    beside([client.consume("q", handle, batch=10)], lambda: until(done.is_set))
    statuses = [client.status("q", "a", f"k{n}") for n in range(3)]
    assert [(each.state, each.result) for each in statuses] == [("completed", each) for each in ("own", "second", None)]


@pytest.mark.parametrize("keys", [["k0"], ["k0", "k1"]])
def test_a_batch_is_interrupted_only_once_all_its_messages_are_cancelled(lanemq, monkeypatch, keys):
    client, interrupted, renewals, renew = lanemq.client, [], [], Lease._renew

    async def counted(self, **options):
        renewals.append(await renew(self, **options))
        return renewals[-1]

    def handle(messages):
        for key in keys:
            client.cancel("q", "a", key)
        messages[0].progress(1)
        # The first may have been sent before the cancellation.
        seen = len(renewals)
        until(lambda: len(renewals) >= seen + 2)
        interrupted.append(messages[0].cancelled)

    monkeypatch.setattr(Lease, "_renew", counted)
    monkeypatch.setattr("lanemq._client.leases._RENEW_SECONDS_MAX", 0.1)
    client.push_many([Push("q", n, partition="a", key=f"k{n}") for n in range(2)])
    beside([client.consume("q", handle, batch=10)], lambda: until(lambda: interrupted))
    assert interrupted == [len(keys) == 2]


@pytest.mark.parametrize(("error", "count"), [(DeadLetter, 1000), (ValueError, 3)])
def test_a_batch_without_retries_is_dead_lettered_whole_in_one_run(lanemq, caplog, error, count):
    client, sizes = lanemq.client, []
    keys = [f"{n:0400}" for n in range(count)]

    def handle(messages):
        sizes.append(len(messages))
        raise error("hopeless " * 400)

    def last():
        return client.status("q", "a", keys[-1])

    client.request("POST", "/api/v1/configure", {"queue": "q", "options": {"retryLimit": 0}})
    client.push_many([Push("q", n, partition="a", key=key) for n, key in enumerate(keys)])
    beside([client.consume("q", handle, batch=count)], lambda: until(lambda: last().state == "dead"))
    assert sizes == [count]
    assert "hopeless" in last().error
    assert sum(record.exc_info is not None for record in caplog.records) == 1


@pytest.mark.parametrize(("limit", "sizes"), [("1MiB", [2500]), ("32KiB", range(30, 50, 3)), ("3KiB", [3])])
def test_no_message_of_a_dead_batch_runs_again_under_a_body_limit(tmp_path, own, limit, sizes):
    client, runs = Client(own(Broker(tmp_path / "data", "--max-body-bytes", limit)).url), []
    lanes = [str(size) for size in sizes for _ in range(size)]
    together = threading.Barrier(len(sizes))

    def handle(messages):
        runs.extend(each.data for each in messages)
        if messages[0].offset == 0:
            together.wait(30)
        raise DeadLetter("hopeless " * 400)

    def is_dead():
        return client.request("GET", "/api/v1/dlq?queue=q&limit=1")["total"] == len(lanes)

    client.push_many([Push("q", n, partition=lane, key=f"{n:0400}") for n, lane in enumerate(lanes)])
    beside([client.consume("q", handle, batch=max(sizes), concurrency=len(sizes))], lambda: until(is_dead))
    assert sorted(runs) == list(range(len(lanes)))


def test_a_failed_batch_returns_one_message_at_a_time(lanemq):
    client, runs = lanemq.client, []

    def handle(messages):
        runs.append([each.data for each in messages])
        if 1 in runs[-1]:
            raise ValueError("bad")

    def states():
        return [client.status("q", "a", f"k{n}").state for n in range(3)]

    client.request("POST", "/api/v1/configure", {"queue": "q", "options": {"retryLimit": 1, "retryDelay": 0}})
    client.push_many([Push("q", n, partition="a", key=f"k{n}") for n in range(3)])
    beside([client.consume("q", handle, batch=3)], lambda: until(lambda: states()[2] == "completed"))
    assert runs == [[0, 1, 2], [0], [1], [1], [2]]
    assert states() == ["completed", "dead", "completed"]


def test_a_filtered_consumer_can_start_before_its_producer(lanemq):
    client, seen = lanemq.client, []

    def produce():
        until(lambda: client.request("GET", "/api/v1/consumer-groups"))
        client.push_many([Push("q", {"total": total}) for total in (5, 500)])
        until(lambda: seen)

    beside([client.consume("q", lambda each: seen.append(each.data), group="g", where="data.total > 100")], produce)
    assert seen == [{"total": 500}]


def test_a_condition_is_refused_where_it_could_not_hold(lanemq):
    client = lanemq.client
    with pytest.raises(ValueError, match="one partition"):
        client.push_many([Push("q", 1, partition=name) for name in "ab"], expected_offset=0)
    for offset in (-1, 0.0, True, "0"):
        with pytest.raises(ValueError, match="non-negative integer"):
            client.push("q", 1, expected_offset=offset)
    assert client.changed_since("q").partitions == []


def event_lists(client, **options):
    """Its `evolve` changes the state that it gets."""
    return client.entities("q", initial=[], evolve=lambda events, event: events.append(event) or events, **options)


def test_a_cached_command_takes_one_request_and_a_stale_one_decides_again(lanemq, monkeypatch):
    client = Client()
    client.configure("q", kind="history")
    mine, other = event_lists(client, cache_size=1), event_lists(Client())
    mine.execute("a", lambda _: [0]).state.append("changed by the caller")
    paths, send = [], client._transport.send
    monkeypatch.setattr(client._transport, "send", lambda request: paths.append(request.path) or send(request))
    assert mine.execute("a", lambda events: [len(events), (2,)]) == Entity([0, 1, [2]], 3)
    assert paths == ["/api/v1/push"]
    other.execute("a", lambda _: [3])
    assert asyncio.run(mine.aexecute("a", lambda events: [len(events)])).state == [0, 1, [2], 3, 4]
    mine.load("b")
    assert list(mine._cache) == ["b"]
    with pytest.raises(LaneError, match="is a history"):
        client.push("q", 1, delay=60)


def test_a_refusal_is_checked_against_the_stored_events(lanemq):
    mine, other = event_lists(Client()), event_lists(Client())
    mine.load("a")
    other.execute("a", lambda _: ["opened"])
    assert mine.execute("a", lambda events: [events[0]]).next_offset == 2
    other.execute("a", lambda _: ["closed"])
    assert mine.execute("a", lambda events: ["seen"] if "closed" in events else None).next_offset == 4
    with pytest.raises(IndexError):
        mine.execute("a", lambda events: [events[9]], key="new")
    with pytest.raises(TypeError, match="a list of events"):
        mine.execute("a", lambda _: {"type": "opened"})


def test_a_repeated_command_is_a_duplicate_whatever_it_decides(lanemq):
    entities = event_lists(Client())
    assert entities.execute("a", lambda _: [1, 2], key="command") == Entity([1, 2], 2)
    for decide in (lambda _: [3, 4], lambda _: [], lambda events: [events[9]]):
        assert entities.execute("a", decide, key="command") == Entity([1, 2], 2, is_duplicate=True)


@pytest.mark.parametrize("is_command", [True, False])
def test_no_state_outlives_a_truncation_or_a_deletion(lanemq, is_command):
    client = Client()
    entities = event_lists(client)

    def current():
        if is_command:
            return entities.execute("a", lambda events: [len(events)]).state[:-1]
        return entities.load("a").state

    entities.execute("a", lambda _: ["old", "kept"])
    client.truncate("q", "a", before=1)
    assert current() == ["kept"]
    count = entities.load("a").next_offset
    client.request("DELETE", "/api/v1/resources/queues/q")
    client.push_many([Push("q", "new", partition="a") for _ in range(count)])
    client.truncate("q", "a", before=1)
    assert current() == ["new"] * (count - 1)


def test_a_state_that_a_copy_would_change_is_not_cached(lanemq):
    missing, closed = object(), object()
    with pytest.raises(TypeError, match="pass a function"):
        Client().entities("q", initial=missing, evolve=max)
    entities = Client().entities("q", initial=lambda: missing, evolve=lambda *_: closed)
    entities.execute("a", lambda state: ["closed"] if state is missing else [])
    assert entities.load("a").state is closed


def test_no_state_lacks_an_event_that_a_repair_has_lost(lanemq):
    client = Client()
    client.push("q", 0, partition="a")
    # This is how a repair leaves it.
    client.push("q", 0, partition="a", key="lost")
    assert client.cancel("q", "a", "lost")
    with pytest.raises(LaneError, match="lost its event at offset 1"):
        event_lists(client).load("a")
    with pytest.raises(LaneError, match="lost its event at offset 1"):
        event_lists(client).execute("a", lambda _: ["new"])


def test_an_async_evolve_or_initial_is_refused(lanemq):
    async def late(*_):
        return 0

    for options in ({"initial": 0, "evolve": late}, {"initial": late, "evolve": lambda _, event: event}):
        with pytest.raises(TypeError, match="cannot be async"):
            Client().entities("q", **options).execute("a", lambda _: [1])
    assert Client().entities("q", initial=0, evolve=max).load("a").next_offset == 0


def test_every_read_awaits_an_async_on_missed(lanemq):
    client, told = lanemq.client, []
    client.configure("q", retentionEnabled=True, retentionSeconds=1)
    client.push("q", "unread", partition="a")
    until(lambda: client.fetch("q", "a")["a"].log_start_offset == 1)
    client.configure("q", retentionEnabled=True, retentionSeconds=3600)
    client.push("q", "kept", partition="a")

    async def note(fact, *_):
        await asyncio.sleep(0)
        told.append(fact)

    async def main():
        await client.afetch("q", "a", offsets={"a": 0}, on_missed=note)
        await anext(aiter(client.follow("q", "a", start=0, on_missed=note)))
        await anext(aiter(client.feed("q", start="1", on_missed=note)))

    asyncio.run(main())
    assert told == ["removed", "removed", ["q"]]
