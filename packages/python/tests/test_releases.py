"""Stored jobs of every release, and the programs and workers of the latest, keep working. Needs the git history."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tarfile

import pytest
from releases import (
    FIXTURES,
    LATEST,
    RELEASES,
    broker_at,
    built,
    frozen_workers,
    public_names,
    run_frozen_jobs,
    stored_messages,
    write_tasks,
)
from servers import IS_SOAK, ROOT, WorkerProgram, beside, until

from lanemq import App, Client, Job, Push, Unique, Worker
from lanemq._values.job_format import JobAddress


def frozen_lines(file):
    return (FIXTURES / file).read_text().splitlines()


# Documented names that were removed on purpose. The changelog must name each.
REMOVED: list[str] = []


def test_every_documented_export_argument_and_flag_of_the_latest_release_stays():
    root = built(LATEST)
    env = os.environ | {"PYTHONPATH": str(root / "packages/python/src")}
    program = [sys.executable, ROOT / "packages/python/tests/releases.py", "names"]
    released = subprocess.check_output(program, env=env, text=True).splitlines()
    pages = [root / "packages/python/README.md", *root.glob("docs/[!i]*/*.md"), *root.glob("examples/python/*.py")]
    words = set(re.findall(r"[\w-]+", " ".join(page.read_text() for page in pages)))
    documented = [line for line in released if words.issuperset(re.findall(r"(?<=[ .])(?!__|\d)[\w-]+", line))]
    assert "export lanemq.Job.wait_for" in documented
    missing = sorted(set(documented) - set(public_names()))
    assert [line for line in missing if not any(name in line for name in REMOVED)] == []
    assert [name for name in REMOVED if f"`{name}`" not in (ROOT / "CHANGELOG.md").read_text()] == []


def is_named_by_message(message):
    return (message.get("headers") or {}).get("lanemq-job-id") == "message"


def with_message_id(job_id, message_id):
    return JobAddress.decode(job_id)._replace(key=message_id).encode()


@pytest.mark.parametrize("release", RELEASES)
def test_stored_jobs_run_and_their_ids_find_the_results(release, lanemq):
    jobs = [json.loads(line) for line in frozen_lines(f"{release}.jobs")]
    pushed = lanemq.client.request("POST", "/api/v1/push", {"items": [job["message"] for job in jobs]})
    # Since 0.8, the ID of a job with a key has its message ID, which this push has chosen anew.
    ids = [
        with_message_id(job["id"], row["message_id"]) if is_named_by_message(job["message"]) else job["id"]
        for job, row in zip(jobs, pushed, strict=True)
    ]
    results = json.dumps([job["result"] for job in jobs])
    for job, job_id in zip(jobs, ids, strict=True):
        results = results.replace(job["id"], job_id)
    assert run_frozen_jobs(*ids) == json.loads(results)


def test_jobs_are_stored_as_the_latest_release_stores_them(lanemq):
    """Otherwise its workers could not run them, and keys and lanes would not match across a deployment."""
    jobs = [json.loads(line) for line in frozen_lines(f"{LATEST}.jobs")]
    for job, job_id, message in zip(jobs, run_frozen_jobs(), stored_messages(lanemq.client), strict=True):
        if job_id.startswith("django:"):
            # Its key is random.
            message = json.loads(json.dumps(message).replace(message["transactionId"], job["message"]["transactionId"]))
            # Workers of the release ignore this header, and run the job all the same.
            if message.get("headers", {}).pop("lanemq-django-enqueued", None) and not message["headers"]:
                del message["headers"]
        else:
            assert with_message_id(job_id, "any") == with_message_id(job["id"], "any")
            assert is_named_by_message(message)
        assert message == job["message"]


def check_jobs_with_options(app, language, ids):
    queue, refs = app.queue(language), {name: app.job(job_id) for name, job_id in ids.items()}

    @queue.declare
    def caught() -> list[str]: ...

    assert caught.using(unique=Unique("u")).enqueue().id == ids["caught"]
    assert [refs[name].send("review", "approved") for name in ("caught", "race")] == [True, True]
    assert refs["caught"].result(60) == ["it is down", "first", "approved"]
    assert refs["race"].result(60) == ["fast", "approved"]
    assert refs["retried"].result(60) == ["primary", 1, 2, "r1"]
    assert ["it is down" in each.error for each in refs["retried"].status().errors] == [True]
    assert refs["debounced"].result(60) == "newer"
    assert until(lambda: refs["expired"].status().outcome) == "expired"
    assert [(each.id, each.args) for each in queue.schedules(task="report")] == [
        ("daily", {"text": "cron"}),
        ("often", {"text": "every"}),
    ]
    reports = f"/api/v1/messages?queue=reports-{language}"
    until(lambda: len(app.client.request("GET", reports)["messages"]) == 2)


def check_jobs_with_logs(app, language, ids):
    refs = {name: app.job(job_id) for name, job_id in ids.items()}
    assert [refs[name].send("review", "approved") for name in ("kept", "looped", "rows")] == [True] * 3
    assert refs["kept"].result(60) == [402, "first"]
    assert refs["looped"].result(60) == ["first", "first", "first"]
    assert refs["looping"].result(60) == ["first", "second", "first"]
    assert refs["rows"].result(60) == [[1, "new"], [1, "first"]]


def finish_tasks(root, folder):
    """Has the workers of a checkout finish what `write_tasks` left, half an hour later."""
    with broker_at("12:30", ROOT, folder / "data") as url, frozen_workers(root, url, "second"):
        app = App(url)
        # The fixtures of earlier releases lack these kinds of jobs.
        for file, check in (("options.json", check_jobs_with_options), ("logs.json", check_jobs_with_logs)):
            for language, ids in json.loads((folder / file).read_text()).items() if (folder / file).exists() else ():
                check(app, language, ids)
        for language, ids in json.loads((folder / "jobs.json").read_text()).items():
            queue = app.queue(language)
            refs = {mode: app.job(job_id) for mode, job_id in ids.items()}
            assert refs["wait"].send("review", "approved")
            draft = {"by": "first", "due": "2030-01-02T03:04:05+01:00", "note": None}
            done, slept = ({"draft": draft, "got": None, "by": by} for by in ("first", "second"))
            results = {"done": done, "sleep": slept, "wait": slept | {"got": "approved"}}
            for mode, result in (results | {"gather": slept | {"got": [done, slept]}}).items():
                assert refs[mode].result(60) == result
                assert [chunk for update in refs[mode].output() for chunk in update.chunks] == ["first", "end"]
            assert [refs[mode].status().outcome for mode in ("failed", "cancelled")] == ["failed", "cancelled"]
            until(
                lambda language=language: Client(url).request("GET", f"/api/v1/messages?queue=cron-{language}")[
                    "messages"
                ]
            )

            @queue.declare
            def start() -> dict[str, str]: ...

            again = start.enqueue().result(60)
            assert again == ids
            for mode, ref in refs.items():
                assert app.job(again[mode]).status().enqueued_at == ref.status().enqueued_at is not None


@pytest.mark.parametrize("release", RELEASES[1:] if IS_SOAK else [LATEST])
def test_new_workers_finish_the_suspended_jobs_and_cron_jobs_of_a_release(release, tmp_path):
    with tarfile.open(FIXTURES / f"{release}-tasks.tar.xz") as archive:
        archive.extractall(tmp_path, filter="data")
    finish_tasks(ROOT, tmp_path)


def test_workers_of_the_latest_release_finish_the_jobs_that_new_ones_suspended(tmp_path):
    write_tasks(ROOT, tmp_path)
    finish_tasks(built(LATEST), tmp_path)


def test_a_broker_of_the_latest_release_finds_a_job_whose_id_was_made_before_the_push(tmp_path, caplog):
    with broker_at("12:00", built(LATEST), tmp_path / "data") as url:
        app, results = App(url), []
        job = app.queue("q").task(name="five")(lambda: 5).using(key="a").prepare()
        ref = app.job(job.ref.id)
        app.enqueue_many([job])
        beside([Worker(app)], lambda: results.append(ref.result(30)))
    assert results == [5]
    assert "is ignored" not in caplog.text


def test_returned_objects_are_accepted_back(lanemq):
    client = lanemq.client
    configured = client.configure("q", ttl=60)
    assert client.configure("q", **configured["options"] | {"leaseTime": 9})["options"]["leaseTime"] == 9
    configured["options"]["leaseTime"] = 8
    assert client.request("POST", "/api/v1/configure", configured)["options"]["leaseTime"] == 8


@pytest.fixture
def start_released_worker(own, monkeypatch):
    root = built(LATEST)
    env = {"PYTHONPATH": str(root / "packages/python/src")}
    find = "import importlib.util; print(importlib.util.find_spec('lanemq').origin)"
    assert subprocess.check_output([sys.executable, "-c", find], env=env, text=True).startswith(str(root))

    def start(language, **options):
        with monkeypatch.context() as patch:
            patch.setenv("LANEMQ_COMMAND", shlex.join(["node", str(root / "packages/broker/bin/lanemq.js")]))
            return own(WorkerProgram(language, env=env, programs=root / "packages/python/tests/programs", **options))

    return start


def test_a_job_that_a_worker_of_a_release_dead_letters_reaches_on_failure(lanemq, start_released_worker):
    app, failures = App(), []

    @app.queue("jobs").declare
    def fail(n: int) -> None: ...

    fail.on_failure(failures.append)
    app.queue("jobs").task(name="other")(lambda: None)
    start_released_worker("python")
    job = fail.enqueue(5)
    until(lambda: job.status().state == "dead")
    beside([Worker(app)], lambda: until(lambda: failures))
    assert [(each.id, each.args) for each in failures] == [(job.id, {"n": 5})]


@pytest.mark.parametrize("language", ["python", "tasks"])
def test_a_worker_of_a_release_shares_a_queue_and_hands_over(language, lanemq, start_released_worker, own, tmp_path):
    client, pushes = lanemq.client, {}

    def add(n, lane, task="work", **args):
        pushes[n] = Push("jobs", {"task": task, "args": {"n": n, **args}}, partition=f"_:{lane}")
        client.push_many([pushes[n]])

    def status(n):
        return client.status("jobs", pushes[n].partition, pushes[n].key, wait=60)

    # Each worker has one slot, so each must take one of the two lanes.
    for n in range(20):
        add(n, n % 2, gate=str(tmp_path / "first"), reports=True)
    add(20, 0, task="fail")
    workers = old, new = (
        start_released_worker(language, concurrency=1, grace=0),
        own(WorkerProgram(language, concurrency=1)),
    )
    for worker in workers:
        until(lambda worker=worker: worker.jobs("start"), worker.output)
    (tmp_path / "first").touch()
    assert [status(n).result for n in range(20)] == [2 * n for n in range(20)]
    assert status(20).state == "dead"
    events = sorted((each for worker in workers for each in worker.events("start")), key=lambda each: each["at"])
    started = [each["n"] for each in events]
    assert [n for n in started if n % 2 == 0] == [*range(0, 20, 2), 20, 20]
    assert [n for n in started if n % 2 == 1] == [*range(1, 20, 2)]

    # A deployment stops the old worker in the middle of a job.
    for n in (21, 22):
        add(n, n, gate=str(tmp_path / "second"))
    [interrupted] = until(lambda: [n for n in old.jobs("start") if n > 20], old.output)
    old.signal(signal.SIGTERM)
    assert old.wait() == 0
    (tmp_path / "second").touch()
    assert [status(n).result for n in (21, 22)] == [42, 44]
    assert interrupted in new.jobs("end")


def test_new_workers_suspend_jobs_on_a_broker_of_the_latest_release_without_a_warning(tmp_path, caplog):
    with broker_at("12:00", built(LATEST), tmp_path / "data") as url:
        app = App(url)

        @app.queue("jobs").task
        async def nap(job: Job) -> None:
            await job.sleep("nap", "1d")

        ref = nap.enqueue()
        beside([Worker(app)], lambda: until(lambda: ref.status().state == "delayed"))
    assert "broker warning" not in caplog.text
