"""A worker that stops gracefully must leave no lease behind, or that lane stands still until the lease expires."""

import asyncio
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
