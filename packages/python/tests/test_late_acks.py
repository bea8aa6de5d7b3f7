"""Acks that do not arrive: those of one shard must not stop a worker, and those of all shards must."""

import asyncio
import threading
import time

import pytest
from servers import Broker, beside, until

from lanemq import App, Client, Push, Worker
from lanemq._transport.transport import Transport

# In a queue that is spread over both shards.
DOWN, UP = "b", "c"


@pytest.fixture
def url(own, tmp_path):
    return own(Broker(tmp_path, "--shards", 2)).url


def hold_acks(monkeypatch, shards):
    has_begun, is_over, send = threading.Event(), threading.Event(), Transport.send

    async def held(transport, request):
        # Stands for the retries of `no_leader`.
        while request.path == "/api/v1/ack/batch" and request.shard in shards and not is_over.is_set():
            has_begun.set()
            await asyncio.sleep(0.05)
        return await send(transport, request)

    monkeypatch.setattr(Transport, "send", held)
    return has_begun, is_over


@pytest.mark.parametrize("priority", [0, 1])
def test_a_worker_with_priorities_goes_on(url, monkeypatch, priority):
    app, ran = App(url), []
    Client(url).configure("q", spread=True)

    @app.queue("q").task
    async def work(name: str) -> None:
        await asyncio.sleep(0.1)
        ran.append(name)

    has_begun, is_over = hold_acks(monkeypatch, {0})

    def test():
        try:
            work.using(lane=DOWN, priority=priority).enqueue(DOWN)
            until(has_begun.is_set)
            for count in range(4):
                work.using(lane=UP).enqueue(UP)
                until(lambda count=count: ran.count(UP) > count, lambda: "a job of shard 1 has not run")
        finally:
            is_over.set()

    beside([Worker(app, concurrency=1)], test)


@pytest.mark.parametrize("spread", [False, True])
def test_a_consumer_stops_popping_when_no_ack_arrives(url, monkeypatch, spread):
    client, ran = Client(url), []
    client.configure("q", spread=spread)
    client.push_many(Push("q", n, partition=str(n)) for n in range(3000))

    async def handle(message):
        ran.append(message.data)

    has_begun, is_over = hold_acks(monkeypatch, {0, 1})

    def test():
        try:
            until(has_begun.is_set)
            count = -1
            while count < len(ran):
                count = len(ran)
                time.sleep(3)
            assert count < 3000
        finally:
            is_over.set()

    beside([client.consume("q", handle, concurrency=50, subscription_mode="all")], test)
