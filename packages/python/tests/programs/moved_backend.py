"""A Django task that is enqueued through another backend than its own. Run it with `enqueue` or `work`."""

import sys

import django
from django.conf import settings
from django.tasks import task

from lanemq import DeadLetter, Worker

BACKEND = "lanemq.django.Backend"
settings.configure(
    TASKS={
        "default": {"BACKEND": BACKEND},
        "bulk": {"BACKEND": BACKEND, "QUEUES": ["bulk"], "OPTIONS": {"imports": ["__main__"]}},
    }
)
django.setup()


@task
def send(to):
    if not to:
        raise DeadLetter("no address")
    return to


if sys.argv[1] == "enqueue":
    moved = send.using(backend="bulk", queue_name="bulk")
    sys.stdout.write(moved.job(moved.enqueue("").id).id)
else:
    from lanemq.django import worker_app

    Worker(worker_app("bulk")).run()
