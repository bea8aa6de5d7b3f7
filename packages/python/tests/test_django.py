import contextlib
import sys
from datetime import timedelta

import django
import pytest
from servers import PROGRAMS, Process, until

needs_tasks = pytest.mark.skipif(django.VERSION < (6, 1), reason="Django 6.1 needs Python 3.12")


@pytest.fixture
def shop(database, lanemq, monkeypatch):
    monkeypatch.setenv("DATABASE_URL", database)
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "shop.settings")
    monkeypatch.syspath_prepend(PROGRAMS)
    django.setup()
    lanemq.relay(database)
    yield
    django.db.connections.close_all()


def test_a_job_belongs_to_the_atomic_block(shop, lanemq, app):
    from django.db import connection, transaction

    @app.queue("orders").task
    def echo(text: str) -> str:
        return text

    with transaction.atomic():
        kept = [echo.using(connection).enqueue("100%"), echo.using("default").enqueue("alias")]
        with contextlib.suppress(KeyError), transaction.atomic():
            echo.using(connection).enqueue("rolled back")
            raise KeyError
    assert lanemq.drain(app).completed == 2
    assert [job.result() for job in kept] == ["100%", "alias"]


@needs_tasks
def test_the_backend_runs_tasks_and_reports_their_results(shop, lanemq):
    from django.db import transaction
    from django.tasks import TaskResultStatus, default_task_backend
    from django.tasks.exceptions import TaskResultDoesNotExist
    from django.utils import timezone
    from shop import tasks

    from lanemq.django import worker_app

    with transaction.atomic():
        total = tasks.add.enqueue(2, b=3)
        assert tasks.add.get_result(total.id).status == TaskResultStatus.READY
    with transaction.atomic():
        tasks.add.enqueue(0, 0)
        transaction.set_rollback(True)
    loud = tasks.shout.using(queue_name="mail").enqueue("hi", "there")
    charged = tasks.charge.enqueue("a:b", order=7)
    failed = tasks.fail.enqueue()
    later = tasks.add.using(run_after=timezone.now() + timedelta(hours=1)).enqueue(1, 1)
    with pytest.raises(TypeError):
        tasks.add.enqueue(1)

    drained = lanemq.drain(worker_app())
    assert (drained.completed, drained.retried, drained.dead) == (3, 1, 1)
    for result in (loud, charged, failed, later):
        assert len(result.id) < 64
        result.refresh()
    total = default_task_backend.get_result(total.id)
    assert (total.return_value, total.args, total.kwargs, total.task.func) == (5, [2], {"b": 3}, tasks.add.func)
    assert (loud.return_value, tasks.shout.get_result(loud.id).task.queue_name) == ("HI THERE", "mail")
    assert charged.return_value == [charged.id, "a:b", "a%3Ab:7"]
    assert (failed.status, failed.errors[0].exception_class) == (TaskResultStatus.FAILED, KeyError)
    assert 'raise KeyError("sku")' in failed.errors[0].traceback
    assert later.status == TaskResultStatus.READY
    for unknown in ("nonsense", total.id[:8] + "0" * 32):
        with pytest.raises(TaskResultDoesNotExist):
            default_task_backend.get_result(unknown)


@needs_tasks
def test_the_worker_command_finds_the_tasks_of_installed_apps(shop, own):
    from shop import tasks

    result = tasks.add.enqueue(20, 22)
    worker = own(Process([sys.executable, "-m", "lanemq", "worker", "lanemq.django:app"], cwd=PROGRAMS))
    until(lambda: result.refresh() or result.is_finished, worker.output)
    assert result.return_value == 42


@needs_tasks
def test_a_process_that_has_not_imported_a_task_finds_its_result(shop, own):
    from shop import tasks

    program = "import django.tasks, sys; django.setup(); "
    program += "print(django.tasks.default_task_backend.get_result(sys.argv[1]).status)"
    reader = own(Process([sys.executable, "-c", program, tasks.add.enqueue(1, 2).id], cwd=PROGRAMS))
    assert (reader.wait(), reader.output()) == (0, "READY\n")


@needs_tasks
def test_return_values_follow_the_rules_of_django(shop, lanemq):
    from shop import tasks

    from lanemq.django import worker_app

    usable, unusable = tasks.encode.enqueue("text"), tasks.encode.enqueue("")
    lanemq.drain(worker_app())
    assert tasks.encode.get_result(usable.id).return_value == "text"
    unusable.refresh()
    assert unusable.status == "FAILED"
    assert "Unsupported type" in unusable.errors[0].traceback
