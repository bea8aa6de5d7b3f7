import asyncio

from taskiq_redis import RedisStreamBroker
from workload import JOBS, URL, awork

# Taskiq's list broker has no acks, and loses the jobs of a worker that dies.
broker = RedisStreamBroker(URL)


@broker.task(task_name="job")
async def job(number: int) -> None:
    await awork()


async def enqueue() -> None:
    await broker.startup()
    for number in range(JOBS):
        await job.kiq(number)
    await broker.shutdown()


if __name__ == "__main__":
    asyncio.run(enqueue())
