"""Jobs with each feature of the job format. It runs with the SDK of every release, so it uses only the API of 0.6.

Without arguments, it enqueues them and prints their IDs. With IDs, it runs those jobs and prints their results.
"""

import asyncio
import json
import sys
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import Enum
from uuid import UUID

import django
from django.conf import settings
from django.tasks import task
from pydantic import BaseModel, Field

from lanemq import App, Job, Worker
from lanemq.django import worker_app

app = App()
queue = app.queue("frozen")


class Plan(Enum):
    PRO = "pro"


class Invoice(BaseModel):
    total: Decimal = Field(alias="Total")
    due: datetime


@queue.task
def convert(id: UUID, blob: bytes, span: timedelta, invoice: Invoice, note: str = "none") -> tuple[str, bytes, Invoice]:
    return f"{id!r} {span!r} {note}", blob, invoice


@queue.task(name="billing.charge", account="{customer}", lane="{plan}-{order}")
async def charge(job: Job, customer: str, plan: Plan, order: int) -> list[str | None]:
    return [job.account, job.task, job.id, plan.name]


@queue.task
def ping() -> None:
    pass


settings.configure(TASKS={"default": {"BACKEND": "lanemq.django.Backend"}})
django.setup()


@task(account="{customer}")
def add(customer, a, b):
    return a + b


def enqueue() -> list[str]:
    invoice = Invoice(Total=Decimal("9.90"), due=datetime(2030, 1, 2, 3, 4, 5, tzinfo=UTC))
    jobs = [
        convert.using(key="a").enqueue(UUID(int=1), b"\xfb\xff", timedelta(seconds=90), invoice),
        *(charge.using(key="b").enqueue(customer, Plan.PRO, 7) for customer in ("zürich", "a:b%", "_")),
        ping.using(key="long" * 20).enqueue(),
    ]
    return [*(job.id for job in jobs), "django:" + add.enqueue("acme", 2, b=3).id]


async def result_of(job_id: str) -> object:
    if job_id.startswith("django:"):
        async with Worker(worker_app()):
            while not (result := await add.aget_result(job_id.removeprefix("django:"))).is_finished:
                await asyncio.sleep(0.02)
        return result.return_value
    return await app.job(job_id).aresult(60)


async def run(job_ids: list[str]) -> list[object]:
    async with Worker(app):
        return [await result_of(job_id) for job_id in job_ids]


if __name__ == "__main__":
    print(json.dumps(asyncio.run(run(sys.argv[1:])) if sys.argv[1:] else enqueue()))
