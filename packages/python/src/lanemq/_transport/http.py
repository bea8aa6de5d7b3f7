"""HTTP/1.1 connections. Their sockets belong to no event loop, so threads and loops share one pool."""

from __future__ import annotations

import contextlib
import errno
import functools
import gzip
import os
import re
import socket
import ssl
import zlib
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, NamedTuple

import httptools

from .._base.clock import monotonic
from .._base.drivers import driver

_CONNECT_SECONDS = 10.0
# A host's other IP addresses get their turn after this time.
_NEXT_IP_SECONDS = 2.0
_IDLE_SECONDS = 15.0
_ABANDON_CHECK_SECONDS = 0.25
_READ_BYTES = 64 * 1024
# In the order in which a recipient removes their codings.
_CODING_FIELDS = ("transfer-encoding", "content-encoding")
_HEAD = re.compile(rb"[\r\n]*+.*?\n\r?\n", re.DOTALL)
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]+)[ \t]*(?:;.*)?")


def is_from_signal_handler(error: OSError) -> bool:
    """Programs limit a call with `signal.alarm` and a handler that raises TimeoutError. A network's has a number."""
    return isinstance(error, TimeoutError) and error.errno is None


class Origin(NamedTuple):
    host: str
    port: int
    tls: ssl.SSLContext | None


class Deadline(NamedTuple):
    at: float
    should_abandon: Callable[[], Awaitable[bool]] | None
    """Asked regularly while the socket is silent."""

    def within(self, seconds: float) -> Deadline:
        return Deadline(min(self.at, monotonic() + seconds), self.should_abandon)

    async def wait(self, sock: socket.socket, *, is_writing: bool = False) -> None:
        ready, timeout = driver().ready, self.at - monotonic()
        while timeout > 0:
            if self.should_abandon is not None:
                timeout = min(timeout, _ABANDON_CHECK_SECONDS)
            if await ready(sock, timeout, is_writing=is_writing):
                return
            if self.should_abandon is not None and await self.should_abandon():
                break
            timeout = self.at - monotonic()
        # The response may have arrived while the caller's event loop was blocked.
        if not await ready(sock, 0, is_writing=is_writing):
            raise TimeoutError(errno.ETIMEDOUT, "timed out")


@functools.lru_cache(maxsize=16)
def _decode_headers(lines: tuple[tuple[bytes, bytes], ...]) -> Mapping[str, str]:
    """Most responses have the headers of the one before. Of a repeated field the first counts, except for codings."""
    headers: dict[str, str] = {}
    for raw_name, raw_value in lines:
        name, value = raw_name.decode("latin-1").lower().strip(), raw_value.decode("latin-1").strip()
        if name not in headers:
            headers[name] = value
        elif name in _CODING_FIELDS:
            headers[name] += f",{value}"
    return headers


def _decompress(body: bytes, coding: str) -> bytes:
    if coding in ("gzip", "x-gzip"):
        return gzip.decompress(body)
    if coding == "deflate" and body:
        # Some servers leave out the header of the zlib format.
        return zlib.decompress(body, zlib.MAX_WBITS if body[0] & 0x0F == zlib.DEFLATED else -zlib.MAX_WBITS)
    if coding in ("br", "zstd", "compress", "x-compress"):
        raise ValueError(f"the coding {coding!r} is not supported, so turn it off in the proxy")
    # `chunked` is already removed, and some servers name a character set here.
    return body


class _ChunkedBody:
    """httptools refuses whitespace in a chunk extension, and misses `chunked` before a tab or comma."""

    def __init__(self, on_body: Callable[[bytes], None]) -> None:
        self.unread = bytearray()
        self._on_body = on_body
        self._size: int | None = None
        """Of the current chunk. It is None before a size, and 0 in the trailer."""

    def feed(self, data: bytes) -> bool:
        """True at the end of the body."""
        self.unread += data
        while (end := self.unread.find(b"\n", start := self._size or 0)) >= 0:
            chunk, line = bytes(self.unread[:start]), self.unread[start:end].removesuffix(b"\r")
            del self.unread[: end + 1]
            if self._size is None and (match := _CHUNK_SIZE.fullmatch(line)):
                self._size = int(match[1], 16)
            elif chunk and not line:
                self._on_body(chunk)
                self._size = None
            elif self._size != 0:
                raise ConnectionError("the response is not valid HTTP: invalid chunk size")
            elif not line:
                return True
        return False


class Response:
    """Header names are in lower case. httptools calls the members that start with `on_`."""

    status = 0
    body = b""
    is_complete = False
    keeps_alive = False
    _chunked: _ChunkedBody | None = None
    _start = b""
    """The input up to the read that has ended the final head."""
    _heads = 0

    def __init__(self, *, has_body: bool) -> None:
        self.headers: Mapping[str, str] = {}
        self._has_body = has_body
        self._header_lines: list[tuple[bytes, bytes]] = []
        self._chunks: list[bytes] = []
        self.on_body = self._chunks.append
        self._parser = httptools.HttpResponseParser(self)
        # RFC 9112 has a client accept folded fields, and lets it accept a bare LF. They endanger only intermediaries.
        self._parser.set_dangerous_leniencies(lenient_headers=True, lenient_optional_cr_before_lf=True)

    def feed(self, data: bytes) -> None:
        """Empty data means that the connection has ended."""
        if data and self._chunked:
            self._feed_chunks(self._chunked, data)
        elif data:
            if self.status < 200:
                self._start += data
            try:
                self._parser.feed_data(data)
            except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
                self.keeps_alive &= self._chunked is not None
                # httptools wraps what is raised in a callback, which may be a KeyboardInterrupt.
                raised = error.__context__ if isinstance(error, httptools.HttpParserCallbackError) else None
                if raised is not None and not isinstance(raised, ConnectionError):
                    raise raised from None
                if self._chunked:
                    self._feed_chunks(self._chunked, _HEAD.sub(b"", self._start, count=self._heads))
                elif not self.is_complete:
                    raise ConnectionError(f"the response is not valid HTTP: {error}") from None
        elif self.status < 200 or "content-length" in self.headers or self._chunked:
            raise ConnectionError("the server closed the connection")
        else:
            self.is_complete = True
        if self.is_complete:
            del self._parser  # It refers back to this object.
            self.body = self._decoded(b"".join(self._chunks))

    def _feed_chunks(self, body: _ChunkedBody, data: bytes) -> None:
        self.is_complete = body.feed(data)
        if self.is_complete and body.unread:
            self.keeps_alive = False

    def _codings(self, field: str) -> list[str]:
        """The last applied comes first."""
        return self.headers[field].lower().replace(",", " ").split()[::-1] if field in self.headers else []

    def _decoded(self, body: bytes) -> bytes:
        try:
            for field in _CODING_FIELDS if body else ():
                body = functools.reduce(_decompress, self._codings(field), body)
        except (zlib.error, gzip.BadGzipFile, EOFError, ValueError) as error:
            reason = f"the response cannot be decompressed: {error}"
            if self.status < 300:
                raise ConnectionError(reason) from None
            # The status, such as 413, still says what to do.
            return reason.encode()
        return body

    def on_header(self, name: bytes, value: bytes) -> None:
        self._header_lines.append((name, value))

    def on_message_begin(self) -> None:
        if self.is_complete:
            raise ConnectionError("a second response")

    def on_headers_complete(self) -> None:
        self.status = self._parser.get_status_code()
        self.is_complete = self.status >= 200 and not self._has_body
        self.headers = _decode_headers(tuple(self._header_lines))
        # After an interim response, such as 103, the final one follows.
        self._header_lines.clear()
        self._heads += 1
        has_body = self._has_body and self.status >= 200 and self.status not in (204, 304)
        if has_body and self._codings("transfer-encoding")[:1] == ["chunked"]:
            self._chunked, self.keeps_alive = _ChunkedBody(self.on_body), self._parser.should_keep_alive()
            raise ConnectionError("a chunked body")  # Only an exception stops the parser.

    def on_message_complete(self) -> None:
        if self.status >= 200:
            self.is_complete, self.keeps_alive = True, self._parser.should_keep_alive()


class _TLSStream:
    """Encrypts and decrypts, without I/O."""

    def __init__(self, context: ssl.SSLContext, host: str) -> None:
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self.incoming, self.outgoing, server_hostname=host.rstrip("."))

    def shake_hands(self) -> bool:
        """False while it needs more input."""
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False
        return True

    def encrypt(self, data: bytes) -> bytes:
        rest = memoryview(data)
        while rest:
            rest = rest[self._tls.write(rest) :]
        return self.outgoing.read()

    def decrypt(self, data: bytes, response: Response) -> None:
        self.incoming.write(data)
        with contextlib.suppress(ssl.SSLWantReadError):
            while not response.is_complete:
                response.feed(self._tls.read(_READ_BYTES))


class Connection:
    idle_since = 0.0
    _socket: socket.socket | None = None
    _tls: _TLSStream | None = None

    def __init__(self, origin: Origin) -> None:
        self.origin = origin

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()

    __del__ = close

    async def open(self, deadline: Deadline) -> None:
        host, port, context = self.origin
        *others, last = await _resolve(host, port, deadline)
        for candidate in others:
            try:
                sock = await self._connect(candidate, deadline.within(_NEXT_IP_SECONDS))
                break
            except OSError as error:
                if is_from_signal_handler(error):
                    raise
        else:
            sock = await self._connect(last, deadline)
        if context is not None:
            self._tls = _TLSStream(context, host)
            await _shake_hands(sock, self._tls, deadline)

    async def _connect(self, candidate: tuple[Any, ...], deadline: Deadline) -> socket.socket:
        family, kind, protocol, _, address = candidate
        self.close()
        sock = self._socket = socket.socket(family, kind, protocol)
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            sock.connect(address)
        except BlockingIOError:
            await deadline.wait(sock, is_writing=True)
        if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        return sock

    def is_usable(self) -> bool:
        """False if the server has closed the idle connection, or has sent something unasked, such as a 408."""
        assert self._socket is not None
        try:
            self._socket.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    async def exchange(self, request: bytes, deadline: Deadline) -> Response:
        """Returns the connection to the pool, or closes it."""
        sock, tls = self._socket, self._tls
        assert sock is not None
        try:
            unsent = _send_some(sock, memoryview(request if tls is None else tls.encrypt(request)))
            response = Response(has_body=not request.startswith(b"HEAD "))
            # It reads while it writes, because a server may refuse a request before the end of its body.
            while not response.is_complete:
                if unsent:
                    unsent = _send_some(sock, unsent)
                await deadline.wait(sock, is_writing=bool(unsent))
                try:
                    data = sock.recv(_READ_BYTES)
                except BlockingIOError:
                    continue
                if tls is None or not data:
                    response.feed(data)
                else:
                    tls.decrypt(data, response)
        except BaseException:
            self.close()
            raise
        if response.keeps_alive and not unsent:
            _current_pool().put(self)
        else:
            self.close()
        return response


def _send_some(sock: socket.socket, data: memoryview) -> memoryview:
    """Returns the rest. After a reset, the next read finds the response or the end of the connection."""
    try:
        return data[sock.send(data) :]
    except BlockingIOError, ConnectionError:
        return data


async def _resolve(host: str, port: int, deadline: Deadline) -> list[Any]:
    def look_up(flags: int = 0) -> list[Any]:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=flags)

    with contextlib.suppress(socket.gaierror):
        return look_up(socket.AI_NUMERICHOST)
    try:
        async with driver().timeout(deadline.at - monotonic()):
            return await driver().call(look_up)
    except TimeoutError as error:
        # Only the timeout of an asynchronous call has a cause. A blocking one cannot interrupt the look-up.
        if error.__cause__ is None:
            raise
        raise TimeoutError(errno.ETIMEDOUT, "the look-up of the host timed out") from None


async def _shake_hands(sock: socket.socket, tls: _TLSStream, deadline: Deadline) -> None:
    """The last message of the handshake leaves with the first request."""
    unsent = b""
    while not tls.shake_hands():
        unsent += tls.outgoing.read()
        with contextlib.suppress(BlockingIOError):
            unsent = unsent[sock.send(unsent) :]
        await deadline.wait(sock, is_writing=bool(unsent))
        with contextlib.suppress(BlockingIOError):
            if not (data := sock.recv(_READ_BYTES)):
                raise ConnectionError("the server closed the connection during the TLS handshake")
            tls.incoming.write(data)


class _Pool:
    """Idle connections. It needs no lock, because each operation on a deque or dict is atomic."""

    def __init__(self, inherited: _Pool | None) -> None:
        self.pid = os.getpid()
        # A child must not close its parent's descriptors: a daemon may have closed them, and reused their numbers.
        self._inherited = inherited
        self._idle: dict[Origin, deque[Connection]] = {}
        self._swept_at = monotonic()

    def put(self, connection: Connection) -> None:
        connection.idle_since = monotonic()
        self._idle.setdefault(connection.origin, deque()).append(connection)

    def take(self, origin: Origin) -> Connection | None:
        now = monotonic()
        if now - self._swept_at > _IDLE_SECONDS:
            self._sweep(now)
        idle = self._idle.get(origin)
        while idle:
            try:
                connection = idle.pop()
            except IndexError:
                break
            if now - connection.idle_since < _IDLE_SECONDS and connection.is_usable():
                return connection
            connection.close()
        return None

    def _sweep(self, now: float) -> None:
        self._swept_at = now
        for origin, idle in self._idle.copy().items():
            with contextlib.suppress(IndexError):
                while now - idle[0].idle_since >= _IDLE_SECONDS:
                    idle.popleft().close()
            if not idle:
                self._idle.pop(origin, None)


_pool = _Pool(None)


def _current_pool() -> _Pool:
    """Compares process IDs, because uWSGI forks without running Python's fork hooks."""
    global _pool
    if _pool.pid != os.getpid():
        _pool = _Pool(_pool)
    return _pool


async def connect(origin: Origin, deadline: Deadline) -> Connection:
    """Returns an idle connection. Without one, it returns a new one, or any that becomes idle while that is opened."""
    idle = _current_pool().take(origin)
    if idle is not None:
        return idle

    async def should_abandon() -> bool:
        nonlocal idle
        idle = idle or _current_pool().take(origin)
        return idle is not None or (deadline.should_abandon is not None and await deadline.should_abandon())

    connection = Connection(origin)
    try:
        await connection.open(Deadline(deadline.at, should_abandon).within(_CONNECT_SECONDS))
    except BaseException as error:
        connection.close()
        if idle is None or not isinstance(error, OSError) or is_from_signal_handler(error):
            raise
        return idle
    if idle is not None:
        _current_pool().put(idle)
    return connection
