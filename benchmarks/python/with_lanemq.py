import lanemq
from workload import JOBS, URL, work

app = lanemq.App(URL)


@app.queue("jobs").task
def job(number: int) -> None:
    work()


if __name__ == "__main__":
    for number in range(JOBS):
        job.enqueue(number)
