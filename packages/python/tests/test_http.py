"""Both forms of a call, against a server that sends given bytes."""

import asyncio
import contextlib
import gzip
import re
import signal
import socket
import threading
import zlib
from concurrent.futures import ThreadPoolExecutor
from socket import getaddrinfo
from unittest import mock

import pytest
from servers import until

from lanemq import App, Client, LaneError

OK = b"HTTP/1.1 200 OK\r\nCache-Control: no-store\r\n"
WHOLE = OK + b"Content-Length: 7\r\n\r\n" + b'{"a":1}'
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"
FIELDS = [b"X: a\r\n b\r\n\tc\r\n", b"X:\r\n", b"X: \xe9\r\n", b"Cache-Control: private\r\n"]
GZIPPED = gzip.compress(b'{"a":1}')
ENCODED = [
    (b"identity", b'{"a":1}'),
    (b"x-gzip", GZIPPED),
    (b"gzip,\r\n deflate", zlib.compress(GZIPPED)),
    (b"gzip\r\nContent-Encoding: deflate", zlib.compress(GZIPPED)),
    (b"gzip", gzip.compress(b'{"a":1}')),
    (b"GZip", gzip.compress(b'{"a"') + gzip.compress(b":1}")),
    (b"deflate", zlib.compress(b'{"a":1}')),
    (b"deflate", zlib.compress(b'{"a":1}', wbits=-zlib.MAX_WBITS)),
]


class Server:
    """Responds once the head of a request has arrived. Each list of responses is for one connection."""

    def __init__(self, *connections: list[bytes], closes: bool = True) -> None:
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._open = []
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        self.heads, self.served = [], 0
        threading.Thread(target=self._serve, args=[connections, closes], daemon=True).start()

    def _serve(self, connections, closes) -> None:
        with contextlib.suppress(OSError):
            for responses in connections:
                self._open.append(connection := self._listener.accept()[0])
                # Closing with unread input resets the connection, and drops what Nagle's algorithm has held back.
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for response in responses:
                    self.heads.append(connection.recv(4096).partition(b"\r\n\r\n")[0].decode())
                    for at in range(0, len(response), 5):
                        connection.sendall(response[at : at + 5])
                if closes:
                    connection.close()
                self.served += 1

    def close(self) -> None:
        for each in (self._listener, *self._open):
            each.close()


@pytest.fixture(params=["blocking", "async"])
def call(request):
    def call(target, name, *args):
        if request.param == "blocking":
            return getattr(target, name)(*args)
        return asyncio.run(getattr(target, f"a{name}")(*args))

    return call


def test_each_form_of_response_is_read(own, call):
    responses = [
        WHOLE,
        b"HTTP/1.1 103 Early Hints\r\nContent-Encoding: gzip\r\n\r\n" + WHOLE,
        OK + b'Transfer-Encoding: chunked\r\n\r\n3\r\n{"a\r\n4\r\n":1}\r\n0\r\n\r\n',
        *(OK + b"Content-Encoding: %s\r\nContent-Length: %d\r\n\r\n%s" % (n, len(b), b) for n, b in ENCODED),
        *(OK + field + WHOLE.removeprefix(OK) for field in FIELDS),
        WHOLE.replace(b"\r\n", b"\n"),
        WHOLE.replace(b"200 OK", b"200 "),
        WHOLE.replace(b"Length: 7", b"Length:\r\n 7 "),
        b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 199 Other\r\n\r\n" + WHOLE,
        CHUNKED + b'3;a=b;c="d;"\r\n{"a\r\n04 ;e\r\n":1}\r\n0\r\nContent-Encoding: gzip\r\nX: a\r\n b\r\n\r\n',
        OK + b"Transfer-Encoding: gzip, Chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(GZIPPED), GZIPPED),
        b"HTTP/1.1 100 Continue\n\n\r\n\r\n" + CHUNKED + b'7\t; a = "b" ; c\r\n{"a":1}\r\n0 ; d\r\n\r\n',
        CHUNKED + b'9\n{"a":1}\n\n\n0\n\n',
        OK + b'\r\n{"a":1}',
    ]
    client = Client(own(Server(responses)).url, retry_for=0, timeout=10)
    assert [call(client, "request", "GET", "/x") for _ in responses] == [{"a": 1}] * len(responses)


@pytest.mark.parametrize(
    "response",
    [
        b"",
        WHOLE[:20],
        WHOLE[:-1],
        b"SSH-2.0\r\n",
        CHUNKED + b"2\r\n{}\r\n",
        *(CHUNKED + size + b"\r\n{}\r\n0\r\n\r\n" for size in (b"1", b"0x2", b"-2", b"")),
        OK + b"Content-Length: 2\r\nContent-Length: 3\r\n\r\n{} ",
        OK + b"Content-Length: -2\r\n\r\n{}",
        b"HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n",
    ],
)
def test_a_broken_response_is_a_network_error(own, call, response):
    with pytest.raises(LaneError) as failure:
        call(Client(own(Server([response])).url, retry_for=0), "push", "q", 1)
    assert (failure.value.code, failure.value.outcome_unknown) == ("network", True)


@pytest.mark.parametrize("coding", [b"chunked\t", b"chunked,", b", chunked , ", b"\r\n chunked"])
def test_each_spelling_of_chunked_is_read(own, coding):
    server = own(Server([CHUNKED.replace(b"chunked", coding) + b"2\r\n{}\r\n0\r\n\r\n"]))
    assert Client(server.url, retry_for=0).request("GET", "/x") == {}


def test_a_connection_that_the_server_has_closed_is_not_used_again(own, call):
    server = own(Server([WHOLE], [WHOLE]))
    client = Client(server.url, retry_for=0)
    call(client, "request", "GET", "/x")
    until(lambda: server.served)
    assert call(client, "request", "GET", "/x") == {"a": 1}


@pytest.mark.parametrize("closes", [False, True])
def test_a_refusal_before_the_end_of_the_request_is_read(own, call, closes):
    server = own(Server([b"HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n"], closes=closes))
    with pytest.raises(LaneError) as failure:
        call(Client(server.url, retry_for=0), "push", "q", "x" * 12_000_000)
    assert failure.value.code == "body_too_large"


def test_a_silent_server_meets_the_timeout_of_a_request_or_of_a_result(own, call):
    url = own(Server()).url
    with pytest.raises(LaneError, match="timed out"):
        call(Client(url, timeout=0.05, retry_for=0), "push", "q", 1)
    with pytest.raises(TimeoutError):
        call(App(url, timeout="1h").queue("q").job("p", "k"), "result", 0)


def test_the_timeout_error_of_a_signal_handler_ends_a_blocking_call(own):
    def expire(*_):
        raise TimeoutError("the alarm")

    def interrupt():
        until(lambda: server.heads)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    server = own(Server([b""], closes=False))
    previous = signal.signal(signal.SIGUSR1, expire)
    try:
        with pytest.raises(TimeoutError, match="the alarm"):
            threading.Thread(target=interrupt).start()
            Client(server.url, timeout=3, retry_for=0).push("q", 1)
    finally:
        signal.signal(signal.SIGUSR1, previous)


@pytest.mark.parametrize("kind", [KeyboardInterrupt, SystemExit, RuntimeError])
def test_the_exception_of_a_signal_handler_passes_through_the_parser(own, monkeypatch, kind):
    def interrupted(_):
        raise kind

    monkeypatch.setattr("lanemq._transport.http._decode_headers", interrupted)
    with pytest.raises(kind):
        Client(own(Server([WHOLE])).url, retry_for=0).request("GET", "/x")


def test_the_path_and_the_headers_of_a_client_are_sent(own, call):
    server = own(Server([WHOLE]))
    url = server.url.replace("127.0.0.1", "localhost")
    call(Client(f"{url}/mq/", token="new", headers={"authorization": "old", "X-A": "b"}), "request", "get", "/x?y")
    assert server.heads[0].startswith(f"GET /mq/x?y HTTP/1.1\r\nHost: {url.removeprefix('http://')}\r\n")
    assert re.findall(r"(?im)^(?:authorization|x-a): ([^\r]*)", server.heads[0]) == ["Bearer new", "b"]
    with pytest.raises(ValueError, match="X-A"):
        call(Client(url, headers={"X-A": "b\r\nX-B: c"}), "request", "GET", "/x")
    with pytest.raises(ValueError, match="method"):
        call(Client(url), "request", "GET /y", "/x")


def test_a_blocking_call_in_an_event_loop_does_not_wait_for_the_calls_of_that_loop(lanemq, monkeypatch):
    monkeypatch.setattr("lanemq._transport.transport._CONCURRENT_CALLS_MAX", 1)

    async def main():
        first = asyncio.create_task(lanemq.client.aincr("n", "a", ttl=None))
        await asyncio.sleep(0)
        return lanemq.client.incr("n", "b", ttl=None), await first

    assert asyncio.run(main()) == (1, 1)


def test_threads_beyond_the_limit_wait_their_turn(lanemq, monkeypatch):
    monkeypatch.setattr("lanemq._transport.transport._CONCURRENT_CALLS_MAX", 2)
    with ThreadPoolExecutor(8) as pool:
        counts = pool.map(lambda _: lanemq.client.incr("n", "a", ttl=None), range(40))
        assert sorted(counts) == list(range(1, 41))


def test_a_cancelled_call_leaves_no_response_for_the_next(lanemq):
    async def main():
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(lanemq.client.astatus("q", "p", "k", wait=20, wait_if_unknown=True), 0.05)
        return await lanemq.client.apush("q", 1, partition="p", key="k")

    lanemq.client.configure("q")
    assert asyncio.run(main()).key == "k"


def test_the_end_of_a_body_follows_rfc_9112(own):
    empty = b"HTTP/1.1 204 No Content\r\nCache-Control: no-store\r\nContent-Length: 7\r\n\r\n"
    server = own(Server([empty, OK + b"Transfer-Encoding: gzip\r\n\r\n" + GZIPPED], [WHOLE.replace(b"1.1", b"1.0")]))
    client = Client(server.url, retry_for=0)
    assert [client.request("GET", "/x") for _ in range(3)] == [None, {"a": 1}, {"a": 1}]


@pytest.mark.parametrize(("status", "code"), [(200, "network"), (413, "body_too_large")])
def test_a_coding_that_the_client_has_not_asked_for_is_named(own, status, code):
    server = own(Server([b"HTTP/1.1 %d X\r\nContent-Encoding: br\r\nContent-Length: 1\r\n\r\n;" % status]))
    with pytest.raises(LaneError, match="coding 'br'") as failure:
        Client(server.url, retry_for=0).request("GET", "/x")
    assert failure.value.code == code
    assert "Accept-Encoding: identity" in server.heads[0]


def test_a_call_that_waits_for_a_new_connection_takes_one_that_becomes_free():
    with contextlib.ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        client = Client(f"http://127.0.0.1:{listener.getsockname()[1]}")
        pool = stack.enter_context(ThreadPoolExecutor())
        first = pool.submit(client.request, "GET", "/api/v1/first")
        served = stack.enter_context(listener.accept()[0])
        served.settimeout(8)
        assert b"/first" in served.recv(4096)
        # With a full backlog, the kernel ignores further attempts.
        stack.enter_context(socket.create_connection(listener.getsockname()))
        opened = threading.Event()
        stack.enter_context(mock.patch("socket.getaddrinfo", lambda *a, **k: opened.set() or getaddrinfo(*a, **k)))
        second = pool.submit(client.request, "GET", "/api/v1/second")
        assert opened.wait(8)
        served.sendall(WHOLE)
        assert b"/second" in served.recv(4096)
        served.sendall(WHOLE)
        assert [first.result(), second.result()] == [{"a": 1}, {"a": 1}]
