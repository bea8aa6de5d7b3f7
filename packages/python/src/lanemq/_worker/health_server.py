"""The HTTP server for a worker's probes and metrics. It serves one request per connection."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import urlsplit

import httptools

from .._base.runtime import log

_REQUEST_SECONDS = 10.0
_REQUEST_BYTES_MAX = 64 * 1024


class Page(NamedTuple):
    status: int
    content_type: str = "text/plain"
    text: str = ""


class _Request:
    """httptools calls its methods."""

    target = b""
    is_complete = False

    def on_url(self, part: bytes) -> None:
        self.target += part

    def on_message_complete(self) -> None:
        self.is_complete = True


async def serve_pages(host: str, port: int, pages: Mapping[str, Callable[[], Page]]) -> asyncio.Server:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError):
            async with asyncio.timeout(_REQUEST_SECONDS):
                writer.write(await _response(reader, pages))
                await writer.drain()

    # asyncio binds "::" for IPv6 alone, and None for every family. Port 0 would differ between them.
    server = await asyncio.start_server(serve, None if host == "::" and port else host, port)
    log.info("serving http://%s:%d/health", f"[{host}]" if ":" in host else host, server.sockets[0].getsockname()[1])
    return server


async def _response(reader: asyncio.StreamReader, pages: Mapping[str, Callable[[], Page]]) -> bytes:
    request, bytes_left = _Request(), _REQUEST_BYTES_MAX
    parser = httptools.HttpRequestParser(request)
    # Some clients offer an upgrade to HTTP/2, which a server may ignore.
    with contextlib.suppress(httptools.HttpParserError, httptools.HttpParserUpgrade):
        while not request.is_complete and (data := await reader.read(bytes_left)):
            bytes_left -= len(data)
            parser.feed_data(data)
    page = Page(400)
    with contextlib.suppress(ValueError):
        if request.is_complete:
            page = pages.get(urlsplit(request.target.decode()).path, lambda: Page(404))()
    body = page.text.encode()
    head = f"HTTP/1.1 {page.status} {HTTPStatus(page.status).phrase}\r\nConnection: close\r\n"
    head += f"Content-Type: {page.content_type}\r\nContent-Length: {len(body)}\r\n\r\n"
    return head.encode() + (b"" if parser.get_method() == b"HEAD" else body)
