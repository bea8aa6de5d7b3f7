"""Tasks for the tests of hooks and replacement in child processes. Hooks append to the file that EVENTS names."""

import asyncio
import atexit
import os
import sys
import time

from lanemq import App, DeadLetter, Job, RetryLater

app = App()
queue = app.queue("children")
kept = []


def record(text: str) -> None:
    with open(os.environ["EVENTS"], "a") as file:
        print(text, file=file)


@app.hook
def swallow(job):
    try:
        yield
    except ChildProcessError as error:
        record(f"{job.task} {error!r}")
        if job.task == "crash_once":
            raise RetryLater(0) from error
    except Exception as error:
        record(f"{job.task} {error!r}")


@queue.task(run_in="process", lane="a")
def grow(mebibytes: int) -> int:
    if not kept:
        atexit.register(record, f"exit {os.getpid()}")
    kept.append(b"x" * (mebibytes << 20))
    return os.getpid()


@queue.task(run_in="process", lane="a", retries=0)
async def use_shared_connection(exits: bool = False) -> int:
    """Like a client's pool, the server and the connection are bound to the loop that created them."""

    async def echo(reader, writer):
        while line := await reader.readline():
            writer.write(line)

    if exits:
        sys.exit(3)
    if not kept:
        server = await asyncio.start_server(echo, "127.0.0.1")
        kept.extend([server, *await asyncio.open_connection(*server.sockets[0].getsockname())])
    _, reader, writer = kept
    writer.write(b"ping\n")
    assert await reader.readline() == b"ping\n"
    return os.getpid()


@queue.task(run_in="process", lane="a", retries=1, retry_on=KeyError, timeout=0.5)
def hang() -> None:
    time.sleep(600)


@queue.task(run_in="process", lane="a", retries=1, retry_on=KeyError)
def fail(how: str) -> None:
    if how == "crash":
        os._exit(7)
    raise KeyError(how) if how == "key" else ValueError(how)


@queue.task(run_in="process", retries=0)
def crash_once(marker: str) -> None:
    if not os.path.exists(marker):
        os.mkdir(marker)
        os._exit(7)


@queue.task(run_in="process", lane="a", retries=0)
async def leave_a_reporter(job: Job, leaves: bool) -> None:
    async def report(release):
        await release.wait()
        job.progress("of the first job")

    if leaves:
        kept.extend([release := asyncio.Event(), asyncio.create_task(report(release))])
    else:
        job.progress("of the second job")
        kept[0].set()
        await kept[1]


@queue.task(run_in="process", lane="a", retries=0)
async def fail_beside_a_thread() -> None:
    loop, has_begun = asyncio.get_running_loop(), asyncio.Event()

    def upload():
        loop.call_soon_threadsafe(has_begun.set)
        asyncio.run_coroutine_threadsafe(asyncio.sleep(0.2), loop).result()
        record("uploaded")

    loop.run_in_executor(None, upload)
    await has_begun.wait()
    raise DeadLetter("it gave up")


@queue.task(run_in="process", lane="a", retries=0)
def close_own_loop() -> None:
    try:
        loop = asyncio.get_event_loop()
    except RuntimeError:
        loop = asyncio.new_event_loop()
    loop.close()
