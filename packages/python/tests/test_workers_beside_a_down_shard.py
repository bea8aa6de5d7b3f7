"""Shard 0 loses its leader between a pop and its ack. The worker must go on with shard 1."""

import asyncio
import threading

import pytest
from servers import Broker, beside, until

from lanemq import App, Client, Push, Worker
from lanemq._transport.transport import Transport

# In a queue that is spread over both shards, as partitions and as lanes.
DOWN, UP = "b", "c"


@pytest.fixture
def url(own, tmp_path):
    return own(Broker(tmp_path, "--shards", 2)).url


def assert_goes_on(monkeypatch, worker, push, ran):
    has_begun, is_over, send = threading.Event(), threading.Event(), Transport.send

    async def held(transport, request):
        # Stands for the retries of `no_leader`.
        while request.path == "/api/v1/ack/batch" and request.shard == 0 and not is_over.is_set():
            has_begun.set()
            await asyncio.sleep(0.05)
        return await send(transport, request)

    def test():
        try:
            push(DOWN)
            until(has_begun.is_set)
            # Long polls from before the outage may still bring the first ones.
            for count in range(12):
                push(UP)
                until(lambda count=count: ran.count(UP) > count, lambda: "a message of shard 1 has not run")
        finally:
            is_over.set()

    monkeypatch.setattr(Transport, "send", held)
    beside([worker], test)


def test_a_consumer_of_large_batches_goes_on(url, monkeypatch):
    client, ran = Client(url), []
    client.configure("q", spread=True)
    consumer = client.consume("q", lambda batch: ran.extend(each.data for each in batch), batch=2000)

    def push(name):
        client.push_many(Push("q", name, partition=name) for _ in range(1001 if name == DOWN else 1))

    assert_goes_on(monkeypatch, consumer, push, ran)


def test_a_worker_with_strict_order_goes_on(url, monkeypatch):
    app, ran = App(url), []
    for name in "ab":
        Client(url).configure(name, spread=True)

    @app.queue("a").task
    async def work(name: str) -> None:
        ran.append(name)

    @app.queue("b").task
    async def other() -> None:
        pass

    assert_goes_on(monkeypatch, Worker(app, strict_order=True), lambda name: work.using(lane=name).enqueue(name), ran)
