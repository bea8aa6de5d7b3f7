import lanemq
from workload import JOBS, URL, awork

app = lanemq.App(URL)


@app.queue("jobs").task
async def job(number: int) -> None:
    await awork()


if __name__ == "__main__":
    for number in range(JOBS):
        job.enqueue(number)
