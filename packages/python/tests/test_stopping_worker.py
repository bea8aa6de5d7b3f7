"""A worker that stops gracefully must leave no lease behind, or that lane stands still until the lease expires."""

import asyncio
import subprocess
import sys
from urllib.parse import urlsplit

from servers import Broker, free_port

from lanemq import App, Worker


def test_a_stop_leaves_no_lease_behind_if_a_response_is_late(own, tmp_path):
    url, port = own(Broker(tmp_path / "data", port=free_port())).url, free_port()
    direct, app = App(url), App(f"http://127.0.0.1:{port}")

    def send() -> None: ...

    app.queue("mail").task(name="send")(send)
    declared = direct.queue("mail").declare(name="send")(send)

    async def main():
        passes = asyncio.Event()
        passes.set()

        async def pipe(reader, writer, is_response):
            try:
                while data := await reader.read(65536):
                    if is_response:
                        await passes.wait()
                    writer.write(data)
            except ConnectionError:
                pass
            finally:
                writer.close()

        async def relay(reader, writer):
            up_reader, up_writer = await asyncio.open_connection("127.0.0.1", urlsplit(url).port)
            await asyncio.gather(pipe(reader, up_writer, False), pipe(up_reader, writer, True))

        server = await asyncio.start_server(relay, "127.0.0.1", port)
        async with asyncio.timeout(60), Worker(app):
            await (await declared.aenqueue()).aresult()
            # Lets the worker send its next long poll.
            await asyncio.sleep(0.5)
            passes.clear()
            ref = await declared.aenqueue()
            while (await ref.astatus()).state != "leased":
                await asyncio.sleep(0.01)
            asyncio.get_running_loop().call_later(0.6, passes.set)
        server.close()
        return (await ref.astatus()).state

    assert asyncio.run(main()) != "leased"


def test_a_worker_that_was_created_before_a_fork_pops_under_its_listed_name(own, tmp_path):
    """The broker finds the long polls of a worker that stops by the name in its heartbeat."""
    program = """
import asyncio, os, sys
from lanemq import App, Worker
app = App(sys.argv[1])
has_started, may_end = asyncio.Event(), asyncio.Event()

@app.queue("mail").task(name="send")
async def send() -> None:
    has_started.set()
    await may_end.wait()

worker = Worker(app)
if pid := os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))

async def main():
    async with asyncio.timeout(50), worker:
        ref = await send.aenqueue()
        await has_started.wait()
        print((await ref.astatus()).worker, (await asyncio.to_thread(app.workers))[0].name)
        may_end.set()

asyncio.run(main())
"""
    url = own(Broker(tmp_path / "data", port=free_port())).url
    holder, listed = subprocess.check_output([sys.executable, "-c", program, url], text=True, timeout=60).split()
    assert holder == listed
