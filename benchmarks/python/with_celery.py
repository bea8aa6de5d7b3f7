from celery import Celery
from workload import JOBS, URL, work

app = Celery(broker=URL)
app.conf.update(task_acks_late=True, task_ignore_result=True)


@app.task(name="job")
def job(number: int) -> None:
    work()


if __name__ == "__main__":
    for number in range(JOBS):
        job.delay(number)
