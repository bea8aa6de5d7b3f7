"""A Django site whose view enqueues between two queries. Loading it enqueues too, before a server forks."""

import threading

import django
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import JsonResponse
from django.urls import path

import lanemq

settings.configure(
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
)
django.setup()
app = lanemq.App()


@app.queue("web").task
def double(n: int) -> int:
    return 2 * n


def query() -> None:
    with connection.cursor() as cursor:
        cursor.execute("select 1")


def respond(job) -> JsonResponse:
    threads = [thread.name for thread in threading.enumerate() if thread.name.startswith("lanemq")]
    return JsonResponse({"id": job.id, "threads": threads})


def enqueue(request, n):
    query()
    job = double.enqueue(n)
    query()
    return respond(job)


async def aenqueue(request, n):
    return respond(await double.aenqueue(n))


def wait(request, n):
    job = double.enqueue(n)
    app.client.put("web", "waiting", True, ttl=None)
    return JsonResponse({"result": job.result(60)})


urlpatterns = [path(f"{view.__name__}/<int:n>", view) for view in (enqueue, aenqueue, wait)]
wsgi, asgi = get_wsgi_application(), get_asgi_application()
app.client.incr("web", "loads", ttl=None)
