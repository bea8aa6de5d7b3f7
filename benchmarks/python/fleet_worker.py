"""The Python form of application/fleet-worker.ts."""

import asyncio
import sys
import time

import lanemq

app = lanemq.App(f"http://127.0.0.1:{sys.argv[1]}")
latencies: list[int] = []


async def work(sent: int) -> None:
    latencies.append(time.monotonic_ns() // 1000 - sent)


async def main() -> None:
    for name in sys.argv[2].split(","):
        app.queue(name).task(name="work")(work)
    async with lanemq.Worker(app) as worker:
        while worker.problem == "it is starting":
            await asyncio.sleep(0.1)
        while await asyncio.to_thread(sys.stdin.readline):
            print(latencies, flush=True)
            latencies.clear()


asyncio.run(main())
