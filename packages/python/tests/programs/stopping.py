"""Tasks that are hard to stop."""

import asyncio
import ctypes
import subprocess
import threading
import time

from lanemq import App, Job

app = App()
queue = app.queue("stopping", lease=600, options={"maxDeliveries": 1})


@queue.task(retries=0, retry_on=KeyError)
def run_program(job: Job) -> None:
    program = subprocess.Popen(["sleep", "600"])
    job.progress(program.pid)
    if program.wait():
        raise RuntimeError("the program has failed")


@queue.task(retries=0)
async def block_in_native_code(job: Job) -> None:
    """A mutex that is locked twice. Unlike a sleep, this does not return to Python after a signal."""
    libc, mutex = ctypes.CDLL(None), ctypes.create_string_buffer(128)
    libc.pthread_mutex_lock(mutex)
    job.progress("blocked")
    libc.pthread_mutex_lock(mutex)


@queue.task(retries=0)
async def wait(job: Job) -> None:
    job.progress("waiting")
    await asyncio.sleep(600)


@queue.task
def leave_a_thread() -> None:
    threading.Thread(target=time.sleep, args=[600], daemon=False).start()
