"""A worker that stops gracefully must leave no lease behind, or that lane stands still until the lease expires."""

import asyncio
import subprocess
import sys
from urllib.parse import urlsplit

import pytest
from servers import Broker, free_port

from lanemq import App, Worker
from lanemq._base.errors import LaneConnectionError
from lanemq._transport.transport import _Sender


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


@pytest.mark.parametrize("is_cancellation_lost", [False, True])
def test_a_lost_response_does_not_hold_its_lane(app: App, monkeypatch, is_cancellation_lost):
    @app.queue("mail", lease=3600).task
    def send() -> None: ...

    exchange, losses = _Sender._exchange, ["response", *["cancellation"] * is_cancellation_lost]

    async def lose(self, request, *rest):
        if request.path.endswith("/cancel") and losses == ["cancellation"]:
            raise LaneConnectionError(f"the {losses.pop()} is lost", "network")
        response = await exchange(self, request, *rest)
        if request.pop_id and response[0] == 200 and "response" in losses:
            error = LaneConnectionError(f"the {losses.pop(0)} is lost", "network")
            error.outcome_unknown = True
            raise error
        return response

    monkeypatch.setattr(_Sender, "_exchange", lose)

    async def main():
        ref = await send.aenqueue()
        async with asyncio.timeout(120), Worker(app):
            await ref.aresult()
        return (await ref.astatus()).attempts

    assert (asyncio.run(main()), losses) == (1, [])


def test_a_repeated_pop_cancels_its_other_copies_and_keeps_its_lease(app: App, monkeypatch):
    is_cancelled, exchange = asyncio.Event(), _Sender._exchange

    async def repeat(self, request, *rest):
        response = await exchange(self, request, *rest)
        if "/cancel?keep=" in request.path and response[0] == 200:
            loop.call_soon_threadsafe(is_cancelled.set)
        return await exchange(self, request, *rest) if request.pop_id and response[0] == 200 else response

    @app.queue("mail", lease=3600).task
    async def send() -> None:
        runs.append(await is_cancelled.wait())

    async def main():
        ref = await send.aenqueue()
        async with asyncio.timeout(120), Worker(app):
            await ref.aresult()

    monkeypatch.setattr(_Sender, "_exchange", repeat)
    with asyncio.Runner() as runner:
        loop, runs = runner.get_loop(), []
        runner.run(main())
    assert runs == [True]


def test_a_worker_that_was_created_before_a_fork_pops_under_its_listed_name(own, tmp_path):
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


def test_a_pop_is_cancelled_if_its_response_says_that_a_failed_shard_may_have_a_lease(app: App, monkeypatch):
    paths, exchange = [], _Sender._exchange

    async def mark(self, request, *rest):
        response = await exchange(self, request, *rest)
        paths.append(request.path)
        if request.pop_id:
            response[1]["lanemq-pop-id"] = request.pop_id
        return response

    @app.queue("mail").task
    async def send() -> None: ...

    async def main():
        ref = await send.aenqueue()
        async with asyncio.timeout(120), Worker(app):
            await ref.aresult()

    monkeypatch.setattr(_Sender, "_exchange", mark)
    asyncio.run(main())
    assert any("/cancel?keep=" in path for path in paths)
