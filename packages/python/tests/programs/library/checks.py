"""Tests as a user of pytest-django writes them, without the outbox's schema or a relay. `test_django.py` runs them.

Those of the backend have the assertions of Django's tests for its immediate and dummy backends.
"""

import asyncio
import contextlib
import json
import os
import pickle
import shlex
import subprocess
import time
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import transaction
from django.tasks import TaskResultStatus, task_backends
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.tasks.signals import task_finished, task_started
from django.utils import timezone
from django.utils.safestring import SafeString

from lanemq import Debounce, Every, JobFailed, LaneError, Unique, Worker
from lanemq.django import _digest, _partitions, worker_app

from . import tasks
from .models import Book

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def _no_overdue_pops(monkeypatch):
    """Some tests check the order of jobs. A worker gives the slot of a slow pop to the next job."""
    for bound in ("MIN", "MAX"):
        monkeypatch.setattr(f"lanemq._client.fetcher._RESERVATION_SECONDS_{bound}", 60)


def finished(lanemq, result, attempts=1):
    lanemq.drain(worker_app(result.backend))
    result.refresh()
    assert result.is_finished
    assert result.enqueued_at <= result.started_at == result.last_attempted_at <= result.finished_at
    assert (result.attempts, "unknown" in result.worker_ids[-1:]) == (attempts, False)
    return result


def test_tasks_see_the_data_of_the_test_and_a_rollback_drops_its_jobs(lanemq, django_capture_on_commit_callbacks):
    Book.objects.create(title="Emma")
    with django_capture_on_commit_callbacks(execute=True):
        tasks.copy.enqueue("Emma")
    with contextlib.suppress(KeyError), transaction.atomic():
        tasks.copy.enqueue("rolled back")
        raise KeyError
    assert lanemq.drain(worker_app(), concurrency=5).completed == 2
    results = [tasks.count.enqueue(), tasks.count_in_process.enqueue()]
    assert results[0].task.get_result(results[0].id).status == TaskResultStatus.READY
    assert lanemq.drain(worker_app()).completed == 2
    assert [result.task.get_result(result.id).return_value for result in results] == [2, 2]


def test_a_failed_query_leaves_the_test_usable_and_reaches_on_failure(lanemq):
    tasks.break_transaction.enqueue("Emma")
    drained = lanemq.drain(worker_app())
    assert (drained.retried, drained.dead) == (0, 1)
    assert Book.objects.get().title == "{'title': 'Emma', 'edition': 1} failed: FAILED"


def test_enqueueing_needs_no_fixture():
    assert tasks.count.enqueue().status == TaskResultStatus.READY


@pytest.mark.parametrize("task", [tasks.note, tasks.anote])
def test_a_result_has_what_the_immediate_backend_gives(lanemq, task):
    result = finished(lanemq, task.enqueue(1, (2, b"3"), text=SafeString("a"), numbered={"4": 5}))
    assert (result.task, result.args) == (task, [1, [2, "3"]])
    assert result.return_value == result.kwargs == {"text": "a", "numbered": {"4": 5}}
    assert pickle.loads(pickle.dumps(result)) == result


@pytest.mark.parametrize(("how", "kind"), [("value", ValueError), ("exit", SystemExit), ("result", TypeError)])
def test_a_failure_has_its_class_and_its_signal(lanemq, how, kind):
    signalled = []

    def receive(task_result, **_):
        signalled.append((task_result.status, task_result.errors[0].exception_class))

    task_finished.connect(receive)
    result = finished(lanemq, tasks.fail.enqueue(how))
    task_finished.disconnect(receive)
    assert signalled == [(result.status, result.errors[0].exception_class)] == [(TaskResultStatus.FAILED, kind)]


def test_priorities_order_the_jobs(lanemq):
    priorities = [0, -100, 3, 100, -1, 2, 20]
    results = [tasks.note.using(priority=each).enqueue(each) for each in priorities]
    tasks.ran.clear()
    lanemq.drain(worker_app())
    assert [each for (each,) in tasks.ran] == sorted(priorities, reverse=True)
    assert all(len(each.id) < 64 and tasks.note.get_result(each.id).is_finished for each in results)


def test_a_worker_knows_the_priorities_that_only_another_process_has_used(lanemq, settings):
    for priority in (0, -9, 1, 60):
        tasks.note.using(backend="direct", priority=priority).enqueue(priority)
    # Other settings give another app, as a worker's process has.
    settings.TASKS = settings.TASKS | {"direct": settings.TASKS["direct"] | {"OPTIONS": {"retries": 0}}}
    tasks.ran.clear()
    lanemq.drain(worker_app("direct"))
    assert tasks.ran == [(60,), (1,), (0,), (-9,)]


def test_a_worker_keeps_the_priority_that_an_operator_has_set(lanemq):
    lanemq.drain(worker_app("direct"))
    lanemq.client.configure_account("default", "lanemq-priority-1", priority=5)
    for priority in (1, -1):
        # As release 0.7 enqueues it.
        job = {"task": tasks.note.module_path, "args": {"args": [priority], "kwargs": {}}}
        lanemq.client.push("default", job, partition=f"lanemq-priority{priority:+}:a")
    tasks.ran.clear()
    lanemq.drain(worker_app("direct"))
    assert tasks.ran == [(-1,), (1,)]


def test_a_worker_keeps_the_separator_that_an_operator_has_set(lanemq, caplog):
    lanemq.client.configure("default", accountSeparator="/")
    lanemq.drain(worker_app("direct"))
    assert lanemq.client.configure("default")["options"]["accountSeparator"] == "/"
    assert "ignores the accounts" in caplog.text


def test_a_result_keeps_the_time_of_its_enqueueing_in_the_outbox(lanemq):
    result = tasks.count.enqueue()
    enqueued_at = result.enqueued_at
    result.refresh()
    assert abs((result.enqueued_at - enqueued_at).total_seconds()) < 60


def test_a_failure_stays_one_after_its_dead_letter_is_purged(lanemq):
    result = finished(lanemq, tasks.fail.enqueue("value"))
    lanemq.client.request("DELETE", "/api/v1/dlq?queue=default")
    result.refresh()
    assert (result.status, len(result.errors)) == (TaskResultStatus.FAILED, 1)


def test_a_task_can_move_to_another_backend_and_queue(lanemq):
    result = finished(lanemq, tasks.own_id.using(backend="default", queue_name="any", priority=7).enqueue())
    assert result.return_value == result.id
    assert 'queue="unheard of"' in Worker(task_backends["default"].app, queues=["unheard of"]).metrics()


def test_a_job_that_ends_without_a_run_has_the_time_of_its_end(lanemq):
    app = worker_app("direct")
    lanemq.drain(app)
    result = tasks.note.using(backend="direct").enqueue()
    assert app.queues["default"].cancel() == 1
    result.refresh()
    assert result.started_at is None and result.finished_at >= result.enqueued_at


def test_a_timeout_cancels_a_coroutine(lanemq):
    result = tasks.ahang.enqueue()
    assert finished(lanemq, result).errors[0].exception_class is TimeoutError


@pytest.mark.parametrize("task", [tasks.catalogue, tasks.acatalogue])
def test_a_task_with_steps_finishes_only_once(lanemq, task):
    signalled = []

    def receive(task_result, **_):
        if task_result.id == result.id:
            signalled.append(task_result.status)

    result = task.enqueue("Emma")
    task_finished.connect(receive)
    assert lanemq.drain(worker_app()).completed == 2
    assert task.get_result(result.id).status == TaskResultStatus.READY
    assert task.job(result.id).send("shelf", 7)
    assert finished(lanemq, result).return_value == [1, {"a": 2}, 7]
    task_finished.disconnect(receive)
    assert signalled == [TaskResultStatus.SUCCESSFUL]
    assert [update.chunks for update in task.job(result.id).output()] == [["Emma"]]


def test_a_step_cannot_write_in_a_transaction_that_outlasts_it(lanemq):
    inside, around = tasks.reserve.enqueue(True), tasks.reserve.enqueue(False)
    lanemq.drain(worker_app(), skip_sleeps=True)
    assert tasks.reserve.get_result(inside.id).return_value == 1
    assert "step 'create' writes" in tasks.reserve.job(around.id).status().error


def test_a_decorator_can_supply_an_argument(lanemq):
    assert finished(lanemq, tasks.shelve.enqueue("Emma")).return_value == ["shelf", "Emma"]
    assert tasks.lend.job(tasks.lend.enqueue(reader="ann").id).account == "ann"
    for args in (["ann"], ["ann", 7]):
        for task in (tasks.lend, tasks.renew):
            assert task.job(task.enqueue(*args).id).account == "ann"
    for args in (["ann"], ["ann", 7]):
        with pytest.raises(TypeError, match="'reader' by name"):
            tasks.recall.enqueue(*args)


@pytest.mark.parametrize("priority", [0, 20])
def test_a_result_keeps_its_priority_and_run_after(lanemq, priority):
    task = tasks.own_priority.using(priority=priority, run_after=timezone.now() + timedelta(hours=1))
    result = task.enqueue()
    for delayed in (False, True):
        lanemq.drain(worker_app(), delayed=delayed)
        assert tasks.own_priority.get_result(result.id).task == task
    assert task.get_result(result.id).return_value == priority


@pytest.mark.parametrize("hours", [1, 3])
def test_a_result_has_the_time_that_it_was_moved_to(lanemq, hours):
    now = timezone.now().replace(microsecond=0)
    later = now + timedelta(hours=2)
    result = tasks.own_time.using(run_after=now + timedelta(hours=hours)).enqueue()
    lanemq.drain(worker_app())
    assert tasks.own_time.job(result.id).reschedule(later)
    for delayed in (False, True):
        lanemq.drain(worker_app(), delayed=delayed)
        assert tasks.own_time.get_result(result.id).task.run_after == later
    assert tasks.own_time.get_result(result.id).return_value == later.timestamp()


def test_a_scheduled_run_has_the_account_and_lane_of_its_task():
    assert worker_app().queues["loans"].tasks[tasks.remind.module_path].prepare([], {}).partition == "{all}:fines"


def test_an_option_without_an_effect_is_refused(settings):
    for name, value in {"tz": "Europe/Rome", "backoff": 1, "max_backoff": 2, "retry_on": KeyError}.items():
        with pytest.raises(InvalidTask, match=name):
            replace(tasks.lend, **{name: value})
    queues = list("qwertyu")
    other = {"BACKEND": "lanemq.django.Backend", "QUEUES": queues}
    settings.TASKS = settings.TASKS | {"other": other, "typo": other | {"OPTIONS": {"queue_options": {"typo": {}}}}}
    assert list(worker_app("other").queues) == queues
    with pytest.raises(ImproperlyConfigured, match="add it to QUEUES"):
        worker_app("typo")


def test_a_result_has_its_attempts_and_their_errors(lanemq):
    result = finished(lanemq, tasks.succeed_at_last.enqueue(), attempts=3)
    assert len(result.return_value) == 100_000
    assert [each.exception_class for each in result.errors] == [KeyError, OSError]


@pytest.mark.parametrize(("backend", "are_new"), [("direct", [True, False]), ("default", [None, None])])
def test_the_options_of_a_job_apply_to_a_task_with_an_account(lanemq, backend, are_new):
    order = tasks.order.using(backend=backend)
    results = [order.using(retries=4, headers={"desk": "b"}).enqueue("ann", "Emma", n) for n in (1, 2)]
    order.using(priority=50).enqueue("ann", "Dune")
    debounced = [order.using(debounce=Debounce("u", "1h")).enqueue("ann", "Ulysses", n) for n in (1, 2)]
    tasks.ran.clear()
    lanemq.drain(worker_app(backend), delayed=True)
    assert tasks.ran == [("Dune", 1), ("Emma", 1), ("Ulysses", 2)]
    assert [each.is_new for each in results] == are_new
    assert [order.get_result(each.id).return_value for each in results] == [[results[0].id, 4, "b"]] * 2
    assert order.get_result(debounced[0].id).args == ["ann", "Ulysses", 2]
    assert order.find("u", account="ann").result()[1:] == [0, None]
    assert len(tasks.note.using(backend=backend, unique=Unique("x" * 99)).enqueue().id) < 64


def test_a_schedule_has_arguments(lanemq):
    tasks.order.schedule("weekly", Every("1w"), "ann", title="Emma")
    assert [each.id for each in worker_app().queues["default"].schedules(account="ann")] == ["weekly"]
    tasks.ran.clear()
    lanemq.drain(worker_app(), schedules=True)
    assert tasks.ran.count(("Emma", 1)) == 1
    assert tasks.order.unschedule("weekly")


@pytest.mark.django_db(transaction=True)
def test_a_task_can_wait_for_the_commit_without_an_outbox(lanemq, settings):
    settings.TASKS = settings.TASKS | {"direct": settings.TASKS["direct"] | {"OPTIONS": {"enqueue_on_commit": True}}}
    note = tasks.note.using(backend="direct")
    note.enqueue("at once")
    queue = worker_app("direct").queues["default"]
    with transaction.atomic():
        result = note.enqueue("committed")
        with transaction.atomic():
            dropped = note.enqueue("rolled back")
            transaction.set_rollback(True)
        with pytest.raises(JobFailed, match="never arrived"):
            note.job(dropped.id).result()
        assert (queue.counts()["queued"], note.get_result(result.id).status) == (1, "READY")
    assert [job.args["args"] for job in queue.jobs()] == [["committed"], ["at once"]]
    lanemq.drain(worker_app("direct"))
    assert note.get_result(result.id).status == "SUCCESSFUL"
    with pytest.raises(LaneError) as held, transaction.atomic():
        refused = note.using(headers={"too-long": "x" * 20_000}).enqueue("refused")
        skipped = note.enqueue("skipped")
    assert [note.job(each.id).status().state for each in (refused, skipped)] == ["unknown", "unknown"]
    assert held.value.status == 400


def test_the_command_line_takes_the_id_of_a_result(lanemq):
    def show(result_id):
        command = [*shlex.split(os.environ["LANEMQ_COMMAND"]), "jobs", "show", result_id, "--url", lanemq.url]
        return subprocess.run(command, capture_output=True, text=True, env=os.environ | {"LANEMQ_TOKEN": lanemq.token})

    for task in (tasks.note, tasks.order.using(backend="direct")):
        result = finished(lanemq, task.enqueue("ann", "Emma"))
        assert json.loads(show(result.id).stdout)["task"] == task.module_path
    # Release 0.7 put a job with a priority into an account, and its level into the ID.
    for key, level in (("a" * 24, 3), ("b" * 24, -10)):
        payload = {"task": "old", "args": {}}
        worker_app().client.push("default", payload, partition=f"lanemq-priority{level:+}:{key}", key=key)
        assert json.loads(show(f"00000000{key}00000000{level}").stdout)["task"] == "old"
    assert "no queue" in show("0" * 40).stderr


def test_a_coroutine_can_schedule_and_find(lanemq):
    order = tasks.order.using(backend="direct")

    async def view():
        assert await order.aschedule("weekly", Every("1w"), "ann", "Emma") > timezone.now() + timedelta(days=6)
        assert [await order.aunschedule("weekly") for _ in range(2)] == [True, False]
        return await order.afind("Dune", account="ann")

    result = finished(lanemq, order.enqueue("ann", "Dune"))
    assert asyncio.run(view()).result()[0] == result.id


def test_an_enqueue_hook_gets_the_arguments_by_name(lanemq, monkeypatch):
    seen = []
    monkeypatch.setattr(worker_app(), "_enqueue_hooks", [])
    worker_app().on_enqueue(lambda job: seen.append(job.args))
    tasks.order.enqueue("ann", title="Emma")
    assert seen == [{"reader": "ann", "title": "Emma", "copies": 1}]


@pytest.mark.parametrize("backend", ["direct", "default"])
def test_the_failure_of_a_unique_job_has_the_id_of_its_result(lanemq, backend):
    result = finished(lanemq, tasks.locate.using(backend=backend).enqueue("Emma"))
    assert Book.objects.get().title == result.id


@pytest.mark.parametrize("backend", ["direct", "default"])
@pytest.mark.filterwarnings("error::FutureWarning")
@pytest.mark.parametrize("account", [7, "a:b", "a+b/c", "0b9e6f0c-6d0e-4c39-9d5c-3f1f6f6a2b11", "x" * 50])
def test_the_id_of_a_result_has_room_for_an_account(lanemq, backend, account):
    task = tasks.note.using(backend=backend, account=account)
    result = task.enqueue()
    assert len(result.id) < 64
    assert task.job(result.id).account == str(account)
    assert task.get_result(result.id).id == result.id
    # As release 0.10 writes it.
    address = task.job(result.id)._address
    earlier = f"{_digest('default', task.module_path)}{address.key}{address.outbox_until:08x}{address.partition}"
    lanemq.drain(worker_app(backend))
    assert task.get_result(earlier).status == TaskResultStatus.SUCCESSFUL


@pytest.mark.parametrize("backend", ["direct", "default"])
@pytest.mark.parametrize("clock_error", [0, 600])
def test_another_process_finds_the_job_of_a_short_id(lanemq, backend, clock_error, monkeypatch):
    monkeypatch.setattr("lanemq.django.time", SimpleNamespace(time=lambda: time.time() + clock_error))
    order = tasks.order.using(backend=backend)
    first, repeated = (order.enqueue("r" * 100, "Emma") for _ in (1, 2))
    assert len(first.id) < 64 > len(repeated.id)
    _partitions.clear()
    assert order.get_result(first.id).status == TaskResultStatus.READY
    lanemq.drain(worker_app(backend))
    for result in (first, repeated):
        _partitions.clear()
        assert order.get_result(result.id).return_value[0] == first.id
        assert order.job(result.id).account == "r" * 100
    with pytest.raises(TaskResultDoesNotExist):
        order.job(first.id[:-16] + "0" * 16)


def test_a_scheduled_job_has_a_short_id(lanemq):
    started = []

    def receive(task_result, **_):
        started.append(task_result.id)

    tasks.note.schedule("weekly", Every("1w"), "weekly")
    task_started.connect(receive)
    lanemq.drain(worker_app(), schedules=True)
    _partitions.clear()
    assert max(map(len, started)) < 64
    assert ["weekly"] in [task_backends["default"].get_result(each).args for each in started]
