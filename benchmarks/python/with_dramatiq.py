import dramatiq
from dramatiq.brokers.redis import RedisBroker
from workload import JOBS, URL, work

dramatiq.set_broker(RedisBroker(url=URL))


@dramatiq.actor
def job(number: int) -> None:
    work()


if __name__ == "__main__":
    for number in range(JOBS):
        job.send(number)
