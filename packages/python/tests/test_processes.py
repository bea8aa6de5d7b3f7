import asyncio
import importlib
import os
import signal
import subprocess
import sys

import pytest
from servers import PROGRAMS, Broker, Process, beside, is_running, until

from lanemq import App, JobFailed, Worker
from lanemq._worker.processes import ProcessExecutor, _Child


@pytest.fixture
def tasks(lanemq, real_children, monkeypatch):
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


def test_the_pause_of_a_step_outlasts_its_process(tasks):
    job = tasks.crash_after_refusal.enqueue()
    beside([Worker(tasks.app)], lambda: until(lambda: job.status().error))
    assert "exited with code 7" in job.status().error
    assert job.status().pause.reason == "busy"


def test_a_timeout_ends_the_process_and_what_it_started(lanemq, tasks):
    job = tasks.spin_briefly.enqueue()
    [error] = lanemq.drain(tasks.app).errors
    assert error.startswith("TimeoutError: the job ran for more than 0.5 s") and 're.match("(a+)+$"' in error
    pids = job.status().progress
    until(lambda: not any(map(is_running, pids)))


@pytest.mark.parametrize("name", ["sleep_in_step", "wait_in_coroutine", "block_coroutine"])
def test_a_timeout_raises_inside_the_task(lanemq, tasks, name):
    job = getattr(tasks, name).enqueue()
    [error] = lanemq.drain(tasks.app).errors
    assert error.startswith("TimeoutError: the job ran for more than 0.3 s") and "sleep(600)" in error
    assert job.status().progress == "cleaned up"


def test_a_task_that_ignores_its_timeout_is_killed(lanemq, tasks, monkeypatch):
    monkeypatch.setattr("lanemq._worker.processes._CLEANUP_SECONDS", 0.3)
    tasks.ignore_timeout.enqueue()
    assert lanemq.drain(tasks.app).errors == ["TimeoutError: the job ran for more than 0.3 s"]


def test_a_child_starts_with_the_worker_and_logs_as_it_does(lanemq, own):
    worker = own(Process([sys.executable, PROGRAMS / "logs.py"]))
    worker.wait_for("the worker is ready")
    assert worker.output().count("imported") == 2
    App().queue("logs").declare(name="speak")(lambda: None).enqueue().result(60)
    worker.wait_for("last")
    lines = [line for line in worker.output().splitlines() if not line.startswith(("  ", "root lanemq"))]
    assert lines == [
        *["imported"] * 2,
        "audit: in speak",
        "root shop: debug 1 for acme",
        "root shop: failed",
        "Traceback (most recent call last):",
        "ValueError: the cause for None",
        "root shop: last for [[...]]",
    ]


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


def test_a_thread_that_ignores_the_end_of_the_grace_time_is_returned_at_the_exit(tasks, own):
    worker = own(Process([sys.executable, PROGRAMS / "processes.py", "0"]))
    job = tasks.ignore_stop.enqueue()
    until(lambda: job.status().progress, worker.output)
    worker.signal(signal.SIGTERM)
    assert worker.wait() == 1
    assert "is still running" in worker.output()
    assert (job.status().state, job.status().error) == ("retrying", "interrupted: shutdown")


def test_a_task_can_terminate_its_forks_and_a_process_has_hooks_and_outlives_its_own_ack(tasks, own):
    worker = own(Process([sys.executable, "-m", "lanemq", "worker", "hooked:app", "--concurrency", 1], cwd=PROGRAMS))
    for task in (tasks.fork_in_thread, tasks.fork_in_process):
        assert task.enqueue().result(60) == -signal.SIGTERM
    tasks.outlive_own_ack.enqueue()
    worker.wait_for("after the ack, in outlive_own_ack")


def test_a_task_that_a_process_would_not_find_is_refused(tasks):
    for function in (tasks.spin, tasks.identify.function):
        app = App()
        app.queue("docs").task(run_in="process")(function)
        with pytest.raises(TypeError, match="top of a module"):
            Worker(app)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["missing:app"], "no module 'missing'"),
        (["processes:queue"], "no lanemq.App"),
        (["processes", "--queue-concurrency", "brief"], "such as imports=2"),
        (["processes", "--strict-order", "--queue-concurrency", "brief=1,mail=2"], "names 'mail'"),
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


@pytest.mark.parametrize("fault", ["raise ImportError('a broken deploy')", "os._exit(3)"])
def test_a_child_that_cannot_load_its_task_stops_the_worker_and_costs_jobs_nothing(
    lanemq, real_children, tmp_path, monkeypatch, fault
):
    (tmp_path / "fragile.py").write_text(f"""if True:
        import os, lanemq
        app = lanemq.App()
        if os.path.exists({str(tmp_path / "broken")!r}):
            {fault}

        @app.queue("docs").task(run_in="process", retries=0)
        def work(job: lanemq.Job, breaks: bool = False):
            if breaks:
                open({str(tmp_path / "broken")!r}, "w").close()
                work.enqueue()
                os._exit(0)
            return job.attempt
    """)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "fragile", raising=False)
    monkeypatch.setattr("lanemq._worker.processes._START_FAILURES_MAX", 2)
    fragile = importlib.import_module("fragile")
    fragile.work.enqueue(breaks=True)
    for failure in ("could not start a job", "could not load its tasks"):
        with pytest.raises(ChildProcessError, match=failure):
            asyncio.run(Worker(fragile.app, concurrency=1).arun())
    (tmp_path / "broken").unlink()
    assert (lanemq.drain(fragile.app).completed, fragile.app.queue("docs").counts()["failed"]) == (1, 1)


def test_a_task_of_the_workers_script_can_use_a_process_pool(tasks, own):
    own(Process([sys.executable, PROGRAMS / "processes.py", 0]))
    assert [tasks.use_pool.enqueue(method).result(60) for method in ("forkserver", "spawn")] == [49, 49]


def test_the_programs_of_a_job_that_has_raised_end_before_its_retry(lanemq, tasks, tmp_path):
    tasks.abandon_program.enqueue(str(tmp_path / "notes"))
    assert lanemq.drain(tasks.app).completed == 1
    first, _, second, program, third, _ = map(int, (tmp_path / "notes").read_text().split())
    assert first == second != third
    assert not is_running(program)


def test_an_alarm_does_not_outlast_its_job(lanemq, tasks):
    jobs = [tasks.leave_alarm.enqueue() for _ in range(2)]
    lanemq.drain(tasks.app)
    assert [job.result() for job in jobs] == [0, 0]


def test_output_streams_while_the_gil_is_held_and_programs_end_with_a_killed_worker(tasks, own):
    worker = own(Process([sys.executable, PROGRAMS / "processes.py", "0"]))
    bystander = own(Process(["sleep", "600"]))
    jobs = [tasks.start_in_thread.enqueue(), tasks.start_in_process.enqueue()]
    pids = [next(each.chunks[-1] for each in job.output() if each.chunks != ["started"]) for job in jobs]
    worker.kill()
    for *attached, detached in pids:
        until(lambda pids=attached: not any(map(is_running, pids)))
        assert is_running(detached)
        os.kill(detached, signal.SIGKILL)
    assert bystander.exit_code is None


def test_a_process_learns_whether_its_output_is_stored(tasks, own, tmp_path, monkeypatch):
    monkeypatch.setenv("LANEMQ_TEST_BROKER", f"{own(Broker(tmp_path, '--max-body-bytes', '900KiB')).url} unused")

    def test():
        with pytest.raises(JobFailed, match="Keep large values elsewhere"):
            tasks.write.enqueue(500_000).result(60)
        assert [each.chunks for each in tasks.write.enqueue(400_000).output()] == [["é" * 400_000]]

    beside([Worker(tasks.app, concurrency=1)], test)


def test_a_fork_in_another_thread_does_not_block_the_start_of_a_child(tasks, own):
    program = """if True:
        import multiprocessing, subprocess, threading, time, lanemq, processes

        def fork_exec(*args, original=subprocess._fork_exec):
            if threading.current_thread().name == "lanemq-io":
                fork = multiprocessing.get_context("fork").Process(target=time.sleep, args=[600], daemon=True)
                thread = threading.Thread(target=fork.start)
                thread.start()
                thread.join(1)
            return original(*args)

        subprocess._fork_exec = fork_exec
        lanemq.Worker(processes.app).run()
    """
    own(Process([sys.executable, "-c", program], cwd=PROGRAMS))
    assert tasks.identify.enqueue().result(60) > 0


def test_a_job_expires_while_its_process_starts(lanemq, tasks, monkeypatch):
    start = _Child.start

    async def start_late():
        await asyncio.sleep(1.1)
        return await start()

    monkeypatch.setattr(_Child, "start", start_late)
    monkeypatch.setattr(ProcessExecutor, "preload", lambda *_: asyncio.sleep(0))
    ref = tasks.write.using(expires="1s").enqueue(1)
    drained = lanemq.drain(tasks.app)
    assert (ref.status().phase, drained.completed, drained.retried) == ("expired", 0, 0)
