"""Programs, stored jobs and workers of earlier releases keep working. Needs the git history."""

import json
import signal
import subprocess
import sys

import pytest
from releases import FIXTURES, HAS_DJANGO_TASKS, RELEASES, run_frozen_jobs, stored_messages, surface
from servers import ROOT, WorkerProgram, beside, until

from lanemq import App, Push, Worker


def frozen_lines(file):
    lines = (FIXTURES / file).read_text().splitlines()
    return [line for line in lines if HAS_DJANGO_TASKS or not ("lanemq.django" in line or '"django:' in line)]


@pytest.mark.parametrize("release", RELEASES)
def test_every_export_argument_and_flag_stays(release):
    assert sorted(set(frozen_lines(f"{release}-python.surface")) - set(surface())) == []


@pytest.mark.parametrize("release", RELEASES)
def test_stored_jobs_run_and_their_ids_find_the_results(release, lanemq):
    jobs = [json.loads(line) for line in frozen_lines(f"{release}.jobs")]
    lanemq.client.request("POST", "/api/v1/push", {"items": [job["message"] for job in jobs]})
    assert run_frozen_jobs(*(job["id"] for job in jobs)) == [job["result"] for job in jobs]


def test_jobs_are_stored_as_the_latest_release_stores_them(lanemq):
    """Otherwise its workers could not run them, and keys and lanes would not match across a deployment."""
    jobs = [json.loads(line) for line in frozen_lines(f"{RELEASES[-1]}.jobs")]
    for job, job_id, message in zip(jobs, run_frozen_jobs(), stored_messages(lanemq.client), strict=True):
        if job_id.startswith("django:"):
            # Its key is random.
            message = json.loads(json.dumps(message).replace(message["transactionId"], job["message"]["transactionId"]))
        else:
            assert job_id == job["id"]
        assert message == job["message"]


def test_returned_objects_are_accepted_back(lanemq):
    client = lanemq.client
    configured = client.configure("q", ttl=60)
    assert client.configure("q", **configured["options"] | {"leaseTime": 9})["options"]["leaseTime"] == 9
    configured["options"]["leaseTime"] = 8
    assert client.request("POST", "/api/v1/configure", configured)["options"]["leaseTime"] == 8


@pytest.fixture
def start_released_worker(tmp_path, own):
    archive = subprocess.check_output(["git", "archive", f"{RELEASES[-1]}:packages/python"], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=tmp_path, check=True)
    env = {"PYTHONPATH": str(tmp_path / "src")}
    find = "import importlib.util; print(importlib.util.find_spec('lanemq').origin)"
    assert subprocess.check_output([sys.executable, "-c", find], env=env, text=True).startswith(str(tmp_path))
    return lambda **options: own(WorkerProgram("python", env=env, programs=tmp_path / "tests/programs", **options))


def test_a_job_that_a_worker_of_the_latest_release_dead_letters_reaches_on_failure(lanemq, start_released_worker):
    app, failures = App(), []

    @app.queue("jobs").declare
    def fail(n: int) -> None: ...

    fail.on_failure(failures.append)
    app.queue("jobs").task(name="other")(lambda: None)
    start_released_worker()
    job = fail.enqueue(5)
    until(lambda: job.status().state == "dead")
    beside([Worker(app)], lambda: until(lambda: failures))
    assert [(each.id, each.args) for each in failures] == [(job.id, {"n": 5})]


def test_a_worker_of_the_latest_release_shares_a_queue_and_hands_over(lanemq, start_released_worker, own, tmp_path):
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
    workers = old, new = start_released_worker(concurrency=1, grace=0), own(WorkerProgram("python", concurrency=1))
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
