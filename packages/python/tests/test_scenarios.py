"""What a worker must survive. Scenarios run against the Python worker, a TypeScript consumer and `lanemq worker`."""

import json
import signal
import subprocess
import time

import pytest
from opentelemetry.sdk.trace import TracerProvider
from servers import IS_SOAK, PROGRAMS, Broker, Process, WorkerProgram, cli, free_port

from lanemq import App, Client, JobFailed, Push

LANGUAGES = ["python", "typescript", "tasks"]
# `lanemq worker` is built on the TypeScript consumer.
once_per_sdk = pytest.mark.parametrize("language", LANGUAGES if IS_SOAK else ["python", "tasks"])


@pytest.fixture(params=LANGUAGES)
def language(request):
    return request.param


@pytest.fixture
def start_worker(language, own):
    return lambda **options: own(WorkerProgram(language, **options))


@pytest.fixture
def gate(tmp_path):
    return tmp_path / "gate"


class Jobs:
    def __init__(self, client: Client, **options) -> None:
        self.client = client
        self.pushes: dict[int, Push] = {}
        client.configure("jobs", **{"leaseTime": 1, "retryDelay": 100, **options})

    def add(self, n: int, task: str = "work", lane: str | None = None, **args) -> None:
        self.pushes[n] = Push("jobs", {"task": task, "args": {"n": n, **args}}, partition=lane or f"job-{n}")
        self.client.push_many([self.pushes[n]])

    def status(self, n: int, wait: float = 60):
        return self.client.status("jobs", self.pushes[n].partition, self.pushes[n].key, wait=wait)


def test_a_job_longer_than_its_lease_runs_once(lanemq, start_worker):
    jobs = Jobs(lanemq.client, leaseTime=2)
    jobs.add(1, lane="a", seconds=2.5)
    jobs.add(2, lane="a")
    worker = start_worker()
    assert jobs.status(2).result == 4
    assert worker.jobs("start") == worker.jobs("end") == [1, 2]


def test_a_blocked_event_loop(lanemq, start_worker, language, gate):
    def rival_pop(wait_ms):
        return lanemq.client.request("GET", f"/api/v1/pop/queue/jobs?wait=true&timeout={wait_ms}&retryPolicy=backoff")

    jobs = Jobs(lanemq.client, leaseTime=2)
    jobs.add(1, gate=str(gate), blocks=True)
    worker = start_worker(env={"WORK_IN_PROCESS": "1"})
    worker.wait_until("start", 1)
    if language == "typescript":
        # That SDK renews leases in the handler's own event loop, so another worker gets the job meanwhile.
        assert rival_pop(25_000)["messages"][0]["deliveryAttempt"] > 1
    else:
        assert rival_pop(2500) is None
        if language == "python":
            worker.wait_for("the event loop is blocked by the task 'work'")
        gate.touch()
        assert (jobs.status(1).result, worker.jobs("start")) == (2, [1])


@once_per_sdk
def test_a_broker_restart_repeats_no_job(tmp_path, own, start_worker, gate):
    broker = own(Broker(tmp_path / "data", port=(port := free_port())))
    jobs = Jobs(Client(broker.url), leaseTime=60)
    jobs.add(1, lane="a", gate=str(gate))
    jobs.add(2, lane="a")
    worker = start_worker(env={"LANEMQ_URL": broker.url})
    worker.wait_until("start", 1)
    broker.kill()
    gate.touch()
    worker.wait_until("end", 1)
    own(Broker(broker.data, port=port))
    jobs.add(3)
    assert [jobs.status(n).result for n in (1, 2, 3)] == [2, 4, 6]
    assert sorted(worker.jobs("start")) == [1, 2, 3]


@once_per_sdk
def test_a_failover_repeats_no_job(tmp_path, own, start_worker, gate):
    nats = own(Process(["nats-server", "-js", "-sd", tmp_path / "nats", "-a", "127.0.0.1", "-p", "-1"]))
    cluster = ["--cluster", "nats://" + nats.wait_for(r"client connections on (\S+)\n")[1]]
    cli("cluster", "create", *cluster, "--replicas", "1", "--assume-sync")
    (tmp_path / "secret").write_text("test-" * 8)
    cluster += ["--cluster-token-file", tmp_path / "secret"]

    def start_member(name):
        port = free_port()
        return own(
            Broker(tmp_path / name, *cluster, "--node", name, "--advertise", f"http://127.0.0.1:{port}", port=port)
        )

    leader = start_member("first")
    jobs = Jobs(Client(leader.url), leaseTime=60)
    urls = [leader.url, start_member("second").url]
    jobs.client = Client(urls)
    Client(urls[1]).request("GET", "/health")
    jobs.add(1, lane="a", gate=str(gate))
    jobs.add(2, lane="a")
    worker = start_worker(env={"LANEMQ_URL": ",".join(urls)})
    worker.wait_until("start", 1)
    leader.kill()
    gate.touch()
    jobs.add(3)
    assert [jobs.status(n).result for n in (1, 2, 3)] == [2, 4, 6]
    assert sorted(worker.jobs("start")) == [1, 2, 3]


def test_the_job_of_a_killed_worker_runs_again_in_its_place(lanemq, start_worker, gate):
    jobs = Jobs(lanemq.client, leaseTime=2)
    jobs.add(1, lane="a", gate=str(gate))
    jobs.add(2, lane="a")
    first = start_worker()
    first.wait_until("start", 1)
    first.kill()
    gate.touch()
    second = start_worker()
    assert jobs.status(2).state == "completed"
    assert second.jobs("end") == [1, 2]
    assert second.events("start")[0]["attempt"] == 2


def test_sigterm_lets_a_long_job_finish_and_releases_the_rest(lanemq, start_worker, gate):
    jobs = Jobs(lanemq.client, leaseTime=2)
    jobs.add(1, lane="a", seconds=2.5, gate=str(gate))
    jobs.add(2, lane="a")
    worker = start_worker()
    worker.wait_until("start", 1)
    worker.signal(signal.SIGTERM)
    gate.touch()
    assert worker.wait() in (0, -signal.SIGTERM, 128 + signal.SIGTERM)
    assert worker.jobs("start") == worker.jobs("end") == [1]
    assert jobs.status(1).result == 2
    assert (jobs.status(2, wait=0).state, jobs.status(2, wait=0).attempts) == ("pending", 0)


def test_a_job_that_outlasts_the_grace_time_is_returned_without_using_a_retry(lanemq, start_worker, language, gate):
    jobs = Jobs(lanemq.client, leaseTime=600, retryLimit=0)
    jobs.add(1, gate=str(gate))
    worker = start_worker(grace=1)
    worker.wait_until("start", 1)
    worker.signal(signal.SIGTERM)
    worker.wait()
    assert worker.jobs("interrupted") == [1]
    # The TypeScript SDK has only the last fifth of the grace time for this ack. After that, the lease has to expire.
    assert jobs.status(1, wait=0).state in (["retrying", "leased"] if language == "typescript" else ["retrying"])


def test_cancellation_interrupts_the_job_and_frees_its_lane(lanemq, start_worker, gate):
    jobs = Jobs(lanemq.client, leaseTime=2)
    jobs.add(1, lane="a", gate=str(gate))
    jobs.add(2, lane="a")
    worker = start_worker()
    worker.wait_until("start", 1)
    assert lanemq.client.cancel("jobs", "a", jobs.pushes[1].key)
    assert jobs.status(2).state == "completed"
    assert jobs.status(1).state == "cancelled"
    assert (worker.jobs("start"), worker.jobs("interrupted")) == ([1, 2], [1])


def test_poison_messages_are_dead_lettered_and_their_lane_goes_on(lanemq, start_worker):
    jobs = Jobs(lanemq.client, retryLimit=1, maxDeliveries=2)
    jobs.add(1, "crash", lane="a")
    for _ in range(2):
        assert start_worker().wait() == -signal.SIGKILL
    lanemq.client.configure("jobs", leaseTime=60)
    jobs.add(2, "fail", lane="a")
    jobs.add(3, lane="a")
    worker = start_worker()
    assert jobs.status(3).state == "completed"
    assert worker.jobs("start") == [2, 2, 3]
    assert (jobs.status(1).state, jobs.status(2).state) == ("dead", "dead")
    assert "job 2 is poison" in jobs.status(2).error


def test_an_unusable_result_neither_repeats_the_job_nor_ends_the_worker(lanemq, start_worker):
    jobs = Jobs(lanemq.client, leaseTime=60)
    for n, kind in enumerate(["cycle", "large", "number"]):
        jobs.add(n, "unusable", lane="a", kind=kind)
    jobs.add(3, lane="a")
    worker = start_worker()
    assert [(jobs.status(n).state, jobs.status(n).result) for n in range(4)] == [("completed", None)] * 3 + [
        ("completed", 6)
    ]
    assert worker.jobs("start") == [0, 1, 2, 3]
    assert "was not stored" in worker.output()


def test_a_newcomer_does_not_wait_for_a_flood(lanemq, start_worker):
    jobs = Jobs(lanemq.client, leaseTime=60, accountSeparator=":")
    flood = [{"task": "work", "args": {"n": n, "seconds": 0.05}} for n in range(1, 2001)]
    lanemq.client.push_many(Push("jobs", job, partition=f"flood:{n}") for n, job in enumerate(flood))
    worker = start_worker()
    worker.wait_until("end", 12)
    jobs.add(0, lane="newcomer:1")
    pushed_at = time.time()
    worker.wait_until("start", 0)
    overtakers = [event for event in worker.events("start")[: worker.jobs("start").index(0)] if event["at"] > pushed_at]
    assert len(overtakers) <= 12


def test_a_python_producer_gets_progress_result_and_trace(lanemq, start_worker, gate):
    queue = App(tracing=True).queue("jobs")

    @queue.task(lane="{n}")
    def work(n: int, gate: str, reports: bool) -> int: ...

    @queue.task
    def trace_id() -> str: ...

    @queue.task
    def fail(n: int) -> None: ...

    lanemq.client.configure("jobs", retryLimit=0)
    start_worker()
    job = work.enqueue(21, str(gate), True)
    for update in job.updates():
        if update.progress == {"waiting": 21}:
            gate.touch()
    assert job.result() == 42
    with TracerProvider().get_tracer("test").start_as_current_span("request") as span:
        assert trace_id.enqueue().result(60) == f"{span.get_span_context().trace_id:032x}"
    with pytest.raises(JobFailed, match="job 5 is poison"):
        fail.enqueue(5).result(60)


def test_a_typescript_producer_gets_progress_result_and_trace(lanemq, start_worker, gate):
    start_worker()
    seen = json.loads(subprocess.check_output(["node", PROGRAMS / "producer.mjs", gate], timeout=60))
    assert (seen["progress"], seen["result"]) == ({"waiting": 21}, 42)
    assert seen["workerTraceId"] == seen["traceId"]
