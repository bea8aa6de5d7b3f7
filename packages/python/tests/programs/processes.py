"""Tasks that run in child processes. As a script, it is its own worker."""

import asyncio
import contextlib
import ctypes
import multiprocessing
import os
import re
import signal
import subprocess
import sys
import time
from concurrent.futures import ProcessPoolExecutor

from lanemq import App, Job, RetryLater, Worker

app = App()
queue = app.queue("processes", lease=60)


@queue.task(run_in="process", lane="a")
def identify(job: Job) -> int:
    if job.attempt == 1:
        raise RetryLater(0)
    job.progress("half")
    return os.getpid()


@queue.task(run_in="process", lane="a", retries=0)
def crash(how: str) -> None:
    if how == "signal":
        os.kill(os.getpid(), signal.SIGKILL)
    os._exit(7) if how == "exit" else sys.exit("in Python")


@queue.task(run_in="process", account="a")
def crash_after_refusal(job: Job) -> None:
    def refuse() -> None:
        raise RetryLater("1h", "busy", pause="account")

    try:
        job.sync.step("call", refuse)
    finally:
        os._exit(7)


def spin(job: Job) -> None:
    """Starts a program, and then holds the GIL."""
    job.progress([os.getpid(), subprocess.Popen(["sleep", "600"]).pid])
    re.match("(a+)+$", "a" * 100 + "b")


@queue.task(run_in="process", retries=0, timeout=0.5)
def spin_briefly(job: Job) -> None:
    spin(job)


@queue.task(run_in="process")
def spin_forever(job: Job) -> None:
    spin(job)


@queue.task(run_in="process", retries=0, timeout=0.3)
def sleep_in_step(job: Job) -> None:
    try:
        with contextlib.suppress(Exception):
            job.sync.step("sleep", lambda: time.sleep(600))
    finally:
        time.sleep(0.25)
        job.progress("cleaned up")


@queue.task(run_in="process", retries=0, timeout=0.3)
async def wait_in_coroutine(job: Job) -> None:
    try:
        await asyncio.sleep(600)
    finally:
        await asyncio.sleep(0.25)
        job.progress("cleaned up")


@queue.task(run_in="process", retries=0, timeout=0.3)
async def block_coroutine(job: Job) -> None:
    try:
        time.sleep(600)
    finally:
        await asyncio.sleep(0.25)
        job.progress("cleaned up")


@queue.task(run_in="process", retries=0, timeout=0.3)
def ignore_timeout() -> None:
    while True:
        with contextlib.suppress(BaseException):
            time.sleep(600)


def start_programs(job: Job) -> None:
    signal_ignored = subprocess.Popen(["sh", "-c", "trap '' IO; echo; exec sleep 600"], stdout=subprocess.PIPE)
    signal_ignored.stdout.readline()
    bare = subprocess.Popen(["sleep", "600"], env={})
    forked = multiprocessing.get_context("fork").Process(target=time.sleep, args=[600])
    forked.start()
    job.write("started")
    job.write(
        [signal_ignored.pid, bare.pid, forked.pid, subprocess.Popen(["sleep", "600"], start_new_session=True).pid]
    )


@queue.task
def start_in_thread(job: Job) -> None:
    start_programs(job)
    time.sleep(600)


@queue.task(run_in="process")
def start_in_process(job: Job) -> None:
    start_programs(job)
    # PyDLL keeps the GIL, as a computation in native code does.
    ctypes.PyDLL(None).sleep(600)


@queue.task(run_in="process")
def write(job: Job, size: int) -> None:
    job.write("é" * size)


@queue.task
async def exit_in_background() -> None:
    async def leave() -> None:
        sys.exit(1)

    await asyncio.wait([asyncio.create_task(leave())])


@queue.task
def ignore_stop(job: Job) -> None:
    job.progress("started")
    time.sleep(600)


def terminate_a_fork() -> int | None:
    context = multiprocessing.get_context("fork")
    started = context.Event()
    process = context.Process(target=lambda: (started.set(), time.sleep(20)))
    process.start()
    started.wait()
    process.terminate()
    process.join()
    return process.exitcode


@queue.task
def fork_in_thread() -> int | None:
    return terminate_a_fork()


@queue.task(run_in="process")
def fork_in_process() -> int | None:
    return terminate_a_fork()


def square(n: int) -> int:
    return n * n


@queue.task(run_in="process", retries=0)
def use_pool(method: str) -> int:
    with ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:
        return pool.submit(square, 7).result()


@queue.task(run_in="process", retries=2)
def abandon_program(job: Job, notes: str) -> None:
    program = subprocess.Popen(["sleep", "600"]).pid if job.attempt == 2 else 0
    with open(notes, "a") as file:
        print(os.getpid(), program, file=file)
    assert job.attempt == 3


@queue.task(run_in="process", lane="a")
def leave_alarm() -> int:
    return signal.alarm(600)


@app.queue("brief", lease=1).task(run_in="process")
def outlive_own_ack(job: Job) -> None:
    app.client.transaction().ack(job).commit()
    time.sleep(0.8)
    print("after the ack, in", os.environ.get("HOOKED"))


if __name__ == "__main__":
    Worker(app, grace=sys.argv[1]).run()
