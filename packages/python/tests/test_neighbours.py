"""The worker beside libraries that change the interpreter. Monitoring agents get only a mock on loopback."""

import asyncio
import contextlib
import subprocess
import sys
from pathlib import Path

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from servers import IS_SOAK, PROGRAMS, Process, responding, until

from lanemq import App, Job
from lanemq.testing import LaneMQ

COMMAND = [sys.executable, "-m", "lanemq", "worker", "neighbours:app"]
NEIGHBOURS = {
    "ddtrace": "import ddtrace.auto, concurrent.futures",
    "uvloop": "import uvloop; asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())",
    "logging": "import logging.config; logging.config.dictConfig({'version': 1})",
}
# They get a directory of their own, since pytest would load ddtrace by itself, and Uvicorn uvloop.
PACKAGES = {"ddtrace": "ddtrace~=4.18", "uvloop": "uvloop~=0.24.0"}
DATADOG_OFF = ("INSTRUMENTATION_TELEMETRY", "REMOTE_CONFIGURATION", "CRASHTRACKING", "RUNTIME_METRICS")


@pytest.mark.parametrize("name", NEIGHBOURS if IS_SOAK else ["uvloop", "logging"])
def test_jobs_run_beside(app: App, name: str, tmp_path: Path) -> None:
    if name in PACKAGES:
        install = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--target", tmp_path]
        subprocess.run([*install, PACKAGES[name]], check=True)

    def declared() -> int: ...

    refs = [app.queue("jobs").declare(name=task)(declared).enqueue() for task in ("race", "apart")]
    app.queue("jobs").declare(name="careless")(declared).enqueue()
    with responding(200, {}) as agent:
        env = {
            "NEIGHBOUR": NEIGHBOURS[name],
            "PYTHONPATH": str(tmp_path),
            "DD_TRACE_AGENT_URL": agent,
            "DD_DOGSTATSD_URL": agent.replace("http", "udp"),
        }
        env |= {f"DD_{each}_ENABLED": "false" for each in DATADOG_OFF}
        with contextlib.closing(Process(COMMAND, env, cwd=PROGRAMS)) as worker:
            worker.wait_for("forgotten was never awaited")
            assert [ref.result(60) for ref in refs] == [7, 7]


def test_a_worker_says_why_it_exits_although_its_logger_was_disabled(lanemq: LaneMQ) -> None:
    command = [*COMMAND, "--health-port", lanemq.url.rpartition(":")[2]]
    with contextlib.closing(Process(command, {"NEIGHBOUR": NEIGHBOURS["logging"]}, cwd=PROGRAMS)) as worker:
        assert worker.wait() == 1
        assert "in use" in worker.output()


def test_the_span_of_a_step_has_its_timeout(lanemq: LaneMQ, monkeypatch: pytest.MonkeyPatch) -> None:
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "get_tracer", provider.get_tracer)
    app = App(tracing=True)

    async def in_loop(job: Job) -> None:
        await job.step("slow", asyncio.sleep, 600)

    def in_thread(job: Job) -> None:
        job.sync.step("slow", until, lambda: job.cancelled)

    for work in (in_loop, in_thread):
        app.queue("jobs").task(retries=0, timeout=1)(work).enqueue()
    lanemq.drain(app, concurrency=2)
    spans = [span for span in exporter.get_finished_spans() if span.name == "step slow"]
    assert [(span.status.is_ok, span.attributes["error.type"]) for span in spans] == [(False, "TimeoutError")] * 2
