"""Pushes to a spread queue and consumes it. Prints how many requests the brokers forwarded in each round.

Rounds go on until one has none: first the client finds the leaders, and each thread of a broker registers the group.
"""

import asyncio
import itertools
import json
import re
import sys
import threading
from urllib.request import urlopen

from lanemq import Client, Push

URLS = sys.argv[1].split(",")
"""Of the leaders, by shard."""
QUEUE = sys.argv[2]
PARTITIONS = [f"account-{n}:ü" for n in range(60)]
ROUNDS_MAX = 20
ROUND_MESSAGES = 30


def forwarded() -> int:
    """A broker also counts what it passes to its own shard."""
    total = 0
    for own_shard, url in enumerate(URLS):
        page = urlopen(f"{url}/metrics/prometheus").read().decode()
        samples = re.findall(r'^lanemq_cluster_forwarded_total\S+shard="(\d+)"\S+ (\d+)', page, re.MULTILINE)
        total += sum(int(count) for shard, count in samples if int(shard) != own_shard)
    return total


def increases(totals: list[int]) -> list[int]:
    return [after - before for before, after in itertools.pairwise(totals)]


def is_over(totals: list[int], rounds_max: int = ROUNDS_MAX) -> bool:
    return len(totals) > rounds_max or 0 in increases(totals)


def push_rounds(push, rounds_max: int = ROUNDS_MAX) -> list[int]:
    totals = [forwarded()]
    while not is_over(totals, rounds_max):
        for partition in PARTITIONS[:12]:
            push(QUEUE, 0, partition=partition)
        totals.append(forwarded())
    return increases(totals)


async def consume_rounds(group: str, *, is_async: bool) -> list[int]:
    """Every shard keeps a backlog, because a pop goes on from an empty one."""
    totals, seen, lock, is_done = [], [], threading.Lock(), threading.Event()

    def handle(messages):
        with lock:
            if len(seen) % ROUND_MESSAGES == 0 and not is_over(totals):
                totals.append(forwarded())
            seen.append(messages)
            if is_over(totals):
                is_done.set()

    async def ahandle(messages):
        handle(messages)

    handler = ahandle if is_async else handle
    async with Client(URLS).consume(QUEUE, handler, group=group, subscription_mode="all", batch=1, concurrency=6):
        await asyncio.to_thread(is_done.wait)
    return increases(totals)


Client(URLS).push_many(Push(QUEUE, n, partition=partition) for n in range(20) for partition in PARTITIONS)
with asyncio.Runner() as runner:
    client = Client(URLS)
    results = {
        "one address": push_rounds(Client(URLS[0]).push, 2),
        "push": push_rounds(Client(URLS).push),
        "apush": push_rounds(lambda *arguments, **options: runner.run(client.apush(*arguments, **options))),
        "threads": runner.run(consume_rounds("threads", is_async=False)),
        "coroutines": runner.run(consume_rounds("coroutines", is_async=True)),
    }
print(json.dumps(results))
