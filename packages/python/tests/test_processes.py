import importlib
import os
import signal
import subprocess
import sys

import pytest
from servers import PROGRAMS, Process, is_running, until


@pytest.fixture
def tasks(lanemq, monkeypatch):
    monkeypatch.syspath_prepend(PROGRAMS)
    return importlib.import_module("processes")


def test_a_process_is_reused_and_its_crash_fails_only_its_job(lanemq, tasks):
    jobs = [tasks.identify.enqueue() for _ in range(2)]
    for how in ("python", "exit", "signal"):
        tasks.crash.enqueue(how)
    drained = lanemq.drain(tasks.app)
    assert jobs[0].result() == jobs[1].result() != os.getpid()
    assert [error.partition("\n")[0] for error in drained.errors] == [
        "SystemExit: in Python",
        "ChildProcessError: the task's process exited with code 7",
        "ChildProcessError: the task's process was killed by signal 9",
    ]


def test_a_timeout_ends_the_process_and_what_it_started(lanemq, tasks):
    job = tasks.spin_briefly.enqueue()
    assert lanemq.drain(tasks.app).errors == ["TimeoutError: the job ran for more than 0.5 s"]
    pids = job.status().progress
    until(lambda: not any(map(is_running, pids)))


def test_a_second_signal_stops_the_worker_and_its_processes_at_once(tasks, own):
    worker = own(Process([sys.executable, PROGRAMS / "processes.py", "10m"]))
    assert tasks.exit_in_background.enqueue().result(60) is None
    job = tasks.spin_forever.enqueue()
    pids = until(lambda: job.status().progress, worker.output)
    worker.signal(signal.SIGTERM)
    tasks.identify.enqueue()
    with pytest.raises(subprocess.TimeoutExpired):
        worker.wait(timeout=0.3)
    assert all(map(is_running, pids))
    worker.signal(signal.SIGINT)
    assert worker.wait() == 128 + signal.SIGINT
    until(lambda: not any(map(is_running, pids)))


def test_a_thread_that_ignores_the_end_of_the_grace_time_keeps_its_lease_until_the_exit(tasks, own):
    worker = own(Process([sys.executable, PROGRAMS / "processes.py", "0"]))
    job = tasks.ignore_stop.enqueue()
    until(lambda: job.status().progress, worker.output)
    worker.signal(signal.SIGTERM)
    assert worker.wait() == 1
    assert "is still running" in worker.output()
    assert job.status().state == "leased"


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["missing:app"], "no module 'missing'"),
        (["processes:queue"], "no lanemq.App"),
        (["processes", "--grace", "x"], "not a duration"),
    ],
)
def test_the_command_explains_bad_arguments(arguments, reason, monkeypatch, capsys):
    from lanemq.__main__ import main

    monkeypatch.syspath_prepend(PROGRAMS)
    monkeypatch.setattr(sys, "argv", ["lanemq", "worker", *arguments])
    with pytest.raises(SystemExit, match="2"):
        main()
    assert reason in capsys.readouterr().err
