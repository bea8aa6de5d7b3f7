import asyncio
import contextlib
import subprocess
import sys
from datetime import timedelta

import django
import psycopg
import pytest
from asgiref.sync import sync_to_async
from servers import IS_SOAK, PROGRAMS, Process, beside, correct_job, until

from lanemq import Worker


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


def test_a_corrected_job_does_not_run_in_the_account_of_its_old_arguments(shop, lanemq):
    from shop import tasks

    from lanemq.django import worker_app

    app = worker_app()
    queue = app.queues[tasks.charge.queue_name]
    broken = {"task": tasks.charge.module_path, "args": {"args": 1}}
    app.client.push(queue.name, broken, partition="acme:7", key="broken")
    job_id = queue.job("acme:7", "broken").id
    lanemq.drain(app)

    def correct(customer):
        return correct_job(job_id, {"args": [customer], "kwargs": {"order": 7}}, lambda: lanemq.drain(app))

    assert "another account" in correct("globex")
    app.job(correct("acme")).result(timeout=30)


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
        rolled_back = tasks.add.enqueue(0, 0)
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
    for unknown in ("nonsense", total.id[:8] + "0" * 32, rolled_back.id):
        with pytest.raises(TaskResultDoesNotExist):
            default_task_backend.get_result(unknown)


@pytest.mark.parametrize(
    ("options", "retried"),
    # A worker of 0.7 sets the last limit for the task that has 25 retries.
    [({"retryDelay": 5}, 0), ({"retryLimit": 2}, 2), ({"retrySchedule": [1, 2, 3]}, 3), ({"retryLimit": 25}, 0)],
)
def test_a_task_without_retries_is_retried_only_by_the_policy_of_its_queue(shop, lanemq, monkeypatch, options, retried):
    from shop import tasks

    from lanemq.django import worker_app

    app = worker_app()
    queue = app.queue("default")
    monkeypatch.setattr(queue, "tasks", dict(queue.tasks))
    queue.task(name="persistent", retries=25)(lambda: None)
    lanemq.client.configure("default", **options)
    tasks.fail.enqueue()
    drained = lanemq.drain(app)
    assert (drained.retried, drained.dead) == (retried, 1)


def test_the_worker_command_finds_the_tasks_of_installed_apps(shop, own):
    from shop import tasks

    result = tasks.add.enqueue(20, 22)
    worker = own(Process([sys.executable, "-m", "lanemq", "worker", "lanemq.django:app"], cwd=PROGRAMS))
    until(lambda: result.refresh() or result.is_finished, worker.output)
    assert result.return_value == 42


def test_a_process_that_has_not_imported_a_task_finds_its_result(shop, own):
    from shop import tasks

    program = "import django.tasks, sys; django.setup(); "
    program += "print(django.tasks.default_task_backend.get_result(sys.argv[1]).status)"
    reader = own(Process([sys.executable, "-c", program, tasks.add.enqueue(1, 2).id], cwd=PROGRAMS))
    assert (reader.wait(), reader.output()) == (0, "READY\n")


def test_return_values_follow_the_rules_of_django(shop, lanemq):
    from shop import tasks

    from lanemq.django import worker_app

    usable, unusable = tasks.encode.enqueue("text"), tasks.encode.enqueue("")
    keyed = tasks.encode.enqueue("keys")
    lanemq.drain(worker_app())
    assert tasks.encode.get_result(usable.id).return_value == "text"
    unusable.refresh()
    assert unusable.status == "FAILED"
    assert "Unsupported type" in unusable.errors[0].traceback
    assert "a key that is no string" in tasks.encode.get_result(keyed.id).errors[0].traceback


@pytest.mark.parametrize("engine", ["postgresql", "sqlite"] if IS_SOAK else ["postgresql"])
def test_ordinary_tests_of_pytest_django_work_with_the_outbox(engine, _postgres, own, monkeypatch):
    monkeypatch.delenv("DATABASE_URL", raising=False)
    env = {"DJANGO_SETTINGS_MODULE": "library.settings"} | ({"DATABASE_URL": _postgres} if engine != "sqlite" else {})
    command = [sys.executable, "-m", "pytest", "-o", "addopts=", "-p", "no:cacheprovider", "library/checks.py"]
    tests = own(Process(command + ["-k", "data_of_the_test or failed_query"] * (engine == "sqlite"), env, cwd=PROGRAMS))
    assert tests.wait(900) == 0, tests.output()


def test_tasks_have_hard_time_limits_and_cron(lanemq, own):
    program = """if True:
        import sys, threading, time, lanemq, lanemq.django
        app = lanemq.django.worker_app("direct")
        from library import tasks

        def follow(result):
            while result.refresh() or not result.is_finished:
                time.sleep(0.05)
            print(result.status, [error.exception_class_path for error in result.errors], flush=True)

        def follow_both():
            follow(tasks.hang.enqueue())
            follow(tasks.tick.get_result(input()))

        threading.Thread(target=follow_both, daemon=True).start()
        lanemq.Worker(app, concurrency=2).run()
    """
    env = {"DJANGO_SETTINGS_MODULE": "library.settings"}
    worker = own(Process([sys.executable, "-c", program], env, cwd=PROGRAMS, stdin=subprocess.PIPE))
    worker.wait_for(r"FAILED \['builtins.TimeoutError'\]")
    result_id, pid = worker.wait_for(r"tick (\S+) (\d+)\n").groups()
    assert int(pid) != worker._process.pid
    with worker._process.stdin as stdin:
        stdin.write(f"{result_id}\n".encode())
    worker.wait_for(r"SUCCESSFUL \[\]")


def test_every_kind_of_task_outlasts_the_loss_of_its_database_connection(shop, lanemq, app, database):
    from django.db import connection

    def connect() -> int:
        with connection.cursor() as cursor:
            cursor.execute("select pg_backend_pid()")
            return cursor.fetchone()[0]

    queue = app.queue("orders")

    @queue.task(retries=0)
    async def with_sync_to_async() -> int:
        return await sync_to_async(connect)()

    @queue.task(retries=0)
    async def with_to_thread() -> int:
        return await asyncio.to_thread(connect)

    def test():
        with psycopg.connect(database, autocommit=True) as admin:
            for task in [queue.tasks["connect"], with_sync_to_async, with_to_thread] * 2:
                admin.execute("select pg_terminate_backend(%s, 10000)", [task.enqueue().result(60)])

    queue.task(retries=0)(connect)
    beside([Worker(app, concurrency=1)], test)


def test_a_task_takes_the_id_of_a_listed_job(shop, lanemq):
    from shop import tasks

    from lanemq.django import worker_app

    tasks.add.enqueue(2, b=3)
    app = worker_app()
    lanemq.drain(app)
    [listed] = app.queues[tasks.add.queue_name].jobs(task=tasks.add.module_path)
    assert tasks.add.job(listed.id).result() == 5
